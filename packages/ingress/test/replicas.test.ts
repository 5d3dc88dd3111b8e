// Several proxies against one API server in memory.
import { Agent, get } from 'node:http';
import { customResourceDefinitions, endpointSlices, ingresses, services, type Resource } from '@naru/api';
import { RestClient } from '@naru/client';
import { isPortInUse, systemClock, type Clock } from '@naru/component';
import {
  eventually,
  FakeApiServer,
  FastForwardClock,
  freePort,
  settle,
  testEnvironment,
  VirtualClock,
} from '@naru/testkit';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { gateways } from '../src/plan/gateway/objects.ts';
import { start, type IngressOptions } from '../src/server.ts';
import { apiVersion, definitionOf, gatewayResources } from './gateway-fixtures.ts';

await using api = new FakeApiServer();
await using client = new RestClient(api.access);
const namespace = 'default';

async function startProxy(host: string, clock: Clock, options: Partial<IngressOptions> = {}) {
  const addresses = { http: { host, port: 0 }, https: undefined, publishAddress: host, podNetworkAddress: host };
  const rest = { api: api.access, ingressClass: 'naru', timeoutMs: 60_000, accessLog: false };
  return await start({ ...addresses, ...rest, healthz: undefined, ...options }, testEnvironment({ clock }));
}

async function create(resource: Resource, name: string, spec: object): Promise<void> {
  const object = { apiVersion, kind: resource.kind, metadata: { name, namespace }, spec };
  await client.create(resource, object);
}

/** The endpoints of a Service, as HOST:PORT. */
async function endpointsOf(service: string): Promise<string[]> {
  const { items } = await client.list(endpointSlices);
  return items
    .filter(({ metadata }) => metadata.labels?.['kubernetes.io/service-name'] === service)
    .map(({ endpoints, ports }) => `${endpoints?.[0]?.addresses[0]}:${ports?.[0]?.port}`)
    .toSorted();
}

async function statusOf(url: string, agent: Agent | false = false): Promise<number | string | undefined> {
  return await new Promise((resolve) => {
    get(url, { agent }, (response) => response.resume().on('end', () => resolve(response.statusCode))).on(
      'error',
      ({ message }) => resolve(message),
    );
  });
}

for (const resource of gatewayResources) await client.create(customResourceDefinitions, definitionOf(resource));
const listeners = [{ name: 'http', port: 80, protocol: 'HTTP' }];
await create(gateways, 'own', { gatewayClassName: 'naru', listeners });

await t.test('Services and statuses list every proxy, and follow when the leader stops', async (t) => {
  const clock = new VirtualClock();
  const startOnClock = async (host: string): Promise<AsyncDisposable> => {
    const proxy = await startProxy(host, clock);
    await settle();
    // A proxy that leaves others behind waits on the clock until it is withdrawn.
    return {
      async [Symbol.asyncDispose]() {
        await Promise.all([proxy[Symbol.asyncDispose](), clock.advance(5000)]);
      },
    };
  };
  await using first = await startOnClock('127.0.0.3');
  t.equal((await endpointsOf('naru-ingress')).length, 1);
  await using _second = await startOnClock('127.0.0.2');
  await create(ingresses, 'web', { ingressClassName: 'naru' });
  await create(gateways, 'pinned', { gatewayClassName: 'naru', listeners, addresses: [{ value: '127.0.0.2' }] });
  const hostsAre = async (...expected: readonly string[]): Promise<void> => {
    await clock.advance(5000);
    const { status } = await client.get(ingresses, 'web', { namespace });
    t.same(
      status?.loadBalancer?.ingress?.map(({ ip }) => ip),
      expected,
    );
    for (const service of ['naru-ingress', 'own-naru'])
      t.same(
        (await endpointsOf(service)).map((each) => each.split(':')[0]),
        expected,
        service,
      );
  };
  await hostsAre('127.0.0.2', '127.0.0.3');
  const { status } = await client.get(gateways, 'pinned', { namespace });
  t.same(status?.addresses, [], 'the address of no proxy can be requested');

  const from = api.requests.length;
  await clock.advance(10_000);
  const writes = api.requests.slice(from).filter(({ method }) => method !== 'GET');
  t.same([...new Set(writes.map(({ path }) => path.split('/').at(-2)))], ['leases'], 'only heartbeats are written');
  t.same(
    (await client.list(services, { namespace })).items.map(({ metadata }) => metadata.name),
    ['own-naru'],
  );

  await first[Symbol.asyncDispose]();
  await hostsAre('127.0.0.2');
  await client.delete(ingresses, 'web', { namespace });
});

await t.test('a successor takes over the ports and the slices, and no request fails', slow, async (t) => {
  const host = '127.0.0.4';
  const port = await freePort();
  const shared = { http: { host, port }, reusePort: true };
  await using old = await startProxy(host, systemClock, shared);
  t.ok(await isPortInUse(shared.http), 'a shared port does not pass for a free one');
  const gatewayEndpoint = async (): Promise<string> => (await endpointsOf('own-naru')).join();
  const before = await eventually(async () => /^127\.0\.0\.4:\d+$/u.exec(await gatewayEndpoint())?.[0] ?? false);
  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  const outcomes = new Set<unknown>();
  const state = { isDone: false };
  const traffic = (async () => {
    while (!state.isDone) {
      outcomes.add(await statusOf(`http://${host}:${port}/`, agent));
      outcomes.add(await statusOf(`http://${await gatewayEndpoint()}/`, agent));
    }
  })();
  await using _successor = await startProxy(host, new FastForwardClock(), shared);
  await eventually(async () => (await gatewayEndpoint()) !== before);
  await old[Symbol.asyncDispose]();
  state.isDone = true;
  await traffic;
  t.same([...outcomes], [404]);
  t.same(await endpointsOf('naru-ingress'), [`${host}:${port}`]);

  await using _replica = await startProxy('127.0.0.5', new FastForwardClock());
  await eventually(async () => (await endpointsOf('own-naru')).length === 2);
  for (const endpoint of await endpointsOf('own-naru'))
    t.equal(await statusOf(`http://${endpoint}/`), 404, 'each replica publishes a port that answers');
});
