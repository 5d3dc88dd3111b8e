// `explore()` and `runOperator()` with an operator on client-go (go-operator/main.go) as the command.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { containing, type Test } from '@naru/testkit/tap';
import { startCluster, type ExploreOptions, type ExploreReport, type Fault, type RunOperatorOptions } from '@naru/naru';
import { buildGoOperator, skip } from './go-operator/build.ts';

const PROTOBUF = 'application/vnd.kubernetes.protobuf';
const UPDATE = 'PUT /apis/apps/v1/namespaces/default/deployments/one HTTP/2.0';

const directory = t.testdir();
const program = join(directory, 'operator');
await buildGoOperator(program);

await using cluster = await startCluster();
// Here the operator runs without its pod, so it needs only the CRD and its permissions.
const manifests = await readFile(join(import.meta.dirname, 'go-operator', 'install.yaml'), 'utf8');
const isNeeded = (manifest: string): boolean =>
  /^kind: (?:Namespace|CustomResourceDefinition|ServiceAccount|\w*Role\w*)$/mu.test(manifest);
await cluster.apply(manifests.split('---\n').filter(isNeeded));

async function applyFerry(replicas: number): Promise<void> {
  const spec = { route: 'Mapo to Yeouido', image: 'naru.dev/hello:1', replicas };
  await cluster.apply({ apiVersion: 'example.com/v1', kind: 'Ferry', metadata: { name: 'one' }, spec });
}

/** All starts of the operator append to one log. */
function operatorOf(
  name: string,
  { flags = [], env }: { readonly flags?: readonly string[]; readonly env?: Record<string, string> } = {},
): { readonly options: RunOperatorOptions; readonly log: () => Promise<string> } {
  const path = join(directory, `${name}.log`);
  // klog's own `-log_file` is buffered.
  const command = ['sh', '-c', 'exec "$@" 2>>"$0"', path, program, '-v=4', ...flags];
  return {
    options: { operator: { command, env }, identity: { serviceAccount: 'ferry-system/ferry-operator' } },
    log: async () => await readFile(path, 'utf8'),
  };
}

async function explore(options: Omit<ExploreOptions, 'scenario'>): Promise<ExploreReport> {
  return await cluster.explore({
    ...options,
    async scenario() {
      await applyFerry(1);
      await cluster.settle();
      await applyFerry(2);
      await cluster.settle();
      await cluster.delete('Ferry/one');
      await cluster.settle();
      await applyFerry(1);
    },
  });
}

function passes(t: Test, { ok, trials, ignored, summary }: ExploreReport): void {
  t.ok(ok, `${trials} trials pass`, { summary });
  t.strictSame(ignored, ['Secret/default.one:data.key'], 'only the random key is ignored');
}

await t.test('client-go handles the errors and lost responses that the fault proxy injects', { skip }, async (t) => {
  const snapshot = await cluster.snapshot();
  t.teardown(async () => await cluster.restore(snapshot));
  const { options, log } = operatorOf('single');
  await using operator = await cluster.runOperator(options);
  let replicas = 0;
  const untilReady = async (): Promise<unknown> =>
    await cluster.waitFor('Ferry/one', ({ status }) => status.readyReplicas === replicas);
  await applyFerry(++replicas);
  await untilReady();

  /** Scales the Ferry, with a fault at its Deployment. @returns what the operator has logged meanwhile */
  async function scaleWith(fault: Fault): Promise<string> {
    const { length } = await log();
    const injected = await operator.inject({ ...fault, target: 'Deployment/one' });
    await applyFerry(++replicas);
    await injected.triggered();
    await injected.release();
    await untilReady();
    return (await log()).slice(length);
  }

  const throttled = await scaleWith({ type: 'refuse', code: 429 });
  t.match(throttled, new RegExp(`${UPDATE} 429 .*Got a Retry-After 1s response .*${UPDATE} 200 ${PROTOBUF}`, 'su'));
  t.notMatch(throttled, 'failed: Too many requests', 'client-go retries a 429 itself');
  t.match(await scaleWith({ type: 'refuse', code: 500 }), /failed: Internal error occurred: injected fault/u);
  t.match(
    await scaleWith({ type: 'refuse', code: 409 }),
    containing('failed: Operation cannot be fulfilled on deployments.apps "one"'),
  );
  const lost = await scaleWith({ type: 'lose-response' });
  t.match(lost, /failed: Put "\S+\/deployments\/one": stream error: stream ID \d+; INTERNAL_ERROR/u);
  t.notMatch(lost, 'watch=true', 'the other streams of the connection stay open');
  t.match(await log(), new RegExp(`/deployments\\?\\S+watch=true HTTP/2.0 200 ${PROTOBUF};stream=watch`, 'u'));
  t.match(
    await scaleWith({ type: 'expire-watch' }),
    /watch of \*v1\.Deployment closed with: too old resource version.*GET \/apis\/apps\/v1\/deployments\?resourceVersion=\d+ /su,
    'a 410 in a protobuf watch leads to a relist',
  );
});

const faultTypes = [
  'refuse',
  'lose-response',
  'restart',
  'pause',
  'fail-read',
  'lag-watch',
  'expire-watch',
  'stale-list',
] as const;

// A report does not count its trials by type, so each type is explored by itself.
for (const type of faultTypes)
  await t.test(`the operator passes every fault of type ${type}`, { skip }, async (t) => {
    const { options, log } = operatorOf(type);
    const report = await explore({ ...options, faults: [type] });
    passes(t, report);
    t.ok(report.trials > report.notReached.length, `${report.notReached.length} faults are not reached`);
    const logged = await log();
    if (type === 'refuse') {
      for (const code of [409, 500]) t.ok(logged.includes(`${UPDATE} ${code}`), `the update gets a ${code}`);
      t.match(logged, / HTTP\/2\.0 429 /u, 'some write gets a 429, which stands for all');
    }
    if (type === 'fail-read') t.match(logged, /GET \S+\/ferries\/one HTTP\/2\.0 500 /u, 'the uncached get fails');
    if (type === 'stale-list') t.ok(logged.includes('the cached Ferry is stale'), 'the operator sees a stale Ferry');
  });

await t.test('the operator passes with streaming lists', { skip }, async (t) => {
  const { options, log } = operatorOf('streaming', { env: { KUBE_FEATURE_WatchListClient: 'true' } });
  passes(
    t,
    await explore({ ...options, faults: faultTypes.filter((each) => each !== 'stale-list'), budget: { trials: 15 } }),
  );
  const logged = await log();
  t.ok(logged.includes('sendInitialEvents=true'), 'the operator requests a streaming list');
  t.notOk(logged.includes('limit=500'), 'the operator never falls back to a list');
  passes(t, await explore({ ...options, faults: ['stale-list'], budget: { trials: 5 } }));
});

for (const streams of ['false', 'true'])
  await t.test(
    `a wrong delete from a stale cache is found and replayed, WatchListClient=${streams}`,
    { skip },
    async (t) => {
      const { options } = operatorOf('bug', {
        flags: ['--trust-cache'],
        env: { KUBE_FEATURE_WatchListClient: streams },
      });
      const { ok, failures, summary } = await explore({ ...options, faults: ['stale-list'], budget: { failures: 1 } });
      t.equal(ok, false);
      const [failure = assert.fail(summary)] = failures;
      const { fault, differences, requests, replay } = failure;
      t.match(fault, /^restarted after step 4, and first listed the state from before /u);
      t.strictSame(differences, [
        'Secret/default.one in ferry-system was created after the restart instead of in step 4',
      ]);
      t.match(
        requests.join('\n'),
        /^list \w+: 200 {3}<- the fault$.*^delete Secret\/default\.one: 200 {3}<- the damage$/msu,
        'the report shows the stale list, and then the wrong delete',
      );
      t.match(await explore({ ...options, replay }), { trials: 1, failures: [{ fault, differences }] });
    },
  );
