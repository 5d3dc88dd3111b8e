// Several servers against a real API server. Each has its own virtual clock, so one whose clock stands still sends no heartbeats.
import { promises as dns } from 'node:dns';
import { endpointSlices, leases, services } from '@naru/api';
import { loadKubeconfig, RestClient, type RestClientOptions } from '@naru/client';
import { startCluster } from '@naru/naru';
import { eventually, FakeApiServer, testEnvironment, VirtualClock } from '@naru/testkit';
import t from 'tap';
import { start, type DnsOptions } from '../src/server.ts';

const namespace = 'kube-system';
const HEARTBEAT_MS = 1500;

async function startServer(api: RestClientOptions, address: string, options: Partial<DnsOptions> = {}) {
  const clock = new VirtualClock();
  /** Time that passes without firing timers. */
  const delay = { ms: 0 };
  const monotonic = clock.monotonic.bind(clock);
  clock.monotonic = () => monotonic() + delay.ms;
  const running = await start(
    {
      api,
      zone: { domain: ['cluster', 'local'], ttl: 5 },
      addresses: [{ host: '127.0.0.1', port: 0 }],
      forward: [],
      service: { clusterIP: '127.1.0.10', address },
      healthz: undefined,
      ...options,
    },
    testEnvironment({ clock }),
  );
  /** Lets time pass for this server until `probe` succeeds. */
  const runUntil = async (probe: () => Promise<boolean> | boolean): Promise<void> => {
    const step = async (): Promise<boolean> => {
      if (await probe()) return true;
      await clock.advance(HEARTBEAT_MS / 3);
      return false;
    };
    await eventually(step, { deadlineMs: 60_000 });
  };
  const stop = async (): Promise<void> => {
    let isStopped = false;
    const stopping = Promise.resolve(running[Symbol.asyncDispose]()).finally(() => (isStopped = true));
    await runUntil(() => isStopped);
    await stopping;
  };
  return { clock, delay, port: running.ports[0] ?? 0, runUntil, stop, [Symbol.asyncDispose]: stop };
}

async function endpointsOf(client: RestClient): Promise<string> {
  const { items } = await client.list(endpointSlices, { namespace });
  return items
    .flatMap(({ endpoints = [] }) => endpoints.flatMap(({ addresses }) => addresses))
    .toSorted()
    .join(' ');
}

async function newCluster() {
  const cluster = await startCluster({ nodes: 0 });
  const api = await loadKubeconfig(cluster.kubeconfigPath);
  const client = new RestClient(api);
  return {
    api,
    client,
    has: (expected: string) => async () => (await endpointsOf(client)) === expected,
    async [Symbol.asyncDispose]() {
      await client[Symbol.asyncDispose]();
      await cluster.stop();
    },
  };
}

await t.test('kube-dns has the address of every live server', async (t) => {
  await using cluster = await newCluster();
  const { api, client, has } = cluster;
  const labels = {
    'kubernetes.io/service-name': 'kube-dns',
    'endpointslice.kubernetes.io/managed-by': 'cluster-dns.naru.dev',
  };
  const createSlice = async (name: string): Promise<unknown> => {
    const type = { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', addressType: 'IPv4' } as const;
    const slice = { ...type, metadata: { name, labels }, endpoints: [{ addresses: ['127.0.0.9'] }] };
    return await client.create(endpointSlices, slice, { namespace });
  };
  // As earlier releases wrote it.
  await createSlice('kube-dns');
  await using first = await startServer(api, '127.0.0.1');
  await first.runUntil(has('127.0.0.1'));
  await using second = await startServer(api, '::1');
  await eventually(has('127.0.0.1 ::1'));

  const versions = async (): Promise<unknown> =>
    (await client.list(endpointSlices, { namespace })).items.map(({ metadata }) => metadata.resourceVersion);
  const heartbeats = async (): Promise<number[]> =>
    Object.values((await client.get(leases, 'kube-dns', { namespace })).metadata.annotations ?? {}).map(
      (each) => (JSON.parse(each) as { heartbeat: number }).heartbeat,
    );
  const total = async (): Promise<number> => (await heartbeats()).reduce((sum, each) => sum + each, 0);
  const before = await versions();
  for (let round = 0; round < 7; round++)
    for (const server of [first, second]) {
      const sent = await total();
      await server.runUntil(async () => (await total()) > sent);
    }
  t.same(await versions(), before, 'while both live, the slices are not written');

  // A silent server is removed. Its watch tells it so, and it registers again.
  const ofSecond = async (): Promise<string | undefined> =>
    Object.values((await client.get(leases, 'kube-dns', { namespace })).metadata.annotations ?? {}).find((each) =>
      each.includes('"::1"'),
    );
  const silent = await ofSecond();
  await first.runUntil(async () => ![silent, undefined].includes(await ofSecond()));
  await second.runUntil(has('127.0.0.1 ::1'));

  const killed = { 'instance.naru.dev/killed': JSON.stringify({ address: '127.0.0.9', rank: 1, details: null }) };
  await client.patch(leases, 'kube-dns', 'merge', { metadata: { annotations: killed } }, { namespace });
  await createSlice('kube-dns-127-0-0-9');
  await first.runUntil(async () => !(await endpointsOf(client)).includes('127.0.0.9'));
  await second.runUntil(has('127.0.0.1 ::1'));

  await second.stop();
  t.equal(await eventually(has('127.0.0.1')), true, 'a server that stops is withdrawn without waiting for a timeout');
  await first.runUntil(() => first.clock.pending === 0);
  t.equal((await heartbeats()).length, 1, 'a single server has no timer, and so sends no heartbeats');

  await first.stop();
  t.equal(await endpointsOf(client), '127.0.0.1', 'the last server leaves its address');
  await using moved = await startServer(api, '127.0.0.3');
  t.equal(await eventually(has('127.0.0.3')), true, 'a server with a new address removes the old one at once');
  await client.patch(services, 'kube-dns', 'merge', { spec: { selector: { 'k8s-app': 'kube-dns' } } }, { namespace });
  await moved.runUntil(has(''));
});

await t.test('a failing or slow API makes no server remove another', async (t) => {
  await using fake = new FakeApiServer();
  const api = { server: await fake.start() };
  await using client = new RestClient(api);
  await using first = await startServer(api, '127.0.0.1');
  await using _silent = await startServer(api, '127.0.0.2');
  await first.runUntil(async () => (await endpointsOf(client)) === '127.0.0.1 127.0.0.2');
  const patches = () => fake.requests.filter(({ method }) => method === 'PATCH');
  const sendHeartbeats = async (count: number): Promise<void> => {
    const sent = patches().length;
    await first.runUntil(() => patches().length >= sent + count);
  };
  fake.reactor = ({ method }, response) => method === 'PATCH' && response.writeHead(500).end().writableEnded;
  await sendHeartbeats(30);
  fake.reactor = ({ method }) => {
    if (method === 'PATCH') first.delay.ms += 2 * HEARTBEAT_MS;
    return false;
  };
  await sendHeartbeats(15);
  const removals = () => patches().filter(({ body }) => JSON.stringify(body).includes('"resourceVersion"'));
  t.same(removals(), []);
  fake.reactor = undefined;
  await first.runUntil(() => removals().length > 0);
});

await t.test('a successor takes over the port and the slice, and no query fails', async (t) => {
  await using cluster = await newCluster();
  const { api, client } = cluster;
  await using finder = await startServer(api, '127.0.0.1', { service: undefined });
  await finder.stop();
  const shared = { addresses: [{ host: '127.0.0.1', port: finder.port }], reusePort: true };
  await using old = await startServer(api, '127.0.0.1', shared);
  const slice = async () => await client.get(endpointSlices, 'kube-dns-127-0-0-1', { namespace });
  const { metadata } = await eventually(slice);
  const answers = new Set<string>();
  const ask = async (): Promise<void> => {
    const resolver = new dns.Resolver({ timeout: 5000, tries: 2 });
    resolver.setServers([`127.0.0.1:${finder.port}`]);
    answers.add(String(await resolver.resolve4('kubernetes.default.svc.cluster.local').catch(String)));
  };
  const askDuring = async <T>(work: Promise<T>): Promise<T> => {
    const state = { isDone: false };
    const done = work.finally(() => (state.isDone = true));
    while (!state.isDone) await ask();
    return await done;
  };
  await using _successor = await askDuring(startServer(api, '127.0.0.1', shared));
  await askDuring(eventually(async () => (await slice()).metadata.resourceVersion !== metadata.resourceVersion));
  await askDuring(old.stop());
  await ask();
  t.same([...answers], [(await client.get(services, 'kubernetes', { namespace: 'default' })).spec?.clusterIP]);
  t.equal((await slice()).metadata.uid, metadata.uid);
});
