// Several servers on one API server. Each has its own virtual clock, so one whose clock stands still sends no heartbeats.
import { endpointSlices, leases, services } from '@naru/api';
import { RestClient } from '@naru/client';
import { FakeApiServer, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { start } from '../src/server.ts';

const namespace = 'kube-system';
const HEARTBEAT_MS = 1500;
/** Long enough for a silent server to be removed. */
const SILENCE_MS = 6 * HEARTBEAT_MS;

async function startServer(api: FakeApiServer, address: string) {
  const clock = new VirtualClock();
  /** Time that passes without firing timers. */
  const delay = { ms: 0 };
  const monotonic = clock.monotonic.bind(clock);
  clock.monotonic = () => monotonic() + delay.ms;
  const running = await start(
    {
      api: api.access,
      zone: { domain: ['cluster', 'local'], ttl: 5 },
      addresses: [{ host: '127.0.0.1', port: 0 }],
      forward: [],
      service: { clusterIP: '127.1.0.10', address },
      healthz: undefined,
    },
    testEnvironment({ clock }),
  );
  await settle();
  const stop = async (): Promise<void> => {
    await Promise.all([running[Symbol.asyncDispose](), clock.advance(10_000)]);
  };
  return { clock, delay, stop, [Symbol.asyncDispose]: stop };
}

async function endpointsOf(client: RestClient): Promise<string> {
  const { items } = await client.list(endpointSlices, { namespace });
  return items
    .flatMap(({ endpoints = [] }) => endpoints.flatMap(({ addresses }) => addresses))
    .toSorted()
    .join(' ');
}

await t.test('kube-dns has the address of every live server', slow, async (t) => {
  await using api = new FakeApiServer();
  await using client = new RestClient(api.access);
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
  t.equal(await endpointsOf(client), '127.0.0.1');
  await using second = await startServer(api, '::1');
  t.equal(await endpointsOf(client), '127.0.0.1 ::1');

  const versions = async (): Promise<unknown> =>
    (await client.list(endpointSlices, { namespace })).items.map(({ metadata }) => metadata.resourceVersion);
  const heartbeats = async (): Promise<number[]> =>
    Object.values((await client.get(leases, 'kube-dns', { namespace })).metadata.annotations ?? {}).map(
      (each) => (JSON.parse(each) as { heartbeat: number }).heartbeat,
    );
  const [before, sent] = [await versions(), await heartbeats()];
  for (let round = 0; round < 7; round++) for (const { clock } of [first, second]) await clock.advance(HEARTBEAT_MS);
  t.same(
    await heartbeats(),
    sent.map((each) => each + 7),
  );
  t.same(await versions(), before, 'while both are alive, the slices are not written');

  const ofSecond = async (): Promise<string | undefined> =>
    Object.values((await client.get(leases, 'kube-dns', { namespace })).metadata.annotations ?? {}).find((each) =>
      each.includes('"::1"'),
    );
  const silent = await ofSecond();
  await first.clock.advance(SILENCE_MS);
  t.notOk([silent, undefined].includes(await ofSecond()), 'a silent server is removed, sees that, and registers again');
  await second.clock.advance(HEARTBEAT_MS);
  t.equal(await endpointsOf(client), '127.0.0.1 ::1');

  const killed = { 'instance.naru.dev/killed': JSON.stringify({ address: '127.0.0.9', rank: 1, details: null }) };
  await client.patch(leases, 'kube-dns', 'merge', { metadata: { annotations: killed } }, { namespace });
  await createSlice('kube-dns-127-0-0-9');
  for (let ms = 0; ms < SILENCE_MS; ms += HEARTBEAT_MS)
    for (const { clock } of [first, second]) await clock.advance(HEARTBEAT_MS);
  t.equal(await endpointsOf(client), '127.0.0.1 ::1', 'the slice of a killed server is deleted');

  await second.stop();
  t.equal(await endpointsOf(client), '127.0.0.1', 'a server that stops is withdrawn without waiting for a timeout');
  await first.clock.advance(SILENCE_MS);
  t.equal(first.clock.pending, 0, 'a single server has no timer, and so sends no heartbeats');
  t.equal((await heartbeats()).length, 1);

  await first.stop();
  t.equal(await endpointsOf(client), '127.0.0.1', 'the last server leaves its address');
  await using moved = await startServer(api, '127.0.0.3');
  t.equal(await endpointsOf(client), '127.0.0.3', 'a server with a new address removes the old one at once');
  await client.patch(services, 'kube-dns', 'merge', { spec: { selector: { 'k8s-app': 'kube-dns' } } }, { namespace });
  await moved.clock.advance(HEARTBEAT_MS);
  t.equal(await endpointsOf(client), '', 'a Service with a selector is left to its pods');
});

await t.test('a failing or slow API makes no server remove another', async (t) => {
  await using api = new FakeApiServer();
  await using client = new RestClient(api.access);
  await using first = await startServer(api, '127.0.0.1');
  await using _silent = await startServer(api, '127.0.0.2');
  t.equal(await endpointsOf(client), '127.0.0.1 127.0.0.2');
  const patches = () => api.requests.filter(({ method }) => method === 'PATCH');
  const sendHeartbeats = async (count: number): Promise<void> => {
    const wanted = patches().length + count;
    while (patches().length < wanted) await first.clock.advance(HEARTBEAT_MS);
  };
  api.reactor = ({ method }, response) => method === 'PATCH' && response.writeHead(500).end().writableEnded;
  await sendHeartbeats(30);
  let slowHeartbeats = 15;
  api.reactor = ({ method }) => {
    if (method !== 'PATCH' || slowHeartbeats-- <= 0) return false;
    first.delay.ms += 2 * HEARTBEAT_MS;
    return false;
  };
  await sendHeartbeats(slowHeartbeats);
  const removals = () => patches().filter(({ body }) => JSON.stringify(body).includes('"resourceVersion"'));
  t.same(removals(), []);
  await first.clock.advance(SILENCE_MS);
  t.ok(removals().length > 0, 'the silent server is removed once the API is prompt');
});
