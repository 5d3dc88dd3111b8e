/** Counts the API requests, store writes and watch events that a pod causes from its creation until it is Running. */
import { setTimeout as delay } from 'node:timers/promises';
import { deployments, namespaces, type Deployment } from '@naru/api';
import { loadKubeconfig, RestClient, type Client } from '@naru/client';
import type { ProcessCluster } from '@naru/testkit';
import { portOffsets } from '../../packages/naru/src/spec/ports.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import type { Row } from '../row.ts';

const DEADLINE_SECONDS = 600;
/** The work is done when no count has changed for this long. Events are written after the pods are Running. */
const QUIET_MS = 1000;
const namespace = 'default';
/** Heartbeats and leader election happen without any pod. */
const background: ReadonlySet<string> = new Set(['', 'leases', 'nodes']);

/** Totals by name, such as `request: PATCH pods/status` or `watch event: pods`. */
export type WorkCounts = ReadonlyMap<string, number>;

/** Sums the counters in the metrics of one or more API servers. */
export function parseWork(metrics: string): WorkCounts {
  const counts = new Map<string, number>();
  for (const [, metric, labels = '', value] of metrics.matchAll(
    /^apiserver_(request|watch_events)_total\{(.*)\} (\S+)$/gmu,
  )) {
    const label = (name: string): string => new RegExp(`\\b${name}="([^"]*)"`, 'u').exec(labels)?.[1] ?? '';
    if (background.has(label('resource')) || label('verb') === 'WATCH') continue;
    const path = [label('resource'), label('subresource')].filter((each) => each !== '').join('/');
    const failure = Number(label('code')) >= 400 ? ` (${label('code')})` : '';
    const name = metric === 'request' ? `request: ${label('verb')} ${path}${failure}` : `watch event: ${path}`;
    counts.set(name, (counts.get(name) ?? 0) + Number(value));
  }
  return counts;
}

/** The increase of each count that has changed. */
export function workSince(before: WorkCounts, after: WorkCounts): WorkCounts {
  const changes = [...after].map(([name, count]) => [name, count - (before.get(name) ?? 0)] as const);
  return new Map(changes.filter(([, count]) => count > 0).toSorted(([a], [b]) => a.localeCompare(b)));
}

/** Creates a Deployment, and waits until its pods are ready. It watches, because polls would be counted. */
export async function deploy(client: Client, replicas: number): Promise<void> {
  const name = `counted-${replicas}`;
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'main', image: 'naru.dev/hello' }] } };
  const spec = { replicas, selector: { matchLabels: labels }, template };
  const deployment: Deployment = { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name, namespace }, spec };
  await client.create(deployments, deployment);
  const options = { namespace, fieldSelector: `metadata.name=${name}`, timeoutSeconds: DEADLINE_SECONDS };
  for await (const { object } of client.watch(deployments, options))
    if (object.status?.readyReplicas === replicas) return;
  throw new Error(`the watch ended before Deployment ${name} was ready`);
}

async function quietCounts({ dataDir, portBase }: ProcessCluster): Promise<WorkCounts> {
  const { processes } = await new ControlClient(dataDir).status();
  const urls = processes
    .filter(({ role }) => role === 'apiserver')
    .map((_, i) => `http://127.0.0.1:${portBase + portOffsets.apiserverMetrics + i}/metrics`);
  let before: WorkCounts = new Map();
  for (let waitedMs = 0; waitedMs < DEADLINE_SECONDS * 1000; waitedMs += QUIET_MS) {
    const texts = await Promise.all(urls.map(async (url) => await (await fetch(url)).text()));
    const counts = parseWork(texts.join('\n'));
    if (workSince(before, counts).size === 0) return counts;
    before = counts;
    await delay(QUIET_MS);
  }
  throw new Error('the cluster did not become idle');
}

/** The work per pod for a Deployment of one pod, and for one of `burst` pods, on hollow nodes. The Deployments stay. */
export async function measurePodWork(cluster: ProcessCluster, burst: number): Promise<readonly Row[]> {
  await using client = new RestClient(await loadKubeconfig(cluster.kubeconfig));
  const revision = async (): Promise<number> =>
    Number((await client.list(namespaces, { limit: 1 })).metadata.resourceVersion);
  const rows: Row[] = [];
  await quietCounts(cluster);
  for (const replicas of [1, burst]) {
    const firstRevision = await revision();
    const before = await quietCounts(cluster);
    await deploy(client, replicas);
    const counts = workSince(before, await quietCounts(cluster));
    const row = (work: string, count: number): Row => ({ work, unit: 'per pod', ours: count / replicas });
    const title = `Deployment with replicas: ${replicas}, store writes including heartbeats`;
    rows.push(row(title, (await revision()) - firstRevision));
    // Smaller counts would be printed as zero.
    for (const [name, count] of counts) if (count / replicas >= 0.005) rows.push(row(`  ${name}`, count));
  }
  return rows;
}
