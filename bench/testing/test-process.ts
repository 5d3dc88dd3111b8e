// A user's test process: takes one measurement of `startCluster()` and prints its figures as JSON. The benchmark runs it with the
// types already stripped, because Node's type stripper would add to the time and memory.
import assert from 'node:assert/strict';
import type * as Naru from '@naru/naru';

export type Figures = Readonly<Record<string, number>>;

/** The restore undoes this many creations, updates and deletions each. */
const CHANGES_PER_TYPE = 25;
const RESTORES = 7;
const HOURS = 24;
const IDLE_ADVANCES = 21;

const template = (app: string, spec: object = {}, annotations: object = {}): object => ({
  metadata: { labels: { app }, annotations },
  spec: { containers: [{ name: 'main', image: 'nginx' }], ...spec },
});

const deployment = (name: string, replicas: number): object => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name },
  spec: { replicas, selector: { matchLabels: { app: name } }, template: template(name) },
});

const configMaps = (prefix: string, value: string): object[] =>
  Array.from({ length: CHANGES_PER_TYPE }, (_, i) => ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: `${prefix}-${i}` },
    data: { value },
  }));

async function runTenPods(cluster: Naru.Cluster): Promise<void> {
  await cluster.apply(deployment('web', 10));
  await cluster.waitFor('Deployment/web', ({ status }) => status?.availableReplicas === 10);
}

async function timeOf(work: () => Promise<void>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

function firstAndMedian(times: readonly number[]): Figures {
  return { first: times[0] ?? Number.NaN, median: times.toSorted((a, b) => a - b)[times.length >>> 1] ?? Number.NaN };
}

async function measureRestore(cluster: Naru.Cluster): Promise<Figures> {
  await runTenPods(cluster);
  await cluster.apply([...configMaps('updated', 'old'), ...configMaps('deleted', 'old')]);
  const snapshot = await cluster.snapshot();
  const before = (await cluster.list('ConfigMap')).map(({ metadata, data }) => [metadata.uid, data]);
  const times: number[] = [];
  for (let round = 0; round < RESTORES; round++) {
    await cluster.apply([...configMaps('updated', 'new'), ...configMaps('created', 'new')]);
    for (let i = 0; i < CHANGES_PER_TYPE; i++) await cluster.delete(`ConfigMap/deleted-${i}`);
    times.push(await timeOf(async () => await cluster.restore(snapshot)));
    const after = (await cluster.list('ConfigMap')).map(({ metadata, data }) => [metadata.uid, data]);
    assert.deepEqual(after, before);
  }
  return firstAndMedian(times);
}

async function measureDay(cluster: Naru.Cluster): Promise<Figures> {
  await runTenPods(cluster);
  const job = template('hourly', { restartPolicy: 'Never' }, { 'hollow.naru.dev/runs-for': '1m' });
  await cluster.apply({
    apiVersion: 'batch/v1',
    kind: 'CronJob',
    metadata: { name: 'hourly' },
    spec: { schedule: '0 * * * *', successfulJobsHistoryLimit: 2 * HOURS, jobTemplate: { spec: { template: job } } },
  });
  const day = await timeOf(async () => await cluster.advance(`${HOURS}h`));
  const succeeded = (await cluster.list('Job')).filter(({ status }) => status?.succeeded === 1);
  // The last Job can still be running.
  assert.ok(succeeded.length >= HOURS - 1, `only ${succeeded.length} Jobs succeeded`);
  return { day };
}

async function measureIdle(cluster: Naru.Cluster): Promise<Figures> {
  await runTenPods(cluster);
  const times: number[] = [];
  for (let round = 0; round < IDLE_ADVANCES; round++)
    times.push(await timeOf(async () => await cluster.advance('30d')));
  return firstAndMedian(times);
}

const measurements: Readonly<Record<string, (cluster: Naru.Cluster) => Promise<Figures>>> = {
  restore: measureRestore,
  day: measureDay,
  idle: measureIdle,
};

const [entryUrl = '', measurement = '', nodes = ''] = process.argv.slice(2);
const startMs = performance.now();
const { startCluster } = (await import(entryUrl)) as typeof Naru;
await using cluster = await startCluster({ nodes: Number(nodes) });
const start = performance.now() - startMs;
await cluster.settle();
const settled = performance.now() - startMs;
const resident = process.memoryUsage.rss() / 2 ** 20;
const more = await measurements[measurement]?.(cluster);
process.stdout.write(JSON.stringify({ start, settled, resident, ...more }));
