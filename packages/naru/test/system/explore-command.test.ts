// `naru explore` as a process, with small kuttl tests and a small operator.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestResult } from '@naru/explorer/command';
import { componentMain, eventually, runProgram, type Result } from '@naru/testkit';
import t from '@naru/testkit/tap';

const map = (metadata: string, data = '{}'): string =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata: { ${metadata} }\ndata: ${data}\n---\n`;
const kuttl = (kind: string, fields: string): string =>
  `apiVersion: kuttl.dev/v1beta1\nkind: ${kind}\n${fields}\n---\n`;
const deployment = (name: string): string => `
apiVersion: apps/v1
kind: Deployment
metadata: { name: ${name} }
spec:
  selector: { matchLabels: { app: ${name} } }
  template:
    metadata: { labels: { app: ${name} } }
    spec: { containers: [{ name: main, image: ${name}, args: [from-${name}] }] }
---`;

/** Marks the ConfigMap `wish` as done, and only then creates `result`, so a crash between the two writes loses that. */
const OPERATOR = `
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { createInterface } from 'node:readline';
import { connect } from 'node:tls';
const field = (name) => new RegExp(name + '"?: *"?([^"\\\\s]+)').exec(readFileSync(process.env.KUBECONFIG, 'utf8'))?.[1];
const pem = (name) => field(name + '-data') && atob(field(name + '-data'));
const tls = { ca: pem('certificate-authority'), cert: pem('client-certificate'), key: pem('client-key') };
const headers = { 'content-type': 'application/json', ...(field('token') && { authorization: 'Bearer ' + field('token') }) };
const url = field('server') + '/api/v1/namespaces/kuttl-test/configmaps';
const call = (method, path, body, createConnection) => new Promise((resolve) =>
  request(url + path, { method, headers, createConnection, ...tls }, resolve).on('error', () => {}).end(JSON.stringify(body)));
console.error('started', ...process.argv.slice(2));
setInterval(() => {}, 1000);
// A slow handshake between the two requests would look like idleness, and move the list to the next step.
const spare = connect({ host: new URL(url).hostname, port: new URL(url).port, ...tls }).on('error', () => {});
await new Promise((resolve) => spare.once('secureConnect', resolve));
const input = await call('GET', '?watch=true&fieldSelector=metadata.name%3Dwish');
void call('GET', '', undefined, () => spare).then((list) => list.resume());
createInterface({ input }).on('error', () => {}).on('line', async (line) => {
  const { type, object } = JSON.parse(line);
  if (type !== 'ADDED' || object.data?.done) return;
  (await call('PUT', '/wish', { ...object, data: { done: 'yes' } })).resume();
  (await call('POST', '', { metadata: { name: 'result' } })).resume();
});`;
const wish = { '00-wish.yaml': map('name: wish'), '00-assert.yaml': map('name: result').replace('data: {}', '') };
const operator = ['--', process.execPath, 'operator.mjs'];
const envIn = (cwd: string): NodeJS.ProcessEnv => ({
  ...process.env,
  TMPDIR: join(cwd, 'tmp'),
  KUBECACHEDIR: join(cwd, '.kube'),
});

async function explore(cwd: string, args: readonly string[], input = ''): Promise<Result> {
  const options = { cwd, env: envIn(cwd), input, allowFailure: true };
  return await runProgram(process.execPath, [componentMain('naru'), 'explore', ...args], options);
}

const testsIn = (file: string): TestResult[] =>
  (JSON.parse(readFileSync(file, 'utf8')) as { tests: TestResult[] }).tests;
function isRunning(pidFile: string): boolean {
  const stat = `/proc/${readFileSync(pidFile, 'utf8').trim()}/stat`;
  return existsSync(stat) && !readFileSync(stat, 'utf8').includes(') Z ');
}

await t.test("--faults none runs a suite by kuttl's rules, and shows why a test fails", async (t) => {
  const cwd = t.testdir({
    tmp: {},
    'kuttl-test.yaml': kuttl(
      'TestSuite',
      "testDirs: [tests]\ntimeout: 1\ncommands: [{ script: 'echo $NAMESPACE > setup' }]",
    ),
    tests: {
      'a-steps': {
        '00-create.yaml':
          map('name: a, labels: { app: x }', '{ kept: "1", removed: "2" }') + map('name: b') + map('name: c'),
        '01-patch.yaml': map('name: a', '{ removed: null, added: "3" }'),
        '01-assert.yaml': map('labels: { app: x }', '{ kept: "1", added: "3" }'),
        '01-errors.yaml': map('name: a', '{ removed: "2" }') + map('name: absent'),
        '02-step.yaml': kuttl(
          'TestStep',
          `delete: [{ apiVersion: v1, kind: ConfigMap, labels: { app: x } }, { apiVersion: v1, kind: ConfigMap, name: b }]
commands:
  - { script: 'echo $$ > pid; exec sleep 600', background: true }
  - { script: '(until test -e go; do sleep 0.1; done; touch survived) >/dev/null 2>&1 &' }
  - { command: 'false', ignoreFailure: true }
  - { script: 'touch go; until test -e survived; do sleep 0.1; done', timeout: 20 }
  - { command: sh -c 'kubectl get configmap "$$@" > left' sh --output=name --cache-dir=cache, namespaced: true, timeout: 60 }`,
        ),
        '02-assert.yaml': kuttl('TestAssert', "timeout: 60\ncommands: [{ script: 'test -e once || ! touch once' }]"),
      },
      'b-asserts': {
        '00-create.yaml': map('name: a', '{ size: "1" }'),
        '00-assert.yaml': map('name: a', '{ size: "2" }') + map('name: c') + map('labels: { app: other }'),
        '00-errors.yaml': map('', '{ size: "1" }'),
      },
      'c-command': { '00-run.yaml': kuttl('TestStep', "commands: [{ script: 'echo $NAMESPACE; exit 3' }]") },
      'd-timeout': {
        '00-run.yaml': kuttl('TestStep', "commands: [{ script: 'echo secret; sleep 600', skipLogOutput: true }]"),
      },
    },
  });
  const { code, stdout } = await explore(cwd, ['.', '--faults=none', '--json=out/report.json']);
  t.equal(code, 1);
  t.match(stdout, /^PASS a-steps \(.*\n1 of 4 tests passed\.\n {2}FAIL b-asserts, c-command, d-timeout\n$/su);
  t.strictSame(
    testsIn(join(cwd, 'out/report.json')).map(({ message }) => message),
    [
      undefined,
      `step 00-create: the asserts did not pass within 1s:
  00-assert.yaml: ConfigMap/a does not match (- expected, + actual):
    - data.size: "2"
    + data.size: "1"
  00-assert.yaml: ConfigMap/c does not exist
  00-assert.yaml: there is no ConfigMap with app=other
  00-errors.yaml: ConfigMap/a matches, but must not`,
      'step 00-run: the script "echo $NAMESPACE; exit 3" exited with status 3:\n  kuttl-test',
      'step 00-run: the script "echo secret; sleep 600" did not finish within 1s',
    ],
  );
  t.equal(readFileSync(join(cwd, 'setup'), 'utf8'), 'default\n');
  t.equal(readFileSync(join(cwd, 'tests/a-steps/left'), 'utf8'), 'configmap/c\nconfigmap/kube-root-ca.crt\n');
  await eventually(() => assert.ok(!isRunning(join(cwd, 'tests/a-steps/pid'))));
});

await t.test('a Chainsaw suite gets its configuration and values, and its warnings reach both reports', async (t) => {
  const chainsaw = (kind: string, spec: string): string =>
    `apiVersion: chainsaw.kyverno.io/v1alpha1\nkind: ${kind}\nspec: ${spec}`;
  const cwd = t.testdir({
    tmp: {},
    'config.yaml': chainsaw('Configuration', '{ timeouts: { exec: 1m } }'),
    'values.yaml': 'job: check',
    job: {
      'job.yaml': `{ apiVersion: batch/v1, kind: Job, metadata: { name: ($values.job) },
        spec: { template: { spec: { restartPolicy: Never, containers: [{ name: c, image: unused, command: ['false'] }] } } } }`,
      'chainsaw-test.yaml': chainsaw(
        'Test',
        `
  steps:
    - try:
        - apply: { file: job.yaml }
        - wait: { apiVersion: batch/v1, kind: Job, name: check, for: { condition: { name: Complete } } }
        - get: { apiVersion: v1, kind: Pod, selector: job-name=check }`,
      ),
    },
    later: { 'chainsaw-test.yaml': chainsaw('Test', '{ skip: true }') },
  });
  const flags = ['--config=config.yaml', '--values=values.yaml', '--json=a.json', '--junit=a.xml', '--verbose'];
  const { code, stdout, stderr } = await explore(cwd, ['.', '--faults=none', ...flags]);
  const warning = 'step #1: the assert on Job/check rests on a simulated result, since hollow pods run no program';
  t.equal(code, 0, stdout);
  t.match(stderr, /^check-\w+ +0\/1 +Completed /mu);
  t.ok(stderr.includes(`job: warning: ${warning}\n`));
  t.ok(readFileSync(join(cwd, 'a.xml'), 'utf8').includes(warning));
  t.match(testsIn(join(cwd, 'a.json')), [{ status: 'passed', warnings: [warning] }, { status: 'skipped' }]);
});

await t.test("a step's writes and commands are repeated while a webhook is down", async (t) => {
  const webhook = `
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: { name: down }
webhooks:
  - name: down.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: { service: { namespace: default, name: missing } }
    rules: [{ apiGroups: [''], apiVersions: [v1], resources: [configmaps], operations: [CREATE] }]`;
  const repairAfter = (wait: string): string =>
    `{ script: '${wait}; kubectl delete validatingwebhookconfiguration down --cache-dir=cache', background: true }`;
  const create = '{ script: kubectl create configmap b --namespace=$NAMESPACE --cache-dir=cache || ! touch failed }';
  const cwd = t.testdir({
    tmp: {},
    '00-break.yaml': webhook,
    '01-write.yaml': kuttl('TestStep', `commands: [${repairAfter('sleep 0.5')}]`) + map('name: a'),
    '02-break.yaml': webhook,
    '03-run.yaml': kuttl(
      'TestStep',
      `commands: [${repairAfter('until test -e failed; do sleep 0.1; done')}, ${create}]`,
    ),
  });
  t.match(await explore(cwd, ['.', '--faults=none', '--nodes=0', '--verbose']), {
    code: 0,
    stderr: /failed calling webhook.*\nconfigmap\/b created\n/su,
  });
});

await t.test('a write waits for its kind until its timeout', async (t) => {
  const definition = `---\n{ apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: { name: tickets.example.com },
    spec: { group: example.com, scope: Namespaced, names: { kind: Ticket, plural: tickets },
      versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }] } }`;
  const later = "{ script: 'sleep 3; kubectl create --validate=false -f crd.txt --cache-dir=cache', background: true }";
  const ticket = '{ apiVersion: example.com/v1, kind: Ticket, metadata: { name: a } }';
  const cwd = t.testdir({
    tmp: {},
    'crd.txt': definition,
    '00-create.yaml': kuttl('TestStep', `commands: [${later}]`) + ticket,
  });
  t.match(await explore(cwd, ['.', '--faults=none', '--nodes=0']), { code: 0 });
});

await t.test('a finding has exit status 1, reports, and a command line that replays it', async (t) => {
  const cwd = t.testdir({ tmp: {}, 'operator.mjs': OPERATOR, "it's": wish });
  const flags = [
    '--faults=restart',
    '--budget=failures=1',
    '--target=ConfigMap/wish',
    '--patience=500ms',
    '--nodes=0',
    '--junit=a.xml',
    '--json=a.json',
  ];
  const { code, stdout, stderr } = await explore(cwd, ["it's", ...flags, ...operator]);
  t.equal(code, 1, stderr);
  t.match(stderr, /^it's: 0 of 1 trials, 0 failed; run \d, starting the operator$/mu);
  t.match(
    stdout,
    /^Failed: stopped after updating ConfigMap\/wish.*\n.* after step 1 \(00-wish\)\n.*\n.*ConfigMap\/result/mu,
  );
  t.match(stdout, /^1 of 1 trials failed\.\nNot tried: 1 fault at other objects \(--target\); /mu);
  t.match(readFileSync(join(cwd, 'a.xml'), 'utf8'), /<testsuite name="it's" tests="3" failures="1" /u);
  const { replayCommand } = testsIn(join(cwd, 'a.json'))[0]?.exploration?.failures[0] ?? assert.fail(stdout);
  t.ok(stdout.includes(`\n  replay: ${replayCommand}\n`));
  const again = await runProgram('sh', ['-c', replayCommand], { cwd, env: envIn(cwd), allowFailure: true });
  t.match(again, { code: 1, stdout: /^Failed: stopped after updating ConfigMap\/wish.*\n1 of 1 trials failed\.\n/su });
});

await t.test(
  'the command stands in for the only Deployment, and a run that cannot be explored has exit status 2',
  async (t) => {
    const cwd = t.testdir({
      tmp: {},
      'operator.mjs': OPERATOR,
      'two.yaml': deployment('two'),
      test: { '00-run.yaml': kuttl('TestStep', "commands: [{ command: 'false' }]") },
    });
    const [failed, ambiguous, broken] = await Promise.all([
      explore(cwd, ['test', '--install=-', '--faults=none', ...operator], deployment('one')),
      explore(cwd, ['test', '--install=-', '--install=two.yaml', ...operator], deployment('one')),
      explore(cwd, ['test', '--patience=100ms', ...operator]),
    ]);
    t.match(failed, { code: 1, stdout: /The end of the operator's output:\n {4}started from-one\n/u });
    t.match(ambiguous, { code: 2, stderr: /with --deployment:\n {2}default\/one\n {2}default\/two\n$/u });
    t.match(broken, {
      code: 2,
      stdout: /^ERROR test .*\n {2}without any fault, step 00-run: the command "false" exited/u,
    });
  },
);

await t.test('a test that the operator has not seen does not pass', async (t) => {
  const cwd = t.testdir({ tmp: {}, 'operator.mjs': OPERATOR, test: { '00-wish.yaml': map('name: wish') } });
  const args = ['test', '--namespace=other', '--nodes=0'];
  const [explored, plain] = await Promise.all([
    explore(cwd, [...args, '--patience=500ms', ...operator]),
    explore(cwd, [...args, '--faults=none', ...operator]),
  ]);
  t.match(explored, {
    code: 2,
    stdout:
      /^0 of 1 trials failed\..*\nERROR test .*the operator read and wrote none of the test's objects; .* --namespace\n$/su,
    stderr: /warning: ConfigMap\/wish is in the namespace other, but the operator watches only kuttl-test\n/u,
  });
  t.match(plain.stderr, /warning: the test's namespace is other, but the operator watches only kuttl-test;/u);
});

await t.test('a test that skips itself does not pass, and its output keeps its lines', async (t) => {
  const step = kuttl('TestStep', "commands: [{ script: 'printf skip; sleep 0.1; echo ping' }]");
  const cwd = t.testdir({ tmp: {}, 'operator.mjs': OPERATOR, test: { '00-skip.yaml': step } });
  t.match(await explore(cwd, ['test', '--nodes=0', '--patience=500ms', '--verbose', ...operator]), {
    code: 2,
    stdout: /^ERROR test .*check that the test changes some/msu,
    stderr: /^skipping$/mu,
  });
});

await t.test("a checkout's manifests work unchanged", async (t) => {
  const manifests = `
{ apiVersion: v1, kind: ConfigMap, metadata: { name: settings, namespace: from-helm }, data: { a.yaml: from the volume } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: one, namespace: from-helm }
spec:
  selector: { matchLabels: { app: one } }
  template:
    metadata: { labels: { app: one } }
    spec:
      volumes: [{ name: settings, configMap: { name: settings } }, { name: data, emptyDir: {} }]
      initContainers: [{ name: first, image: 'first:\${VERSION}' }]
      containers:
        - name: main
          image: ko://example.com/manager
          args: [naru-data, --config=naru-settings.yaml]
          volumeMounts:
            - { name: settings, mountPath: /naru-settings.yaml, subPath: a.yaml }
            - { name: data, mountPath: /naru-data }`;
  const cwd = t.testdir({ tmp: {}, 'operator.mjs': OPERATOR, test: { '00-create.yaml': map('name: a') } });
  const script = `echo $1 > seen; cat "\${2#--config=}" >> seen && exec "$0" operator.mjs`;
  const args = ['test', '--install=-', '--faults=none', '--', 'sh', '-c', script, process.execPath];
  t.match(await explore(cwd, args, manifests), { code: 0, stdout: /^PASS test/u });
  t.equal(readFileSync(join(cwd, 'seen'), 'utf8'), 'naru-data\nfrom the volume');
});

await t.test('manifests and a configuration may come from pipes', async (t) => {
  const manifest = map('name: a, namespace: own', '{ a: b }');
  const suite = kuttl('TestSuite', 'testDirs: [tests]');
  const cwd = t.testdir({
    tmp: {},
    'a.yaml': manifest,
    'suite.yaml': suite,
    tests: { a: { '00-assert.yaml': manifest } },
  });
  const line = '"$0" "$1" explore <(cat suite.yaml) --install <(cat a.yaml) --faults=none --nodes=0';
  const options = { cwd, env: envIn(cwd), allowFailure: true };
  t.match(await runProgram('bash', ['-c', line, process.execPath, componentMain('naru')], options), {
    code: 0,
    stdout: /^PASS a /u,
  });
});

await t.test('an operator that cannot start is started once', async (t) => {
  for (const flags of [[], ['--faults=none']]) {
    const cwd = t.testdir({ tmp: {}, tests: { a: { ...wish }, b: { ...wish }, c: { ...wish } } });
    t.match(await explore(cwd, ['tests', '--nodes=0', ...flags, '--', 'sh', '-c', 'echo start >> starts; exit 1']), {
      code: 2,
      stdout: /^ERROR a .*\nSKIP b \(0s\)\n {2}the operator cannot start\n.*SKIP b, c\n$/su,
    });
    t.equal(readFileSync(join(cwd, 'starts'), 'utf8'), 'start\n');
  }
});

await t.test('--namespace is for the test, and for the manifests that name none', async (t) => {
  const data = '{ a: b }';
  const manifests = map('name: a', data) + map('name: b, namespace: default', data);
  const cwd = t.testdir({ tmp: {}, test: { '00-assert.yaml': manifests + map('name: a, namespace: own', data) } });
  const args = ['test', '--namespace=own', '--install=-', '--faults=none', '--nodes=0'];
  t.match(await explore(cwd, args, manifests), { code: 0, stdout: /^PASS test/u });
});

await t.test(
  "an option that the library rejects is named by its flag, and the user's text is left alone",
  async (t) => {
    const cwd = t.testdir({ tmp: {}, test: wish });
    t.match(await explore(cwd, ['test', '--nodes=0', '--shard=set "time"', '--', 'true']), {
      code: 2,
      stderr: /--shard must be INDEX\/COUNT, .* but is 'set "time"'\n/u,
    });
  },
);

for (const signal of ['SIGINT', 'SIGHUP', 'SIGKILL'] as const)
  await t.test(`${signal} leaves no process or file behind`, async (t) => {
    const cwd = t.testdir({
      tmp: {},
      'operator.mjs': OPERATOR,
      'one.yaml': deployment('one'),
      test: { '00-run.yaml': kuttl('TestStep', "commands: [{ script: 'echo $$ > new; mv new pid; exec sleep 600' }]") },
    });
    const command = ['--', 'sh', '-c', 'echo $$ > pid; exec "$0" operator.mjs', process.execPath];
    const args = [componentMain('naru'), 'explore', 'test', '--install=one.yaml', '--patience=100ms', ...command];
    const child = spawn(process.execPath, args, { cwd, env: envIn(cwd), stdio: 'ignore' });
    t.teardown(() => void child.kill('SIGKILL'));
    const pidFiles = [join(cwd, 'pid'), join(cwd, 'test/pid')];
    await eventually(() => assert.deepEqual(pidFiles.map(isRunning), [true, true]));
    child.kill(signal);
    t.strictSame(await once(child, 'exit'), signal === 'SIGKILL' ? [null, signal] : [130, null]);
    await eventually(() => assert.deepEqual(pidFiles.map(isRunning), [false, false]));
    if (signal === 'SIGKILL') await eventually(() => assert.deepEqual(readdirSync(join(cwd, 'tmp')), []));
    else t.strictSame(readdirSync(join(cwd, 'tmp')), []);
  });
