/** YAML that go-yaml reads although the specification forbids it, or reads otherwise. A ControllerRevision stores any value. */
import { NAMESPACE } from './kind-samples.ts';
import type { CorpusRequest } from './request.ts';

const values = [
  '\n  a: [\n    "one",\n    two\n  ]\n  b: c',
  '\n  a: {\nb: [\n\tc\n], d: e\nf\n}\n  g: h',
  '\n  a: "one\ntwo"\n  b: \'three\n\nfour\'',
  '\n  a: "b"# note\n  c: [d,# note\n  e]# note\n  f: |# note\n    g',
  '\n  a: &k b\n  *k: c',
  '{a: [b:, c: d:, ?e]}',
  '{a: "it\\\'s \\\\\'"}',
  '{a: "b\\\n\n  c"}',
  '{a: b}\n---\nc: *d',
];

export const yamlRequests: readonly CorpusRequest[] = values.map((value) => ({
  name: `yaml: ${JSON.stringify(value)}`,
  method: 'POST',
  path: `/apis/apps/v1/namespaces/${NAMESPACE}/controllerrevisions?dryRun=All&fieldValidation=Ignore`,
  type: 'application/yaml',
  body: `apiVersion: apps/v1\nkind: ControllerRevision\nmetadata: {name: yaml}\nrevision: 1\ndata: ${value}`,
}));
