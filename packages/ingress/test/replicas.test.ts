// Several proxies against one API server in memory.
import { Agent, get } from 'node:http';
import { customResourceDefinitions, endpointSlices, ingresses, services, type Resource } from '@naru/api';
import { RestClient } from '@naru/client';
import { isPortInUse } from '@naru/component';
import { eventually, FakeApiServer, testEnvironment } from '@naru/testkit';
import t from 'tap';
import { gateways } from '../src/plan/gateway/objects.ts';
import { start, type IngressOptions } from '../src/server.ts';
import { apiVersion, definitionOf, gatewayResources } from './gateway-fixtures.ts';

await using api = new FakeApiServer();
await using client = new RestClient({ server: await api.start() });
const namespace = 'default';
const patient = { deadlineMs: 60_000 };

async function startProxy(host: string, options: Partial<IngressOptions> = {}) {
  const addresses = { http: { host, port: 0 }, https: undefined, publishAddress: host, podNetworkAddress: host };
  const rest = { api: { server: api.url }, ingressClass: 'naru', timeoutMs: 60_000, accessLog: false };
  return await start({ ...addresses, ...rest, healthz: undefined, ...options }, testEnvironment());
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
  await using first = await startProxy('127.0.0.3');
  await eventually(async () => (await endpointsOf('naru-ingress')).length === 1, patient);
  await using _second = await startProxy('127.0.0.2');
  await create(ingresses, 'web', { ingressClassName: 'naru' });
  await create(gateways, 'pinned', { gatewayClassName: 'naru', listeners, addresses: [{ value: '127.0.0.2' }] });
  const hostsAre = async (...expected: readonly string[]): Promise<void> => {
    await eventually(async () => {
      const { status } = await client.get(ingresses, 'web', { namespace });
      const lists = [status?.loadBalancer?.ingress?.map(({ ip }) => ip) ?? []];
      for (const service of ['naru-ingress', 'own-naru'])
        lists.push((await endpointsOf(service)).map((each) => each.split(':')[0]));
      if (lists.some((each) => each.join() !== expected.join())) throw new Error(JSON.stringify(lists));
      return true;
    }, patient);
  };
  await hostsAre('127.0.0.2', '127.0.0.3');
  for (const endpoint of await endpointsOf('own-naru')) t.equal(await statusOf(`http://${endpoint}/`), 404);
  const pinned = await eventually(async () => {
    const { status } = await client.get(gateways, 'pinned', { namespace });
    return status?.addresses?.length === 1 && status;
  }, patient);
  t.match(pinned, { addresses: [{ value: '127.0.0.2' }] }, 'a Gateway may request the address of any proxy');

  const writes = (from: number) => api.requests.slice(from).filter(({ method }) => method !== 'GET');
  // Three heartbeats of each proxy take longer than any repair is delayed.
  await eventually(async () => {
    const from = api.requests.length;
    await eventually(() => writes(from).length >= 6, patient);
    return writes(from).every(({ path }) => path.includes('/leases/'));
  }, patient);
  t.same(
    (await client.list(services, { namespace })).items.map(({ metadata }) => metadata.name),
    ['own-naru'],
  );

  await first[Symbol.asyncDispose]();
  await hostsAre('127.0.0.2');
  await client.delete(ingresses, 'web', { namespace });
});

await t.test('a successor takes over the ports and the slices, and no request fails', async (t) => {
  const host = '127.0.0.4';
  const finder = await startProxy(host, { publishAddress: undefined, podNetworkAddress: undefined });
  await finder[Symbol.asyncDispose]();
  const shared = { http: { host, port: finder.httpPort }, reusePort: true };
  await using old = await startProxy(host, shared);
  t.ok(await isPortInUse(shared.http), 'a shared port does not pass for a free one');
  const gatewayEndpoint = async (): Promise<string> => (await endpointsOf('own-naru')).join();
  const before = await eventually(
    async () => /^127\.0\.0\.4:\d+$/u.exec(await gatewayEndpoint())?.[0] ?? false,
    patient,
  );
  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  const outcomes = new Set<unknown>();
  const state = { isDone: false };
  const traffic = (async () => {
    while (!state.isDone) {
      outcomes.add(await statusOf(`http://${host}:${finder.httpPort}/`, agent));
      outcomes.add(await statusOf(`http://${await gatewayEndpoint()}/`, agent));
    }
  })();
  await using _successor = await startProxy(host, shared);
  await eventually(async () => (await gatewayEndpoint()) !== before, patient);
  await old[Symbol.asyncDispose]();
  state.isDone = true;
  await traffic;
  t.same([...outcomes], [404]);
  t.same(await endpointsOf('naru-ingress'), [`${host}:${finder.httpPort}`]);
});
