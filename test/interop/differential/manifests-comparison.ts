/** Compares `apply()` of `startCluster()` with kubectl on kube-apiserver: blank and mistyped fields, Lists, and streams of documents. */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { ClusterError, startCluster, type ClusterObject } from '@naru/naru';
import { runProgram } from '@naru/testkit';
import { oracleProgram } from '../oracle.ts';
import type { Comparison, Side } from '../comparison.ts';
import { ApiserverUnderTest, upstreamSetup } from './apiserver-under-test.ts';

interface Case {
  readonly name: string;
  readonly text: string;
  readonly namespace?: string;
}

/** The kind, namespace, name, labels and annotations of each stored object. */
type Answer = readonly string[] | 'refused';

const json = (value: unknown): string => `${JSON.stringify(value)}\n`;
const yaml = (name: string): string => `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\n`;
const configMap = (metadata: object = {}): object => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name: 'a', ...metadata },
});
const role = (metadata: object): object => ({
  ...configMap(metadata),
  apiVersion: 'rbac.authorization.k8s.io/v1',
  kind: 'ClusterRole',
});
const list = (kind: string, items: unknown): object => ({ apiVersion: 'v1', kind, items });
const [a, b] = [json(configMap()), json(configMap({ name: 'b' }))];

/** Manifests with a value in one place. */
const places: Readonly<Record<string, (value: unknown) => object>> = {
  apiVersion: (apiVersion) => ({ ...configMap(), apiVersion }),
  kind: (kind) => ({ ...configMap(), kind }),
  metadata: (metadata) => ({ ...configMap(), metadata }),
  name: (name) => configMap({ name }),
  'name beside generateName': (name) => configMap({ name, generateName: 'gen-' }),
  generateName: (generateName) => configMap({ name: undefined, generateName }),
  'generateName beside name': (generateName) => configMap({ generateName }),
  namespace: (namespace) => configMap({ namespace }),
  'namespace beside generateName': (namespace) => configMap({ name: undefined, generateName: 'gen-', namespace }),
  'namespace of a ClusterRole': (namespace) => role({ namespace }),
  managedFields: (managedFields) => configMap({ managedFields }),
  labels: (labels) => configMap({ labels }),
  'a label': (value) => configMap({ labels: { value } }),
  annotations: (annotations) => configMap({ annotations }),
  'an annotation': (value) => configMap({ annotations: { value } }),
  'items of a ConfigMap': (items) => ({ ...configMap(), items }),
  'items of a List': (items) => list('List', items),
  'items of a ConfigMapList': (items) => list('ConfigMapList', items),
  'an item': (item) => list('List', [item, configMap()]),
  'apiVersion of a List': (apiVersion) => ({ ...list('List', [configMap()]), apiVersion }),
  'kind of a List': (kind) => ({ ...list('List', [configMap()]), kind }),
  'metadata of a List': (metadata) => ({ ...list('List', [configMap()]), metadata }),
  'apiVersion of a typed item': (apiVersion) => list('ConfigMapList', [{ ...configMap(), apiVersion }]),
  'kind of a typed item': (kind) => list('ConfigMapList', [{ ...configMap(), kind }]),
  'type of a typed item': (value) => list('ConfigMapList', [{ ...configMap(), apiVersion: value, kind: value }]),
};
const values = [undefined, null, '', {}, [], 0, false];

const streams: Readonly<Record<string, string>> = {
  'a blank namespace in YAML': `${yaml('a')}  namespace:\n`,
  'JSON objects on lines': a + b,
  'JSON objects on one line': a.trim() + b.trim(),
  'indented JSON objects': [configMap(), list('List', [configMap({ name: 'b' })])]
    .map((each) => JSON.stringify(each, undefined, 2))
    .join('\r\n'),
  'JSON with brackets and quotes in strings': json({ ...configMap(), data: { a: '}"{', b: '\\', c: ']' } }) + b,
  'JSON objects with a comma': `${a},${b}`,
  'JSON objects with null between': `${a}null\n${b}`,
  'JSON objects with {} between': `${a}{}\n${b}`,
  'JSON objects with --- between': `${a}---\n${b}`,
  'JSON, then YAML': `${a}---\n${yaml('b')}`,
  'JSON, then YAML without ---': a + yaml('b'),
  'JSON, then a comment': `${a}# end\n`,
  'two JSON objects, then YAML': `${a}${b}---\n${yaml('c')}`,
  'YAML, then JSON': `${yaml('a')}---\n${b}`,
  'an unfinished JSON object': a + b.slice(0, -2),
  'a JSON array': json([configMap()]),
  'YAML in flow style': '{ apiVersion: v1, kind: ConfigMap, metadata: { name: a } }\n',
  'a List in a List': json(list('List', [list('List', [configMap()])])),
  'a List with one object as its items': json(list('List', configMap())),
  'an empty List, then an object': `${json(list('List', []))}---\n${yaml('a')}`,
  'a List with blank items, then an object': `apiVersion: v1\nkind: List\nitems:\n---\n${yaml('a')}`,
  'a List without items, then an object': `apiVersion: v1\nkind: List\n---\n${yaml('a')}`,
  'a comment after ---': `${yaml('a')}--- # next\n${yaml('b')}`,
  'a comment directly after ---': `${yaml('a')}---# next\n${yaml('b')}`,
  'a quoted first key': yaml('a').replace('apiVersion', '"apiVersion"'),
  'documents that end with ...': `${yaml('a')}...\n---\n${yaml('b')}...\n`,
  'a repeated key': `${yaml('b')}  name: a\n`,
  'only comments': '# one\n---\n# two\n',
  'a byte-order mark before JSON objects': `\ufeff${a}${b}`,
  ...Object.fromEntries(
    ['', '# comment', 'null', '~', '{}', '[]', '""'].map((each) => [
      `the document "${each}"`,
      `---\n${each}\n---\n${yaml('a')}`,
    ]),
  ),
};

const requests: readonly Case[] = [
  ...Object.entries(places).flatMap(([place, manifest]) =>
    values.map((value) => ({ name: `${place}: ${JSON.stringify(value)}`, text: json(manifest(value)) })),
  ),
  ...[...values, 'default', 'kube-public'].map((namespace) => ({
    name: `namespace with the option: ${JSON.stringify(namespace)}`,
    text: json(configMap({ namespace })),
    namespace: 'kube-public',
  })),
  ...Object.entries(streams).map(([name, text]) => ({ name, text })),
];

const casesOf = (place: string, some: readonly unknown[]): string[] =>
  some.map((value) => `${place}: ${JSON.stringify(value)}`);

/** The cases that only `apply()` accepts, by reason. */
const acceptedByNaru = {
  'it ignores the field': [
    ...casesOf('namespace of a ClusterRole', [{}, [], 0, false]),
    ...casesOf('managedFields', ['', {}, [], 0, false]),
    ...casesOf('apiVersion of a List', [undefined, null, {}, [], 0, false]),
    ...casesOf('metadata of a List', ['', [], 0, false]),
  ],
  'it flattens arrays and Lists at any depth, and skips null': [
    ...casesOf('an item', [undefined, null, []]),
    'a JSON array',
    'a List in a List',
    'a List with one object as its items',
    'a List with blank items, then an object',
    'the document "[]"',
  ],
  'an item may state half of its type': ['apiVersion of a typed item: undefined', 'kind of a typed item: undefined'],
};

/** Only kubectl reads a type that is neither a string nor null as missing. */
const refusedByNaru = casesOf('type of a typed item', [0, false]);

const describe = ({ kind, metadata: { namespace = '', name, labels, annotations } }: ClusterObject): string =>
  `${kind} ${namespace}/${name.replace(/^gen-.{5}$/u, 'gen-*')} ${JSON.stringify({ labels, annotations })}`;

async function askNaru(cases: readonly Case[]): Promise<Answer[]> {
  await using cluster = await startCluster({ nodes: 0, controllers: [] });
  const answers: Answer[] = [];
  for (const { text, namespace } of cases)
    try {
      answers.push((await cluster.apply(text, { namespace })).map(describe));
    } catch (error) {
      if (!(error instanceof ClusterError) || error.cause !== undefined) throw error;
      answers.push('refused');
    }
  return answers;
}

async function askKubectl(cases: readonly Case[], log: (line: string) => void): Promise<Answer[]> {
  await using server = await ApiserverUnderTest.start('upstream');
  const kubectl = oracleProgram('kubectl');
  const access = [
    '--kubeconfig=/dev/null',
    `--server=${server.url}`,
    '--token=secret',
    `--certificate-authority=${join(server.dir, 'ca.crt')}`,
    `--cache-dir=${server.dir}`,
  ];
  const answers: Answer[] = [];
  for (const { name, text, namespace } of cases) {
    // As documented, apply() creates an object that has only generateName.
    const verb = /"gen-"/u.test(text) ? ['create'] : ['apply', '--server-side', '--force-conflicts'];
    const args = [...access, ...verb, '--filename=-', '--output=json', `--namespace=${namespace ?? ''}`];
    const { code, stdout } = await runProgram(kubectl, args, { input: text, allowFailure: true });
    const printed = code === 0 ? (JSON.parse(stdout) as ClusterObject) : undefined;
    answers.push(
      printed === undefined ? 'refused' : ((printed['items'] ?? [printed]) as ClusterObject[]).map(describe),
    );
    log(name);
  }
  return answers;
}

export const manifestsComparison: Comparison<Case, Answer> = {
  name: 'manifests',
  setup: upstreamSetup,
  requests,
  observe: async (side, cases, log) => await (side === 'ours' ? askNaru(cases) : askKubectl(cases, log)),
  check(t, exchanges) {
    const different = exchanges.filter(({ ours, upstream }) => !isDeepStrictEqual(ours, upstream));
    const refusedBy = (side: Side): string[] =>
      different
        .filter((each) => each[side] === 'refused')
        .map(({ request }) => request.name)
        .toSorted();
    t.strictSame(refusedBy('ours'), refusedByNaru.toSorted(), 'refused only by naru');
    t.strictSame(refusedBy('upstream'), Object.values(acceptedByNaru).flat().toSorted(), 'refused only by kubectl');
    t.strictSame(
      different.filter(({ ours, upstream }) => ours !== 'refused' && upstream !== 'refused'),
      [],
      'stored differently',
    );
  },
};
