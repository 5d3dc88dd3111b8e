import type { Test } from '@naru/testkit/tap';
import {
  cronJobs,
  deployments,
  horizontalPodAutoscalers,
  jobs,
  nodes,
  pods,
  replicaSets,
  resourceQuotas,
  type KubeObject,
  type Resource,
} from '@naru/api';
import { systemClock } from '@naru/component';
import { SeededRandom, testEnvironment } from '@naru/testkit';
import { inDefault, jobOf, podOf, startTimed, workloadOf } from './timed-cluster.ts';

type Timed = Awaited<ReturnType<typeof startTimed>>;
type Change = (timed: Timed) => Promise<unknown>;

/** The shortest period, the node monitor's. */
const TOLERANCE_MS = 5000;
const HOUR_MS = 3_600_000;

const compared: readonly Resource[] = [
  nodes,
  pods,
  replicaSets,
  deployments,
  jobs,
  cronJobs,
  horizontalPodAutoscalers,
  resourceQuotas,
];
/** Fields that count or date heartbeats and Events, or that derive from a UID, of which Events draw too. */
const ignoredField =
  /^(?:resourceVersion|managedFields|lastHeartbeatTime|containerID|machineID|systemUUID|bootID)$|uid$/u;

/** Each draws its values at once, so that both clusters get the same change. `name` is new each time. */
const changes: Readonly<Record<string, (random: SeededRandom, name: string) => Change>> = {
  job(random, name) {
    const spec = { completions: random.integer(1, 2), ttlSecondsAfterFinished: random.pick([45, 86_400]) };
    const job = jobOf({ ...spec, backoffLimit: 1 }, { 'runs-for': '20s', 'exit-code': random.pick(['0', '1']) });
    return async ({ create }) => await create('Job', name, job);
  },
  jobForNewDevice(random, name) {
    const device = { [`example.com/${name}`]: '1' };
    const containers = [{ name: 'main', image: 'app', resources: { limits: device } }];
    const template = podOf({ restartPolicy: 'Never', containers }, {}, 'job');
    const spec = { template, activeDeadlineSeconds: random.pick([random.integer(4, 12), random.integer(13, 600)]) };
    const node = random.pick(['node-1', 'node-2']);
    return async ({ client, create }) => {
      await client.patch(nodes, node, 'merge', { status: { capacity: device } }, { subresource: 'status' });
      await create('Job', name, { spec });
    };
  },
  cronJob(random, name) {
    const spec = { schedule: `${random.integer(0, 59)} * * * *`, timeZone: 'UTC', jobTemplate: jobOf() };
    return async ({ create }) => await create('CronJob', name, { spec });
  },
  scaleBeyondAutoscaler(random) {
    const spec = { replicas: random.pick([1, 5]) };
    return async ({ client }) => await client.patch(deployments, 'web', 'merge', { spec }, inDefault);
  },
  rollout(random, name) {
    const template = podOf({}, { 'ready-after': random.pick(['3s', '40s']), version: name });
    const spec = { template, minReadySeconds: random.pick([0, 30]) };
    return async ({ client }) => await client.patch(deployments, 'web', 'merge', { spec }, inDefault);
  },
  stopNode:
    () =>
    async ({ cluster }) =>
      await cluster.stopNode('node-2'),
  startNode:
    () =>
    async ({ cluster }) =>
      await cluster.startNode('node-2'),
};

/** The objects with a placeholder for each timestamp, and the timestamps in order. */
async function stateOf({ list }: Timed): Promise<{ readonly objects: unknown; readonly times: readonly number[] }> {
  const objects: KubeObject[] = [];
  for (const resource of compared) objects.push(...(await list(resource)));
  const times: number[] = [];
  const json = JSON.stringify(objects, (key, value: unknown) => {
    if (ignoredField.test(key) || key === 'daemonEndpoints') return undefined;
    if (typeof value !== 'string' || !/^\d{4}-\d\d-\d\dT/u.test(value)) return value;
    times.push(Date.parse(value));
    return 'TIME';
  });
  return { objects: JSON.parse(json), times };
}

/**
 * Makes each change, in random order, to two clusters. After each, one cluster advances at once and the other in random parts, and
 * their objects must be the same. Stops after `changesMax` changes.
 */
export async function checkRandomSplits(t: Test, seed: number, changesMax = Infinity): Promise<void> {
  const random = new SeededRandom(seed);
  // Real time stands still, so both clusters start at the same instant, and no timer fires between the calls.
  const startMs = Math.floor(Date.now() / HOUR_MS) * HOUR_MS;
  const clock = { ...systemClock, now: () => startMs, monotonic: () => 0 };
  const start = async (): Promise<Timed> => {
    const timed = await startTimed(t, { nodes: 2, seed }, testEnvironment({ clock }));
    const scaleTargetRef = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' };
    await timed.create('Deployment', 'web', workloadOf({ replicas: 2 }));
    await timed.cluster.settle();
    await timed.create('HorizontalPodAutoscaler', 'web', { spec: { scaleTargetRef, minReplicas: 2, maxReplicas: 3 } });
    await timed.create('ResourceQuota', 'pods', { spec: { hard: { pods: '100' } } });
    await timed.cluster.settle();
    return timed;
  };
  const [whole, split] = [await start(), await start()];

  const left = Object.entries(changes);
  for (let count = 0; count < changesMax && left.length > 0; count++) {
    const next = random.pick(left);
    left.splice(left.indexOf(next), 1);
    const [kind, draw] = next;
    const change = draw(random, kind.toLowerCase());
    const durationMs = random.integer(12 * 60_000, 30 * 60_000);
    // Most work follows the change closely.
    const cuts = [20_000, 20_000, 120_000, durationMs, durationMs].map((maxMs) => random.integer(1, maxMs));
    const ends = [...cuts.toSorted((a, b) => a - b), durationMs];
    await change(whole);
    await whole.cluster.advance(durationMs);
    await change(split);
    for (const [i, endMs] of ends.entries()) await split.cluster.advance(endMs - (ends[i - 1] ?? 0));

    const [expected, actual] = [await stateOf(split), await stateOf(whole)];
    const step = `seed ${seed}, ${kind}, parts that end at ${ends.join(', ')} ms`;
    if (!t.strictSame(actual.objects, expected.objects, `${step}: the same objects`)) return;
    const gapMs = Math.max(...actual.times.map((ms, i) => Math.abs(ms - (expected.times[i] ?? Number.NaN))));
    if (!t.ok(gapMs <= TOLERANCE_MS, `${step}: timestamps differ by at most ${gapMs} ms`)) return;
  }
}
