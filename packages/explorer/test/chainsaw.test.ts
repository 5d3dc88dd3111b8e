// How Chainsaw's files are found and read.
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { loadSuite } from '../src/formats/load-suite.ts';
import { stepsOf } from '../src/steps/model.ts';

const document = (kind: string, spec: string, { version = 'v1alpha1', name = 'test' } = {}): string =>
  `---\napiVersion: chainsaw.kyverno.io/${version}\nkind: ${kind}\nmetadata: { name: ${name} }\nspec: ${spec}\n`;
const test = (spec: string): Record<string, string> => ({ 'chainsaw-test.yaml': document('Test', spec) });
const SIMPLE = '{ steps: [{ try: [{ script: {} }] }] }';
const POD = '{ apiVersion: v1, kind: Pod, metadata: { name: ($values.pod.name), namespace: ($values.pod.namespace) } }';

await t.test("Chainsaw's tests are found at any depth, also beside kuttl's", async (t) => {
  const dir = t.testdir({
    '01-first': test(SIMPLE),
    '.cache': test(SIMPLE),
    '.chainsaw-tests': {
      deep: { data: { '00-pod.yaml': POD } },
      two: { 'chainsaw-test.yml': document('Test', SIMPLE, { name: 'a' }) + document('Test', SIMPLE, { name: 'b' }) },
    },
    old: { '00-pod.yaml': POD },
  });
  t.match(loadSuite([dir], [], {}), {
    tests: ['two:a', 'two:b', '01-first', 'old'].map((name) => ({ name })),
    warnings: [/data: not running its numbered files as a test, since it has no chainsaw-test\.yaml$/u],
  });
  t.match(loadSuite([dir], ['test', 'b'], {}).tests, [{ name: 'two:b' }, { name: '01-first' }]);
  t.match(loadSuite([dir], ['two'], {}).tests, [{ name: 'two:a' }, { name: 'two:b' }]);
  t.match(loadSuite([join(dir, '.chainsaw-tests/two/chainsaw-test.yml')], ['two:b'], {}), {
    tests: [{ name: 'two:b' }],
    hasSeveralTests: true,
    namespace: 'chainsaw-test',
  });
  t.throws(() => loadSuite([join(dir, 'old')], [], {}, { config: 'a' }), { message: /^--config has no effect/u });
});

await t.test(
  'both versions of the configuration give defaults that tests, steps and operations override',
  async (t) => {
    const timeouts = 'timeouts: { apply: 1s, exec: 1s, error: 1s }';
    const dir = t.testdir({
      '.chainsaw.yaml': document(
        'Configuration',
        `{ ${timeouts}, namespace: own, skipDelete: true, forceTerminationGracePeriod: 7s, parallel: 2, catch: [{ events: {} }] }`,
      ),
      'new.yaml': document(
        'Configuration',
        `{ ${timeouts}, namespace: { name: own }, cleanup: { skipDelete: true },
         execution: { forceTerminationGracePeriod: 7s, parallel: 2 }, error: { catch: [{ events: {} }] } }`,
        { version: 'v1alpha2' },
      ),
      'a.yaml': 'pod: { name: a, namespace: a }',
      'b.yaml': 'pod: { name: b }',
      ...test(`
  timeouts: { exec: 2s, error: 2s }
  steps:
    - timeouts: { error: 3s }
      try: [{ apply: { resource: ${POD} } }, { script: {} }, { script: { timeout: 4s } }, { error: { resource: ${POD} } }]`),
    });
    for (const config of [undefined, join(dir, 'new.yaml')]) {
      const suite = loadSuite([dir], [], {}, { config, values: [join(dir, 'a.yaml'), join(dir, 'b.yaml')] });
      t.match(suite, {
        namespace: 'own',
        tests: [{ blocks: [{ catch: [{ title: 'the operation "events"' }] }] }],
        warnings: [/ignoring unsupported fields of Configuration\.spec: (?:execution\.)?parallel$/u],
      });
      const operations = suite.tests.flatMap(stepsOf).flatMap(({ changes, waits }) => [...changes, ...waits]);
      t.strictSame(
        operations.map(({ timeoutMs }) => timeoutMs),
        [1000, 2000, 4000, 3000],
      );
      const [write] = operations;
      t.match(write?.type === 'write' && write.object(suite.tests[0]?.bindings?.({}) ?? {}), {
        metadata: { name: 'b', namespace: 'a' },
        spec: { terminationGracePeriodSeconds: 7 },
      });
    }
  },
);

await t.test('the nearest configuration in the repository applies, and --assert-timeout overrides it', async (t) => {
  const configuration = (name: string): string =>
    document('Configuration', `{ namespace: ${name}, timeouts: { assert: 1h } }`);
  const dir = t.testdir({
    '.chainsaw.yaml': configuration('outer'),
    a: {
      '.git': '',
      '.chainsaw.yaml': configuration('near'),
      test: test(`{ steps: [{ try: [{ assert: { resource: ${POD} } }] }] }`),
    },
    b: { '.git': '', test: test(SIMPLE) },
  });
  t.match(loadSuite([join(dir, 'a/test')], [], {}, { 'assert-timeout': 5 }), {
    namespace: 'near',
    tests: [{ blocks: [{ steps: [{ waits: [{ timeoutMs: 5 }] }] }] }],
    warnings: [/\$values is empty; name a file with --values$/u],
  });
  t.equal(loadSuite([join(dir, 'b/test')], [], {}).namespace, 'chainsaw-test');
});

await t.test('one error names every unsupported field, operation and function', async (t) => {
  const dir = t.testdir({
    '.chainsaw.yaml': document('Configuration', '{ execution: { repeatCount: 2 } }', { version: 'v1alpha2' }),
    'assert.yaml': '(x509_decode(a)): (cel;b)',
    ...test(`
  scenarios: []
  bindings: [{ name: file, value: assert.yaml }]
  steps:
    - cluster: other
      try:
        - proxy: {}
        - { script: { timeOut: 1s, timeout: 1 }, continueOnError: true }
        - { script: {}, sleep: {} }
        - assert: { file: ($file) }
        - script: { outputs: [{ name: file, value: ($stdout) }] }
        - apply: { file: ($file) }
        - apply: { file: 'https://example.com/a.yaml' }
        - delete: {}
      finally: [{ apply: {} }]
    - name: empty`),
  });
  const inTest = (...lines: string[]): string[] => lines.map((each) => `chainsaw-test.yaml: ${each}`);
  const lines = [
    'cannot run these tests:',
    '.chainsaw.yaml: Configuration.spec.execution.repeatCount is not supported',
    ...inTest(
      'Test.spec.scenarios is not supported',
      'step.cluster is not supported',
      'try.proxy is not supported',
      'try.continueOnError must be false; true is not supported',
      'script.timeOut is not supported',
      'script.timeout must be a duration of at most 24h, such as 1m30s',
      'an entry of try must have one operation, but has script and sleep',
      'sleep needs duration',
    ),
    'assert.yaml: expressions of the form (cel;…) are not supported',
    'assert.yaml: the function x509_decode is not supported',
    ...inTest(
      'the name of the file ($file) must be known before the test runs',
      'URLs are not supported; download https://example.com/a.yaml',
      'delete needs either file or ref',
      'finally.apply is not supported',
      'step empty has no operation in try',
    ),
  ];
  t.throws(() => loadSuite([dir], [], {}), { name: 'UsageError', message: lines.join(`\n  ${dir}/`) });
});

await t.test("in both formats, each assert on the outcome of a pod's program has a warning", async (t) => {
  const pattern = (kind: string, name: string, more: string): string =>
    `{ apiVersion: v1, kind: ${kind}, metadata: { name: ${name} }, ${more} }`;
  const dir = t.testdir({
    chainsaw: test(`
  steps:
    - try:
        - assert: { resource: ${pattern('Job', 'a', `"(status.conditions[?type == 'Complete'])": [{}]`)} }
        - error: { resource: ${pattern('Pod', 'b', 'status: { phase: Failed }')} }
        - script: { content: "kubectl get jobs\\nkubectl wait job/c --for=condition=complete" }
      catch: [{ script: { content: kubectl logs b } }]`),
    kuttl: {
      '00-assert.yaml': [
        pattern('Job', 'd', 'status: { succeeded: 1 }'),
        pattern('Job', 'failed', 'spec: { completions: 1 }'),
        pattern('Pod', 'running', 'status: { phase: Running }'),
        `{ apiVersion: kuttl.dev/v1beta1, kind: TestAssert, commands: [{ command: kubectl exec e true }],
           resourceRefs: [{ apiVersion: v1, kind: Pod, name: f, ref: f }], assertAll: [{ celExpr: f.status.phase == 'Succeeded' }] }`,
      ].join('\n---\n'),
    },
  });
  t.strictSame(
    loadSuite([dir], [], {}).tests.flatMap(({ warnings }) => warnings),
    [
      'step #1: chainsaw-test.yaml: the assert on Job/a',
      'step #1: chainsaw-test.yaml: the assert on Pod/b',
      'step #1: the command "kubectl wait job/c --for=condition=complete"',
      '00-assert.yaml: the assert on Job/d',
      '00-assert.yaml: the command "kubectl exec e true"',
      '00-assert.yaml: the assert on Pod/f',
    ].map((each) => `${each} rests on a simulated result, since hollow pods run no program`),
  );
});
