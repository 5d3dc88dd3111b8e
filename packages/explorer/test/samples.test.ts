import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { loadSuite } from '../src/formats/load-suite.ts';
import { readSamples } from '../src/samples/read-samples.ts';
import { Problems } from '../src/test-files/problems.ts';

const ferry = (name: string): string => `{ apiVersion: example.com/v1, kind: Ferry, metadata: { name: ${name} } }\n`;

function namesIn(t: Test, files: Parameters<Test['testdir']>[0], paths = ['']): unknown[] {
  const [dir, problems] = [t.testdir(files), new Problems()];
  const samples = readSamples(
    paths.map((each) => join(dir, each)),
    problems,
  );
  problems.throwErrors([]);
  return samples.map(({ object }) => object.metadata?.name);
}

await t.test("samples are a directory's manifests, or those that its kustomization lists", async (t) => {
  const files = {
    'a.yaml': `${ferry('a')}---\n${ferry('b')}`,
    'c.yml': `{ apiVersion: v1, kind: List, items: [${ferry('c')}] }`,
    'README.md': '# a',
  };
  t.strictSame(namesIn(t, files), ['a', 'b', 'c']);
  const listed = { ...files, 'kustomization.yaml': '## comment\nresources:\n- c.yml\n' };
  t.strictSame(namesIn(t, listed), ['c']);
  t.strictSame(namesIn(t, listed, ['a.yaml', 'c.yml', 'kustomization.yaml']), ['a', 'b', 'c'], "a shell's glob");
});

await t.test('a sample with a generateName gets a name of its own', async (t) => {
  const sample = ferry('a-').replace('name', 'generateName');
  t.strictSame(namesIn(t, { 'a.yaml': sample, 'b.yaml': sample }), ['a-1', 'a-2']);
});

await t.test('unusable samples are refused with their file', async (t) => {
  for (const [files, message] of [
    [
      { 'a.yaml': ferry('a'), 'kustomization.yaml': 'resources: [a.yaml]\nnamePrefix: x-' },
      /kustomization\.yaml: it has the field namePrefix; run `kubectl kustomize /u,
    ],
    [
      { base: {}, 'kustomization.yaml': 'resources: [base]' },
      /its resource "base" is not a file; run `kubectl kustomize /u,
    ],
    [{ 'kustomization.yaml': 'resources:\n# none yet' }, /: it has no objects$/u],
    [{ 'a.yaml': ferry('a'), 'b.yaml': ferry('a') }, /b\.yaml: Ferry\/a is also in .*a\.yaml/u],
    [{ 'a.yaml': 'kind: Ferry' }, /a\.yaml: apiVersion must be/u],
  ] as const)
    t.throws(() => namesIn(t, files), { message });
});

await t.test('all samples are one test, beside the others', async (t) => {
  const dir = t.testdir({
    'a.yaml': ferry('a'),
    more: { 'b.yaml': ferry('b') },
    steps: { '00-create.yaml': ferry('c') },
  });
  const suiteOf = (...paths: readonly string[]): unknown[] => {
    const { tests, namespace, hasSeveralTests } = loadSuite(
      paths.map((each) => join(dir, each)),
      [],
      {},
    );
    return [tests.map(({ name }) => name), namespace, hasSeveralTests];
  };
  t.strictSame(suiteOf('a.yaml', 'more'), [['samples'], 'default', false]);
  t.strictSame(suiteOf('a.yaml', 'steps'), [['steps', 'samples'], 'kuttl-test', true]);
});
