// An invalid or conflicting Service harms only itself: the userspace mode with real sockets, on loopback addresses.
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { endpointSlices, events, services, type Service } from '@naru/api';
import { RestClient } from '@naru/client';
import { FakeApiServer, freePort, freePorts, settle, testEnvironment } from '@naru/testkit';
import fc from 'fast-check';
import t, { type Test } from '@naru/testkit/tap';
import { propertyRuns, slow } from '@naru/testkit/scale';
import { start, type ProxyOptions } from '../src/server.ts';
import { newService, newSlice } from './fixtures.ts';
import { oddService, type OddService } from './odd-services.ts';

const prefix = `127.242.${process.pid % 250}.`;
const nodeIP = `${prefix}99`;
const clusterIP = `${prefix}100`;
const otherIP = `${prefix}101`;
const PORT = await freePort();
const oddPorts = await freePorts(7);

/** A server that sends its name and closes. */
async function serve(test: Test, name: string, host = nodeIP): Promise<number> {
  const server = createServer((socket) => socket.on('error', () => undefined).end(name));
  await once(server.listen({ port: 0, host, reusePort: true }), 'listening');
  test.teardown(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** The name of the server that answers, or the error code. */
async function ask(host: string, port = PORT): Promise<string> {
  const socket = connect({ host, port });
  const answer = await new Promise<string>((resolve) => {
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? ''));
    socket.on('data', (data) => resolve(String(data))).on('end', () => resolve(''));
  });
  socket.destroy();
  return answer;
}

async function assertAnswers(host: string, name: string, port = PORT): Promise<void> {
  await settle();
  assert.equal(await ask(host, port), name);
}

async function startCluster(test: Test, options: Partial<ProxyOptions> = {}) {
  const stack = new AsyncDisposableStack();
  test.teardown(async () => await stack.disposeAsync());
  const api = stack.use(new FakeApiServer()).access;
  const client = stack.use(new RestClient(api));
  const defaults = { api, nodeName: 'node-1', nodeIP, healthz: undefined };
  stack.use(await start({ ...defaults, ...options }, testEnvironment()));
  const create = async ({ service, slices }: OddService): Promise<void> => {
    const { namespace = '' } = service.metadata;
    for (const slice of slices) await client.create(endpointSlices, slice, { namespace });
    await client.create(services, service, { namespace });
  };
  return {
    client,
    create,
    async add(
      name: string,
      spec: NonNullable<Service['spec']>,
      target: number,
      more: { address?: string; balancerIP?: string } = {},
    ) {
      const { address = nodeIP, balancerIP } = more;
      const ingress = balancerIP === undefined ? [] : [{ ip: balancerIP }];
      await create({
        service: { ...newService({ ports: [{ port: PORT }], ...spec }, name), status: { loadBalancer: { ingress } } },
        slices: [newSlice([{ address }], { service: name, ports: [{ port: target }] })],
      });
    },
    /** The message of a Warning event, which must exist. */
    async warning(name: string, reason: string): Promise<string> {
      await settle();
      const { items } = await client.list(events, { namespace: 'default' });
      const event = items.find((each) => each.involvedObject.name === name && each.reason === reason);
      assert(event?.type === 'Warning', `no ${reason} event`);
      return event.message ?? '';
    },
  };
}

await t.test('ports above 65535 are reported and skipped', async (t) => {
  const cluster = await startCluster(t);
  const port = await serve(t, 'a');
  const local = { type: 'LoadBalancer', externalTrafficPolicy: 'Local' };
  await cluster.add('health', { ...local, clusterIP, healthCheckNodePort: 320_000 }, port);
  await cluster.add('slice', { clusterIP: otherIP }, 80_800);
  t.equal(
    await cluster.warning('health', 'InvalidValueIgnored'),
    'ignoring invalid values: spec.healthCheckNodePort 320000 must be between 1 and 65535',
  );
  t.equal(
    await cluster.warning('slice', 'InvalidValueIgnored'),
    'ignoring invalid values: EndpointSlice slice-1: port 80800 must be between 1 and 65535',
  );
  t.equal(await ask(otherIP), 'ECONNREFUSED');
  await assertAnswers(clusterIP, 'a');
});

await t.test('a cluster IP stays with its Service while others claim it, and after they are deleted', async (t) => {
  const cluster = await startCluster(t);
  const [a, b] = [await serve(t, 'a'), await serve(t, 'b')];
  await cluster.add('a', { clusterIP }, a);
  await assertAnswers(clusterIP, 'a');
  await cluster.add('b', { clusterIP: otherIP, externalIPs: [clusterIP] }, b);
  await cluster.add('c', { clusterIP: `${prefix}102`, type: 'LoadBalancer' }, b, { balancerIP: clusterIP });
  for (const name of ['b', 'c'])
    t.match(await cluster.warning(name, 'AddressConflict'), /is the cluster IP of another Service$/u);
  t.equal(await ask(clusterIP), 'a');
  for (const name of ['c', 'b']) await cluster.client.delete(services, name, { namespace: 'default' });
  await assertAnswers(otherIP, 'ECONNREFUSED');
  t.equal(await ask(clusterIP), 'a');
});

await t.test('a contested external IP passes to the next Service when its owner is deleted', async (t) => {
  const cluster = await startCluster(t);
  const external = `${prefix}110`;
  await cluster.add('a', { clusterIP, externalIPs: [external] }, await serve(t, 'a'));
  await cluster.add('b', { clusterIP: otherIP, externalIPs: [external] }, await serve(t, 'b'));
  await cluster.warning('b', 'AddressConflict');
  await assertAnswers(external, 'a');
  await cluster.client.delete(services, 'a', { namespace: 'default' });
  await assertAnswers(external, 'b');
});

await t.test('no Service takes a port of the control plane on the host’s addresses', async (t) => {
  // Like the API servers, it listens with SO_REUSEPORT.
  const port = await serve(t, 'api', '127.0.0.1');
  const cluster = await startCluster(t, { reservedPorts: [port] });
  const spec = { ports: [{ port }], type: 'LoadBalancer' };
  const target = await serve(t, 'pod');
  await cluster.add('external', { ...spec, clusterIP, externalIPs: ['127.0.0.1'] }, target, {
    balancerIP: `${prefix}111`,
  });
  await cluster.add('balancer', { ...spec, clusterIP: otherIP }, target, { balancerIP: '127.0.0.1' });
  for (const name of ['external', 'balancer'])
    t.match(await cluster.warning(name, 'AddressConflict'), /is reserved for the cluster's components$/u);
  for (const own of [clusterIP, otherIP, `${prefix}111`]) await assertAnswers(own, 'pod', port);
  t.same(
    new Set(await Promise.all(Array.from({ length: 30 }, async () => await ask('127.0.0.1', port)))),
    new Set(['api']),
  );
});

await t.test('Services that are each other’s endpoints fail without using up sockets', async (t) => {
  const cluster = await startCluster(t);
  await cluster.add('a', { clusterIP }, PORT, { address: otherIP });
  await cluster.add('b', { clusterIP: otherIP }, PORT, { address: clusterIP });
  await cluster.add('c', { clusterIP: `${prefix}102` }, await serve(t, 'c'));
  await cluster.add('d', { clusterIP: `${prefix}103` }, PORT, { address: `${prefix}102` });
  await assertAnswers(`${prefix}103`, 'c');
  const sockets = (): number => process.getActiveResourcesInfo().filter((each) => each === 'TCPSocketWrap').length;
  const before = sockets();
  t.equal(await ask(clusterIP), 'ECONNRESET');
  t.ok(sockets() < before + 10);
});

/** Moves the well-formed addresses and ports of a generated Service to this test's own. */
function onLoopback(odd: OddService): OddService {
  const text = JSON.stringify(odd)
    .replaceAll(/10\.96\.7\.|192\.0\.2\.|10\.244\.0\.|169\.254\.0\.|127\.0\.0\./gu, prefix)
    .replaceAll('"::1"', '"fd00:96::9"');
  const moved = JSON.parse(text) as OddService;
  for (const port of moved.service.spec?.ports ?? [])
    if (port.port > 0 && port.port <= 65_535) port.port = oddPorts[port.port % oddPorts.length] ?? 0;
  return moved;
}

await t.test('whatever Services and EndpointSlices are stored, a neighbour is served', slow, async (t) => {
  const cluster = await startCluster(t);
  const backend = { address: nodeIP, port: await serve(t, 'odd') };
  const healthy = await serve(t, 'healthy');
  await using udp = createSocket('udp4');
  const seen = new Set<string>();
  let runs = 0;
  const property = fc.asyncProperty(
    fc.array(oddService({ backend }), { minLength: 4, maxLength: 4 }),
    async (generated) => {
      const all = [
        ...new Map(generated.map(onLoopback).map((each) => [each.service.metadata.namespace, each])).values(),
      ];
      for (const each of all) await cluster.create(each);
      const neighbourIP = `${prefix}${120 + (++runs % 100)}`;
      await cluster.add(`neighbour-${runs}`, { clusterIP: neighbourIP }, healthy);
      await assertAnswers(neighbourIP, 'healthy');
      for (const { service } of all)
        for (const host of [1, 2, 3, 4].map((i) => `${prefix}${i}`))
          for (const { port } of (service.spec?.ports ?? []).filter((each) => each.port > 0 && each.port <= 65_535)) {
            seen.add(await ask(host, port));
            udp.send('?', port, host);
          }
      await assertAnswers(neighbourIP, 'healthy');
      for (const { service, slices } of all) {
        const { name = '', namespace = '' } = service.metadata;
        await cluster.client.delete(services, name, { namespace });
        for (const { metadata } of slices)
          await cluster.client.delete(endpointSlices, metadata.name ?? '', { namespace });
      }
    },
  );
  await fc.assert(property, { ...propertyRuns(30, 10), endOnFailure: true });
  t.ok(seen.has('odd'), 'some of the generated Services carried traffic');
  const { items } = await cluster.client.list(events);
  t.same(
    items.filter(({ reason }) => reason === 'FailedToSyncRules'),
    [],
    'no Service needed the error boundary',
  );
});

await t.test('the metrics port serves /proxyMode, and Services work even if it cannot be bound', async (t) => {
  const port = await freePort();
  await startCluster(t, { metrics: { host: nodeIP, port } });
  const socket = connect({ host: nodeIP, port });
  socket.write('GET /proxyMode HTTP/1.0\r\n\r\n');
  t.match(await text(socket), /^HTTP\/1\.1 200 .*\r\nuserspace$/su);
  await using taken = createServer().listen({ host: otherIP, port });
  await once(taken, 'listening');
  const cluster = await startCluster(t, { metrics: { host: otherIP, port } });
  await cluster.add('web', { clusterIP, clusterIPs: [clusterIP] }, await serve(t, 'web'));
  await assertAnswers(clusterIP, 'web');
});
