// Tests of both formats on a cluster. Each assert is tried once.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { loadKubeconfig, RestClient } from '@naru/client';
import { messageOf } from '@naru/component/message-of';
import { startCluster } from '@naru/naru';
import { Discovery } from '@naru/testing-core/worker';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { loadSuite } from '../src/formats/load-suite.ts';
import { stepsOf } from '../src/steps/model.ts';
import { runTest } from '../src/steps/run-test.ts';

await using cluster = await startCluster({ nodes: 0 });
const { kubeconfigPath } = cluster;
await using client = new RestClient(await loadKubeconfig(kubeconfigPath));
const options = {
  client,
  discovery: new Discovery(client),
  kubeconfigPath,
  namespace: 'default',
  env: process.env,
  signal: new AbortController().signal,
};

const map = (name: string, more = ''): string =>
  `{ apiVersion: v1, kind: ConfigMap, metadata: { name: ${name} }, ${more} }`;
const chainsaw = (spec: string): { 'chainsaw-test.yaml': string } => ({
  'chainsaw-test.yaml': `apiVersion: chainsaw.kyverno.io/v1alpha1\nkind: Test\nspec:\n  timeouts: { exec: 1m }${spec}`,
});

/** @returns the failure, or the names of the steps */
async function run(dir: string): Promise<string | string[]> {
  const names: string[] = [];
  try {
    for (const test of loadSuite([dir], [], {}).tests) {
      for (const each of stepsOf(test).flatMap(({ waits }) => waits))
        if (each.type === 'assert') Object.assign(each, { timeoutMs: 0 });
      await runTest(test, {
        ...options,
        async endStep({ name }, asserted) {
          names.push(name);
          await asserted;
        },
      });
    }
    return names;
  } catch (error) {
    return messageOf(error);
  }
}

await t.test('a directory with chainsaw-test.yaml runs that file, and not its numbered files', async (t) => {
  const dir = t.testdir({
    '00-install.yaml': map('migrated'),
    ...chainsaw('\n  steps: [{ try: [{ apply: { file: 00-install.yaml } }, { script: { content: exit 1 } }] }]'),
  });
  t.equal(await run(dir), 'step #1: the script "exit 1" exited with status 1');
});

await t.test('writes see bindings and outputs, and the cleanup deletes what the test has created', async (t) => {
  const dir = t.testdir({
    'kept.yaml': map('kept', 'data: { text: (plain) }'),
    'template.yaml': `apiVersion: chainsaw.kyverno.io/v1alpha1
kind: StepTemplate
spec: { bindings: [{ name: file, value: missing.yaml }], try: [{ create: { file: ($file), template: false } }] }`,
    ...chainsaw(`
  namespace: own
  namespaceTemplate: { metadata: { labels: { of: ($namespace) } } }
  bindings: [{ name: name, value: "(concat($namespace, '-map'))" }]
  steps:
    - { name: keep, skipDelete: true, use: { template: template.yaml, with: { bindings: [{ name: file, value: 'kep*.yaml' }] } } }
    - name: write
      try:
        - command:
            entrypoint: echo
            args: [$NAME, $NAMESPACE, $NOT_SET]
            env: [{ name: NAME, value: ($name) }]
            outputs: [{ name: said, value: (trim_space($stdout)) }, { name: said, value: never, match: { ($stderr): x } }]
        - apply: { resource: ${map('($name)', 'data: { said: ($said) }')}, outputs: [{ name: uid, value: (metadata.uid) }] }
        - patch: { resource: ${map('own-map', 'data: { uid: ($uid) }')} }
        - assert: { resource: ${map('($name)', '(data.uid == metadata.uid): true, data: { said: own-map own $NOT_SET }')} }
        - update: { resource: ${map('own-map', 'data: { new: one }')} }
        - create: { resource: ${map('dry')}, dryRun: true }
        - create: { resource: ${map('typo', 'date: {}')}, expect: [{ check: { "(contains($error, 'unknown field'))": true } }] }
        - create: { resource: ${map('gone')} }
        - delete: { ref: { apiVersion: v1, kind: ConfigMap, name: gone } }
        - error: { resource: ${map('dry')} }
        - error: { resource: { apiVersion: v1, kind: ConfigMap, data: { said: {} } } }
        - assert:
            bindings: [{ name: version, value: (x_k8s_server_version($config)) }]
            resource:
              ($version.major): '1'
              (x_k8s_exists($client, 'v1', 'ConfigMap', $namespace, 'gone')): false
              (x_k8s_get($client, 'v1', 'Namespace', '', 'own').metadata.labels.of): own
              (x_k8s_list($client, 'v1', 'ConfigMap').items[?data.new].metadata.name): [own-map]
      finally:
        - script: { content: 'echo broken > $KUBECONFIG; exit 3', check: { ($error): exit status 3 } }`),
  });
  t.strictSame(await run(dir), ['keep', 'write, part 1', 'write, part 2', 'write, finally', 'write, cleanup']);
  const left = await cluster.list('ConfigMap', { namespace: 'own' });
  t.match(
    left.filter(({ metadata }) => metadata.name !== 'kube-root-ca.crt'),
    [{ data: { text: '(plain)' } }],
  );
  t.not(readFileSync(kubeconfigPath, 'utf8'), 'broken\n');
});

await t.test('the cluster does not settle between a change and a step that begins with an assert', async (t) => {
  const dir = t.testdir(
    chainsaw(`
  steps:
    - { name: create, try: [{ create: { resource: ${map('early')} } }] }
    - { name: check, try: [{ assert: { resource: ${map('early')} } }] }`),
  );
  t.strictSame(await run(dir), ['check', 'create, cleanup']);
  t.match(loadSuite([dir], [], {}).tests.flatMap(stepsOf), [
    { name: 'create', waits: [{ type: 'assert' }] },
    { name: 'create, cleanup' },
  ]);
});

await t.test('after a failure, catch, finally and the cleanups of the begun steps run in order', slow, async (t) => {
  const note = (text: string): string => `{ script: { content: 'echo ${text} >> log' } }`;
  const dir = t.testdir(
    chainsaw(`
  catch: [{ script: { content: echo a clue } }]
  steps:
    - { try: [${note('try1')}], catch: [${note('no')}], finally: [${note('finally1')}], cleanup: [${note('cleanup1')}] }
    - try: [{ script: { content: printf a, check: { ($stdout): b } } }, ${note('no')}]
      catch: [{ script: { content: exit 2 } }, ${note('catch2')}]
      finally: [${note('finally2')}]
      cleanup: [${note('cleanup2')}]
    - { try: [${note('no')}], cleanup: [${note('no')}] }`),
  );
  t.equal(
    await run(dir),
    `step #2: the script "printf a" exited with status 0:
  a
Its check failed (- expected, + actual):
  - ($stdout): "b"
  + ($stdout): "a"
catch: the script "echo a clue" printed:
  a clue
catch: the script "exit 2" exited with status 2`,
  );
  t.equal(readFileSync(join(dir, 'log'), 'utf8'), 'try1\nfinally1\ncatch2\nfinally2\ncleanup2\ncleanup1\n');
});

await t.test('an operation fails with its reason', slow, async (t) => {
  await cluster.apply(map('there', 'data: { size: "1" }'));
  const refused = 'expect: [{ check: { ($error != null): true } }]';
  const cases = [
    [`{ create: { resource: ${map('there')}, ${refused} } }`, /failed to create ConfigMap\/there: it already exists$/u],
    [`{ patch: { resource: ${map('missing')} } }`, /failed to patch ConfigMap\/missing: it does not exist$/u],
    [`{ patch: { resource: ${map('there')}, ${refused} } }`, /did not end as expected.*It succeeded\.$/su],
    [`{ create: { resource: ${map('A')}, expect: [{ match: { kind: Pod }, check: { a: b } }] } }`, /"A" is invalid/u],
    [`{ error: { resource: ${map('there')} } }`, /ConfigMap\/there matches, but must not$/u],
    [
      `{ error: { resource: ${map('there', 'data: { size: 1 }')} } }`,
      /data\.size is "1", which cannot be compared with 1$/u,
    ],
    [
      '{ script: { outputs: [{ name: a, value: b }] } }] }, { try: [{ assert: { resource: { ($a): b } } }',
      /undefined variable a$/u,
    ],
    ['{ script: { env: [{ name: A, value: 1 }] } }', /the environment variable A must be a string, but is 1$/u],
    ['{ script: { content: sleep 600, timeout: 1ms } }', /did not finish within 0s$/u],
    ['{ script: { content: head -c 17000000 /dev/zero, check: { ($error): null } } }', /too many to check$/u],
    ['{ script: { content: echo >> a.yaml } }, { apply: { file: a.yaml } }', /a\.yaml has changed during the run/u],
  ] as const;
  const tests = cases.map(([list]) => ({ ...chainsaw(`\n  steps: [{ try: [${list}] }]`), 'a.yaml': map('a') }));
  const dir = t.testdir(Object.fromEntries(tests.entries()));
  for (const [i, [list, message]] of cases.entries()) t.match(await run(join(dir, String(i))), message, list);
});

await t.test("in both formats, a failed assert shows a diff and the condition's whole message", async (t) => {
  const message = `${'very '.repeat(100)}long`;
  const service = (more: string): string => `{ apiVersion: v1, kind: Service, metadata: { name: web }, ${more} }`;
  const condition = `{ type: Ready, status: 'False', reason: Late, message: ${message}, lastTransitionTime: '2020-01-01T00:00:00Z' }`;
  const pattern = service("status: { conditions: [{ type: Ready, status: 'True' }] }");
  const dir = t.testdir({
    chainsaw: chainsaw(`
  steps:
    - try:
        - create: { resource: ${service('spec: { ports: [{ port: 80 }] }')} }
        - patch: { subresource: status, resource: ${service(`status: { conditions: [${condition}] }`)} }
        - assert: { file: ../kuttl/00-assert.yaml }`),
    kuttl: { '00-assert.yaml': pattern },
  });
  const failure = `the asserts did not pass within 0s:
  00-assert.yaml: Service/web does not match (- expected, + actual):
    - status.conditions[0].status: "True"
    + status.conditions[0].status: "False"
    condition Ready is False (Late): ${message}`;
  t.equal(await run(join(dir, 'chainsaw')), `step #1: ${failure}`);
  t.equal(await run(join(dir, 'kuttl')), `step 00-assert: ${failure}`);
});

await t.test("kuttl's CEL asserts need all of assertAll and one of assertAny", async (t) => {
  const test = (name: string, fields: string): Record<string, string> => ({
    '00-create.yaml': map('cel', 'data: { size: "3" }'),
    '00-assert.yaml': `apiVersion: kuttl.dev/v1beta1\nkind: TestAssert
resourceRefs: [{ apiVersion: v1, kind: ConfigMap, name: ${name}, ref: a }]\n${fields}`,
  });
  const [right, wrong, broken] = ["a.data.size == '3'", 'int(a.data.size) > 3', 'a.spec.ok'].map(
    (each) => `{ celExpr: "${each}" }`,
  );
  const dir = t.testdir({
    passes: test('cel', `assertAll: [${right}]\nassertAny: [${broken}, ${right}]`),
    fails: test('cel', `assertAll: [${right}, ${wrong}]\nassertAny: [${broken}]`),
    missing: test('other', ''),
  });
  t.strictSame(await run(join(dir, 'passes')), ['00-create']);
  t.equal(
    await run(join(dir, 'fails')),
    `step 00-create: the asserts did not pass within 0s:
  00-assert.yaml: the expressions do not hold:
    int(a.data.size) > 3 is not true
      a.data.size is "3"
    none of assertAny:
      a.spec.ok failed: no such key: spec
        a.spec.ok is absent`,
  );
  t.match(await run(join(dir, 'missing')), /00-assert\.yaml: ConfigMap\/other does not exist$/u);
});
