// Whatever objects the API accepts, the control plane keeps running, serves a healthy application and becomes idle.
// Runs two fixed seeds and a random one, or more at a larger scale.
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { withRandomSeeds } from '@naru/testkit/scale';
import { deployments, endpointSlices, namespaces, nodes, pods, services, type KubeObject, type Node } from '@naru/api';
import { eventually, selfSignedCertificate } from '@naru/testkit';
import { nodeSample, runningStatus } from './odd-objects/application-data.ts';
import { startControlPlane } from './odd-objects/control-plane.ts';
import { objectOf, OddApplication } from './odd-objects/odd-application.ts';

const allSeeds = withRandomSeeds(2, 1);
/** Applications that exist at the same time. */
const BATCH = 8;
/** At rest, a window has no more requests and CPU time than this. A busy machine only lowers both. */
const WINDOW_MS = 1000;
const REQUESTS_MAX = 25;
const CPU_MS_MAX = 100;

const stack = new AsyncDisposableStack();
t.teardown(async () => await stack.disposeAsync());
const { client, processes } = stack.use(await startControlPlane());

/** The pods that the kubelet reports usage for, as label sets. */
let measured: string[] = [];
const kubelet = createServer(await selfSignedCertificate('kubelet'), (_request, response) => {
  const nowMs = Date.now();
  const usage = (prefix: string, labels: string): string =>
    `${prefix}_cpu_usage_seconds_total${labels} ${nowMs / 20_000} ${nowMs}\n${prefix}_memory_working_set_bytes${labels} 4096 ${nowMs}\n`;
  response.end(usage('node', '') + measured.map((labels) => usage('container', labels)).join(''));
});
await once(kubelet.listen(0, '127.0.0.1'), 'listening');
stack.defer(() => kubelet.close().closeAllConnections());
const kubeletPort = (kubelet.address() as AddressInfo).port;
const healthyNode = nodeSample('healthy', kubeletPort);
await client.create(nodes, { ...objectOf(healthyNode), status: healthyNode.status } as Node);

/** Deploys an application, and waits until its pod is scheduled, is an endpoint and has metrics. */
async function serveNeighbour(namespace: string): Promise<void> {
  const labels = { app: 'web' };
  const template = {
    metadata: { labels },
    spec: { nodeSelector: { pool: 'healthy' }, containers: [{ name: 'c', image: 'i' }] },
  };
  const identity = (apiVersion: string, kind: string, name = 'web'): KubeObject => ({
    apiVersion,
    kind,
    metadata: { name },
  });
  await client.create(namespaces, identity('v1', 'Namespace', namespace));
  await client.create(
    deployments,
    { ...identity('apps/v1', 'Deployment'), spec: { selector: { matchLabels: labels }, template } },
    { namespace },
  );
  await client.create(
    services,
    { ...identity('v1', 'Service'), spec: { selector: labels, ports: [{ port: 80 }] } },
    { namespace },
  );
  const { metadata } = await until(
    async () =>
      (await client.list(pods, { namespace })).items.find(({ spec }) => spec?.nodeName === 'healthy') ?? false,
  );
  await client.patch(pods, metadata.name, 'merge', { status: runningStatus }, { namespace, subresource: 'status' });
  measured = (await client.list(pods)).items.map(
    (pod) => `{container="c",namespace="${pod.metadata.namespace}",pod="${pod.metadata.name}"}`,
  );
  await until(async () => (await client.get(deployments, 'web', { namespace })).status?.availableReplicas === 1);
  await until(async () =>
    (await client.list(endpointSlices, { namespace })).items.some(
      ({ endpoints }) => endpoints?.[0]?.conditions?.ready === true,
    ),
  );
  await until(
    async () => await client.raw('GET', `/apis/metrics.k8s.io/v1beta1/namespaces/${namespace}/pods/${metadata.name}`),
  );
}

/** Like `eventually`, but gives up when a process has exited. */
async function until<T>(condition: () => Promise<T>): Promise<Exclude<T, false>> {
  const exited = () => processes.find(({ faults }) => faults.some((each) => each.startsWith('exited')));
  const value = await eventually(async () => (exited() === undefined ? await condition() : undefined));
  if (exited() !== undefined) throw new Error(`${exited()?.name} exited`);
  return value as Exclude<T, false>;
}

async function requestCounts(): Promise<Map<string, number>> {
  const text = (await client.raw('GET', '/metrics')) as string;
  return new Map(
    Array.from(text.matchAll(/^apiserver_request_total(\S+) (\S+)$/gmu), ([, labels = '', count]) => [
      labels,
      Number(count),
    ]),
  );
}

/** @throws Error if a process is busy during the next window */
async function expectRest(): Promise<void> {
  const [requests, cpu] = [await requestCounts(), processes.map(({ cpuMs }) => cpuMs)];
  await delay(WINDOW_MS);
  const busy = processes.filter(({ name, cpuMs }, i) => name !== 'apiserver' && cpuMs - (cpu[i] ?? 0) > CPU_MS_MAX);
  const made = [...(await requestCounts())]
    .map(([labels, count]) => ({ labels, count: count - (requests.get(labels) ?? 0) }))
    .filter(({ count }) => count > 0);
  if (busy.length > 0 || made.reduce((sum, { count }) => sum + count, 0) > REQUESTS_MAX)
    throw new Error(`not at rest: ${JSON.stringify({ busy: busy.map(({ name }) => name), made })}`);
}

for (let start = 0; start < allSeeds.length && t.passing(); start += BATCH) {
  const seeds = allSeeds.slice(start, start + BATCH);
  await t.test(`the control plane is not disturbed by the objects of seeds ${seeds.join(', ')}`, async (t) => {
    const applications = seeds.map((seed) => new OddApplication(client, { seed, kubeletPort }));
    const all = async (step: 'create' | 'update' | 'delete'): Promise<unknown> =>
      await Promise.all(applications.map(async (each) => await each[step]()));
    const scenario = async (): Promise<void> => {
      await all('create');
      await all('update');
      await all('update');
      await serveNeighbour(`neighbour-${start}`);
      await until(expectRest);
      await all('delete');
      await serveNeighbour(`neighbour-${start}-later`);
      await until(expectRest);
    };
    await t.resolves(scenario());
    for (const { name, faults } of processes) t.strictSame(faults.slice(0, 10), [], `${name} has no faults`);
    const changes = applications.flatMap(({ id, changes: own }) => own.map((each) => `${id} ${each}`));
    t.ok(changes.length > 80 * seeds.length, `the API accepted ${changes.length} changes`);
    if (!t.passing()) t.comment(changes.join('\n'));
  });
}
