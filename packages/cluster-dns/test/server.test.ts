// The server as clients see it: Node's c-ares resolver, and malformed messages.
import assert from 'node:assert/strict';
import { promises as dns } from 'node:dns';
import { connect } from 'node:net';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import fc from 'fast-check';
import t, { type Test } from '@naru/testkit/tap';
import { propertyRuns, slow } from '@naru/testkit/scale';
import { endpointSlices, services } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { silentLogger, systemClock, type Clock } from '@naru/component';
import { startCluster } from '@naru/naru';
import { eventually, FastForwardClock, freePort, testEnvironment } from '@naru/testkit';
import { Registry } from 'prom-client';
import { DnsServer } from '../src/dns-server.ts';
import { Forwarder } from '../src/forwarder.ts';
import { readFrames, writeFrame } from '../src/frames.ts';
import { readAnswer } from '../src/message/answer.ts';
import { writeQuery } from '../src/message/query.ts';
import { parseName, rcodes, recordTypes } from '../src/message/resource-record.ts';
import { DnsMetrics } from '../src/metrics.ts';
import type { ClusterView } from '../src/plan/cluster-names.ts';
import { Resolver } from '../src/resolver.ts';
import { start, type DnsOptions } from '../src/server.ts';
import { newService, newSlice, newView } from './fixtures.ts';

interface Options {
  readonly view?: ClusterView;
  readonly hasSynced?: boolean;
  readonly domain?: string;
  readonly forward?: readonly number[];
  /** Ports by domain. */
  readonly stubs?: Readonly<Record<string, number>>;
}

const newResolver = ({
  view = newView([]),
  hasSynced = true,
  domain = 'cluster.local',
  forward = [],
  stubs = {},
}: Options) =>
  new Resolver({
    view: { ...view, hasSynced, changes: 0 },
    zone: { domain: parseName(domain), ttl: 5 },
    forwarder: forward.length === 0 ? undefined : new Forwarder(forward.map((port) => ({ host: '127.0.0.1', port }))),
    stubDomains: new Map(
      Object.entries(stubs).map(([name, port]) => [name, new Forwarder([{ host: '127.0.0.1', port }])]),
    ),
    metrics: new DnsMetrics(new Registry()),
    clock: systemClock,
    logger: silentLogger(),
  });

function clientOf(port: number): dns.Resolver {
  const client = new dns.Resolver({ timeout: 60_000, tries: 1 });
  client.setServers([`127.0.0.1:${port}`]);
  return client;
}

async function serve(t: Test, options: Options): Promise<{ readonly port: number; readonly client: dns.Resolver }> {
  const resolver = newResolver(options);
  const server = new DnsServer({ resolve: resolver.resolve.bind(resolver), logger: silentLogger() });
  t.teardown(async () => await server[Symbol.asyncDispose]());
  const port = await server.listen({ host: '127.0.0.1', port: 0 });
  return { port, client: clientOf(port) };
}

const many = Array.from({ length: 300 }, (_, i) => `10.244.${Math.floor(i / 200)}.${(i % 200) + 1}`);
const view = newView(
  [
    newService('web', { clusterIP: '10.96.0.7', ports: [{ name: 'http', port: 80 }] }),
    newService('many', { clusterIP: 'None' }),
    newService('shop', { type: 'ExternalName', externalName: 'shop.other.test' }),
    newService('near', { type: 'ExternalName', externalName: 'web.default.svc.cluster.local' }),
    newService('loop', { type: 'ExternalName', externalName: 'loop.default.svc.cluster.local' }),
  ],
  [
    newSlice(
      'many',
      many.map((address) => ({ addresses: [address] })),
    ),
  ],
);

await t.test('c-ares understands all kinds of records', async (t) => {
  const { client } = await serve(t, { view });
  t.same(await client.resolve4('web.default.svc.cluster.local', { ttl: true }), [{ address: '10.96.0.7', ttl: 5 }]);
  t.match(await client.resolveSrv('_http._tcp.web.default.svc.cluster.local'), [
    { priority: 0, weight: 100, port: 80, name: 'web.default.svc.cluster.local' },
  ]);
  t.same(await client.reverse('10.96.0.7'), ['web.default.svc.cluster.local']);
  t.same(await client.resolveTxt('dns-version.cluster.local'), [['1.1.0']]);
  t.same(await client.resolveCname('shop.default.svc.cluster.local'), ['shop.other.test']);
  t.same(await client.resolve4('near.default.svc.cluster.local'), ['10.96.0.7'], 'through an alias in the cluster');
  t.equal((await client.resolveSoa('cluster.local')).nsname, 'ns.dns.cluster.local');
  await t.rejects(client.resolve6('web.default.svc.cluster.local'), { code: 'ENODATA' });
  await t.rejects(client.resolve4('none.default.svc.cluster.local'), { code: 'ENOTFOUND' });
  await t.rejects(client.resolve4('loop.default.svc.cluster.local'), { code: 'ESERVFAIL' });
  await t.rejects(client.resolve4('example.com'), { code: 'EREFUSED' });
});

await t.test('an answer that is too large for UDP is served over TCP', async (t) => {
  const { client } = await serve(t, { view });
  const first = await client.resolve4('many.default.svc.cluster.local');
  t.same(first.toSorted(), many.toSorted());
  const second = await client.resolve4('many.default.svc.cluster.local');
  t.not(second[0], first[0], 'each answer begins with another address');
});

await t.test('cluster names get SERVFAIL until the informers have synced', async (t) => {
  const { client } = await serve(t, { view, hasSynced: false });
  await t.rejects(client.resolve4('web.default.svc.cluster.local'), { code: 'ESERVFAIL' });
});

await t.test('external names are forwarded, to the next resolver if one is unreachable', async (t) => {
  const other = newView([newService('shop', { clusterIP: '192.0.2.7', ports: [{ name: 'http', port: 80 }] })]);
  const { port } = await serve(t, { view: other, domain: 'other.example' });
  const aliases = newView([
    newService('far', { type: 'ExternalName', externalName: 'shop.default.svc.other.example' }),
  ]);
  const closed = await freePort();
  const { client } = await serve(t, { view: aliases, forward: [closed, port] });
  t.same(await client.resolve4('shop.default.svc.other.example'), ['192.0.2.7']);
  t.same(
    await client.resolve4('far.default.svc.cluster.local'),
    ['192.0.2.7'],
    'the target of an ExternalName Service',
  );
  await t.rejects(client.resolve4('none.default.svc.other.example'), { code: 'ENOTFOUND' });
  await t.rejects(client.resolve4('none.default.svc.cluster.local'), { code: 'ENOTFOUND' });
  const { client: alone } = await serve(t, { forward: [closed] });
  await t.rejects(alone.resolve4('example.com'), { code: 'ESERVFAIL' });
});

await t.test('a name is forwarded to the resolvers of the longest matching stub domain', async (t) => {
  const serverOf = async (domain: string, clusterIP: string): Promise<number> =>
    (await serve(t, { domain, view: newView([newService('a', { clusterIP })]) })).port;
  const stubs = {
    'corp.example': await serverOf('corp.example', '192.0.2.1'),
    'lab.corp.example': await serverOf('lab.corp.example', '192.0.2.2'),
  };
  const aliases = newView([newService('far', { type: 'ExternalName', externalName: 'a.default.svc.corp.example' })]);
  const { client } = await serve(t, { view: aliases, stubs, forward: [await serverOf('xcorp.example', '192.0.2.3')] });
  t.same(await client.resolve4('a.default.svc.CORP.example'), ['192.0.2.1']);
  t.same(await client.resolve4('a.default.svc.lab.corp.example'), ['192.0.2.2']);
  t.same(await client.resolve4('a.default.svc.xcorp.example'), ['192.0.2.3']);
  t.same(await client.resolve4('far.default.svc.cluster.local'), ['192.0.2.1']);
});

await t.test('many queries in one connection are all answered', slow, async (t) => {
  const { port } = await serve(t, { view });
  const socket = connect(port, '127.0.0.1');
  t.teardown(() => socket.destroy());
  await once(socket, 'connect');
  const ids: number[] = [];
  const counts = new Set<number>();
  const done = Promise.withResolvers<void>();
  readFrames(socket, (answer) => {
    counts.add(readAnswer(answer).answers.length);
    ids.push(answer.readUInt16BE(0));
    if (ids.length === 500) done.resolve();
  });
  const query = writeQuery({ name: parseName('many.default.svc.cluster.local'), type: recordTypes.A });
  for (let id = 0; id < 500; id++) {
    query.writeUInt16BE(id, 0);
    writeFrame(socket, query);
  }
  await done.promise;
  t.same([...counts], [many.length]);
  t.same(
    ids,
    Array.from({ length: 500 }, (_, id) => id),
  );
});

await t.test('any query gets a well-formed answer within the size limit, or none', (t) => {
  const resolver = newResolver({ view });
  const valid = writeQuery({ name: parseName('many.default.svc.cluster.local'), type: recordTypes.A });
  const damaged = fc.array(fc.tuple(fc.nat(valid.length - 1), fc.nat(255)), { maxLength: 4 }).map((changes) => {
    const message = Buffer.from(valid);
    for (const [at, value] of changes) message[at] = value;
    return message;
  });
  const random = fc.uint8Array({ maxLength: 64 }).map((bytes) => Buffer.from(bytes));
  fc.assert(
    fc.property(fc.oneof(damaged, random), (message) => {
      resolver.resolve(message, 'udp', (answer) => {
        if (answer.length > 1232 || answer.readUInt16BE(0) !== message.readUInt16BE(0)) throw new Error('a bad answer');
        readAnswer(answer);
      });
    }),
    propertyRuns(2000),
  );
  let rcode = -1;
  resolver.resolve(valid.subarray(0, 20), 'udp', (answer) => (rcode = readAnswer(answer).rcode));
  t.equal(rcode, rcodes.formErr);
  t.end();
});

await t.test('a repeated query gets its own id, and addresses still rotate', (t) => {
  const resolver = newResolver({ view });
  const ask = (service: string, id: number): string => {
    const withEdns = writeQuery({ name: parseName(`${service}.default.svc.cluster.local`), type: recordTypes.A });
    // Without its OPT record, so that the answer is short.
    const query = withEdns.fill(0, 10, 12).subarray(0, -11);
    query.writeUInt16BE(id);
    let hex = '';
    resolver.resolve(query, 'udp', (answer) => (hex = answer.toString('hex')));
    return hex;
  };
  const first = ask('web', 1);
  t.equal(ask('web', 2), `0002${first.slice(4)}`);
  t.not(ask('many', 1), ask('many', 1));
  t.end();
});

// The last test stops this cluster.
await using cluster = await startCluster({ nodes: 0, controllers: [] });
const api = await loadKubeconfig(cluster.kubeconfigPath);
await using client = new RestClient(api);

async function startServer(options: Partial<DnsOptions> = {}, clock: Clock = systemClock) {
  const defaults = {
    zone: { domain: ['cluster', 'local'], ttl: 5 },
    addresses: [{ host: '127.0.0.1', port: 0 }],
    forward: [],
    service: { clusterIP: '127.1.0.10', address: '127.0.0.1' },
    healthz: undefined,
  };
  return await start({ ...defaults, api, ...options }, testEnvironment({ clock }));
}

await t.test(
  'a successor takes over the port and the slice, and every query is answered without a retry',
  slow,
  async (t) => {
    const port = await freePort();
    const shared = { addresses: [{ host: '127.0.0.1', port }], reusePort: true };
    await using old = await startServer(shared);
    const slice = async () => await client.get(endpointSlices, 'kube-dns-127-0-0-1', { namespace: 'kube-system' });
    const { metadata } = await eventually(slice);
    const answers = new Set<string>();
    const ask = async (): Promise<void> => {
      // The kernel drops what arrives between a socket's last read and its close. The event loop reads between a timer and that close.
      await delay(0);
      // A new client has a new source port, which the kernel may assign to either server.
      const resolver = clientOf(port);
      answers.add(String(await resolver.resolve4('kubernetes.default.svc.cluster.local').catch(String)));
    };
    const askDuring = async <T>(work: PromiseLike<T>): Promise<T> => {
      const state = { isDone: false };
      const done = Promise.resolve(work).finally(() => (state.isDone = true));
      while (!state.isDone) await ask();
      return await done;
    };
    await using _successor = await askDuring(startServer(shared));
    await askDuring(eventually(async () => (await slice()).metadata.resourceVersion !== metadata.resourceVersion));
    await askDuring(old[Symbol.asyncDispose]());
    await ask();
    t.same([...answers], [(await client.get(services, 'kubernetes', { namespace: 'default' })).spec?.clusterIP]);
    t.equal((await slice()).metadata.uid, metadata.uid);
  },
);

await t.test(
  'the server follows the cluster, publishes its Service, and keeps answering without an API server',
  async (t) => {
    const options = { namespace: 'default' };
    const createService = async (name: string, clusterIP: string): Promise<unknown> =>
      await cluster.apply({
        apiVersion: 'v1',
        kind: 'Service',
        metadata: { name },
        spec: { clusterIP, ports: [{ port: 80 }] },
      });
    await createService('web', '127.1.0.7');
    await using running = await startServer();
    const resolver = clientOf(running.ports[0] ?? 0);
    const resolve = async (name: string): Promise<string[]> => await resolver.resolve4(`${name}.svc.cluster.local`);
    await eventually(async () => assert.deepEqual(await resolve('web.default'), ['127.1.0.7']));
    await eventually(async () => assert.deepEqual(await resolve('kube-dns.kube-system'), ['127.1.0.10']));
    await eventually(async () => {
      const { ports } = await client.get(endpointSlices, 'kube-dns-127-0-0-1', { namespace: 'kube-system' });
      assert.equal(ports?.[0]?.port, running.ports[0]);
    });
    await using _ipv6 = await startServer(
      { service: { clusterIP: '127.1.0.10', address: '::1' } },
      new FastForwardClock(),
    );
    await eventually(async () =>
      (await client.list(endpointSlices, { namespace: 'kube-system' })).items.some(
        ({ addressType }) => addressType === 'IPv6',
      ),
    );
    await t.rejects(resolve('late.default'), { code: 'ENOTFOUND' });
    await createService('late', '127.1.0.8');
    await eventually(async () => assert.deepEqual(await resolve('late.default'), ['127.1.0.8']));
    t.same(await resolve('web.default'), ['127.1.0.7']);
    await client.delete(services, 'web', options);
    await eventually(async () => (await resolve('web.default').catch(() => [])).length === 0);
    await cluster.stop();
    t.same(await resolve('late.default'), ['127.1.0.8']);
  },
);
