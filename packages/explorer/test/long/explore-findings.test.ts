// Operators whose bugs a comparison of end states alone does not show. Each is reported and replayed, and passes once it is corrected.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { configMaps, isNotFound, jobs, isStatusError, type ConfigMap } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { startCluster, type Cluster, type ExploreOptions, type ExploreReport, type ExploreSubject } from '@naru/naru';
import t, { containing } from '@naru/testkit/tap';

await using cluster = await startCluster({ nodes: 0 });
const inDefault = { namespace: 'default' };

type Data = Record<string, string>;

/** What one start of an operator has. It keeps its state in ConfigMaps. */
interface Tools {
  readonly memory: Data;
  readonly client: RestClient;
  /** Undefined if it does not exist. */
  readonly read: (name: string) => Promise<Data | undefined>;
  readonly write: (name: string, data: Data) => Promise<unknown>;
}

type Reconcile = (size: string, tools: Tools) => Promise<unknown>;

function toolsOf(client: RestClient): Tools {
  const orAbsent = (error: unknown): undefined => (isNotFound(error) ? undefined : assert.fail(error as Error));
  return {
    memory: {},
    client,
    read: async (name) => (await client.get(configMaps, name, inDefault).catch(orAbsent))?.data,
    async write(name, data) {
      const body = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data };
      return await client.patch(configMaps, name, 'apply', body, { ...inDefault, fieldManager: 'test', force: true });
    },
  };
}

/** The operator reconciles the ConfigMap `wish` at each of its events, and watches again after an error. The scenario resizes it. */
function subjectOf(own: Cluster, reconcile: Reconcile, sizes: readonly string[]): ExploreSubject {
  return {
    async operator({ kubeconfigPath }) {
      const client = new RestClient(await loadKubeconfig(kubeconfigPath));
      const tools = toolsOf(client);
      const stop = new AbortController();
      const options = { ...inDefault, fieldSelector: 'metadata.name=wish', resourceVersion: '', signal: stop.signal };
      let work: Promise<unknown> = Promise.resolve();
      const follow = async (): Promise<void> => {
        for await (const { object } of client.watch(configMaps, options))
          await (work = reconcile(object.data?.['size'] ?? '', tools));
      };
      const running = (async () => {
        while (!stop.signal.aborted) await follow().catch(async () => await delay(50));
      })();
      // The cluster waits for it, so little patience is needed.
      const attachment = await own.attach({ idle: async () => await work.catch(() => undefined) });
      return {
        async stop() {
          attachment.detach();
          stop.abort();
          await running;
          await client[Symbol.asyncDispose]();
        },
      };
    },
    async scenario() {
      for (const [index, size] of sizes.entries()) {
        if (index > 0) await own.settle();
        await own.apply({
          apiVersion: 'v1',
          kind: 'ConfigMap',
          metadata: { name: 'wish' },
          data: { size },
        } satisfies ConfigMap);
      }
    },
  };
}

const defaults = { patience: 250, budget: { failures: 1 }, onProgress: () => undefined };

async function explore(
  reconcile: Reconcile,
  sizes: readonly string[],
  options: Partial<ExploreOptions> = {},
): Promise<ExploreReport> {
  return await cluster.explore({ ...subjectOf(cluster, reconcile, sizes), ...defaults, ...options });
}

const copySize: Reconcile = async (size, { write }) => await write('state', { size });

const task = {
  apiVersion: 'batch/v1',
  kind: 'Job',
  metadata: { name: 'task' },
  spec: { template: { spec: { restartPolicy: 'Never', containers: [{ name: 'task', image: 'task' }] } } },
};

interface Case {
  readonly title: string;
  readonly operatorOf: (hasBug: boolean) => Reconcile;
  readonly sizes: readonly string[];
  readonly options: Partial<ExploreOptions>;
  readonly fault: string | RegExp;
  readonly differences: readonly string[];
  /** The request that the report marks as the damage. */
  readonly damage?: string;
}

const cases: readonly Case[] = [
  {
    title: 'a password that is generated again after a restart',
    operatorOf:
      (hasBug) =>
      async (_, { memory, read, write }) => {
        const stored = hasBug ? undefined : await read('login');
        await write('login', { password: (memory['password'] ??= stored?.['password'] ?? btoa(randomUUID())) });
      },
    sizes: ['1'],
    options: { faults: ['restart'] },
    fault: 'stopped after patching ConfigMap/login',
    differences: ['ConfigMap/login:data.password has changed, but never does without faults'],
    damage: 'patch ConfigMap/login: 200',
  },
  {
    title: 'a failed read that is taken for an absent object',
    operatorOf:
      (hasBug) =>
      async (size, { read, write }) => {
        const stored = await read('state').catch((error: unknown) =>
          hasBug ? undefined : assert.fail(error as Error),
        );
        await write('state', { initial: stored?.['initial'] ?? size });
      },
    sizes: ['1', '2'],
    options: { faults: ['fail-read'] },
    fault: 'getting ConfigMap/state failed with 500',
    differences: ['ConfigMap/state:data.initial is "2" instead of "1"'],
    damage: 'patch ConfigMap/state: 200',
  },
  {
    title: 'damage that comes long after the objects have matched',
    operatorOf:
      (hasBug) =>
      async (size, { memory, read, write }) => {
        const isLeftover = (await read('state')) !== undefined && memory['hasWritten'] === undefined;
        memory['hasWritten'] = 'yes';
        await write('state', { size });
        if (hasBug && isLeftover) setTimeout(() => void write('state', { size: '0' }).catch(() => undefined), 800);
      },
    sizes: ['1'],
    options: { faults: ['restart'], patience: 1500 },
    fault: 'stopped after patching ConfigMap/state',
    differences: ['ConfigMap/state:data.size is "0" instead of "1"'],
    damage: 'patch ConfigMap/state: 200',
  },
  {
    title: 'a cleanup that depends on having seen the previous size',
    operatorOf:
      (hasBug) =>
      async (size, { memory, write }) => {
        if (size === '2' && (!hasBug || memory['size'] === '3')) await write('cleaned', {});
        memory['size'] = size;
        await write('state', { size });
      },
    sizes: ['1', '3', '2'],
    options: { faults: ['expire-watch'] },
    fault: /^the ConfigMap watch missed the events from MODIFIED ConfigMap\/wish in step 2 until step 3/u,
    differences: ['ConfigMap/cleaned is missing'],
  },
  {
    title: 'a task that runs twice, and leaves nothing behind',
    operatorOf:
      (hasBug) =>
      async (_, { client, read, write }) => {
        if (hasBug || (await read('done')) === undefined)
          await client.patch(jobs, 'task', 'apply', task, { ...inDefault, fieldManager: 'test' });
        await write('done', { task: 'yes' });
        await client
          .delete(jobs, 'task', { ...inDefault, body: { propagationPolicy: 'Background' } })
          .catch((error: unknown) => assert.ok(isNotFound(error)));
      },
    sizes: ['1'],
    options: { faults: ['restart'], targets: ['Job/task'] },
    fault: 'stopped after deleting Job/task',
    differences: ['Job/task was deleted 2 times instead of once'],
    damage: 'delete Job/task: 200',
  },
];

for (const { title, operatorOf, sizes, options, fault, differences, damage } of cases)
  await t.test(`${title} is found and replayed, and the corrected operator passes`, async (t) => {
    const { failures, summary } = await explore(operatorOf(true), sizes, options);
    t.match(failures, [{ fault, differences }], 'the failure', { summary });
    const [{ requests, replay } = assert.fail(summary)] = failures;
    const marked = requests.filter((each) => each.endsWith('<- the damage'));
    t.strictSame(marked, damage === undefined ? [] : [`${damage}   <- the damage`]);
    t.match(await explore(operatorOf(true), sizes, { ...options, replay }), { failures: [{ fault, differences }] });
    t.match(await explore(operatorOf(false), sizes, options), { ok: true, unconfirmed: [], warnings: [] });
  });

await t.test(
  'a scenario that waits for the operator between two changes does not fail under a spanning fault',
  async (t) => {
    const replay = { type: 'expire-watch', step: 2, releaseStep: 3 } as const;
    const { scenario } = subjectOf(cluster, copySize, ['1', '3']);
    const isResized = ({ data }: { data: Data }): boolean => data['size'] === '3';
    for (const check of [
      async (): Promise<unknown> => await cluster.waitFor('ConfigMap/state', isResized),
      async () => await cluster.settle().then(async () => assert.ok(isResized(await cluster.get('ConfigMap/state')))),
    ]) {
      const report = await explore(copySize, [], {
        replay,
        scenario: async (run) => await Promise.resolve(scenario(run)).then(check),
      });
      t.match(report, {
        failures: [],
        notReached: [{ detail: 'the scenario needs the operator to see each of the two changes' }],
      });
    }
  },
);

await t.test('a fault that is not triggered is retried, and the report says why', async (t) => {
  let runs = 0;
  const writingIn =
    (...writing: readonly number[]): Reconcile =>
    async (size, { write }) =>
      writing.includes(++runs) && (await write('scratch', { size }));
  const options = { faults: ['restart'], ignore: ['ConfigMap/scratch'] } as const;
  t.match(await explore(writingIn(1, 2, 4), ['1'], options), { ok: true, trials: 1, notReached: [] });
  runs = 0;
  const { ok, summary } = await explore(writingIn(1, 2), ['1'], options);
  t.strictSame([ok, runs], [false, 5]);
  t.match(summary, containing('Not tried: 1 fault not triggered', '}: there was no such request in step 1'));
});

await t.test('a replay is repeated, so that it shows a failure that depends on timing', async (t) => {
  let runs = 0;
  // Two runs are without faults.
  const report = await explore(copySize, ['1'], {
    replay: { type: 'restart' },
    invariant: () => assert.ok(++runs < 5),
  });
  t.strictSame([report.failures.length, runs], [1, 5]);
});

await t.test('an error loop without faults is a warning', async (t) => {
  const looping: Reconcile = async (size, { write }) => {
    await write('state', { size });
    await write('Invalid', {}).catch((error: unknown) => assert.ok(!isStatusError(error), 'retried'));
  };
  const { warnings, summary } = await explore(looping, ['1'], { budget: { trials: 1 }, patience: 1000 });
  t.strictSame(warnings, [
    'without any fault, the operator keeps repeating a request that fails: patch ConfigMap/Invalid: 422',
  ]);
  t.match(summary, containing(`Warnings:\n  ${warnings[0]}`));
});

await t.test('several clusters share the trials of one plan, and are stopped at the end', async (t) => {
  const others: Cluster[] = [];
  const { promise: isReady, resolve } = Promise.withResolvers<void>();
  let otherRuns = 0;
  const setUp = (other: Cluster): ExploreSubject => {
    others.push(other);
    // Two runs are without faults.
    return { ...subjectOf(other, copySize, ['1']), invariant: () => ++otherRuns > 2 && resolve() };
  };
  const done: number[] = [];
  const report = await explore(copySize, ['1'], {
    parallel: { clusters: 2, setUp },
    onProgress: async (progress) => done.push(progress.done) === 2 && (await isReady),
  });
  t.match(report, { ok: true, trials: 7, notReached: [] });
  t.strictSame(done, [0, 1, 2, 3, 4, 5, 6, 7]);
  await t.rejects(others[0]?.list('Secret') ?? assert.fail(), { message: 'the cluster has been stopped' });
  const parallel = { clusters: 2, setUp: () => assert.fail('no port is free') };
  await t.rejects(explore(copySize, ['1'], { parallel }), { message: 'no port is free' });
  t.strictSame(await cluster.list('ConfigMap', { fieldSelector: 'metadata.name=wish' }), [], 'the first is restored');
});
