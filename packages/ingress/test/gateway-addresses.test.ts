// Gateways with addresses of their own, against an API server in memory. The test plays the load balancer and kube-proxy.
import type { ServerResponse } from 'node:http';
import {
  customResourceDefinitions,
  endpoints,
  endpointSlices,
  INGRESS_PORTS_ANNOTATION,
  ingressClasses,
  ingresses,
  nodes,
  secrets,
  services,
  type Resource,
  type Service,
} from '@naru/api';
import { RestClient } from '@naru/client';
import type { Clock } from '@naru/component';
import {
  eventually,
  FakeApiServer,
  FastForwardClock,
  selfSignedCertificate,
  settle,
  testEnvironment,
  VirtualClock,
} from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import {
  gatewayClasses,
  gateways,
  grpcRoutes,
  httpRoutes,
  type Gateway,
  type GatewayRoute,
  type RouteRule,
} from '../src/plan/gateway/objects.ts';
import { start, type RunningIngress } from '../src/server.ts';
import {
  apiVersion,
  ask,
  call,
  definitionOf,
  gatewayResources,
  prefix,
  reasons,
  ruleTo,
  startGrpcBackend,
  startHttpBackend,
} from './gateway-fixtures.ts';

const api = new FakeApiServer();
const client = new RestClient(api.access);
const backends = {
  a: await startHttpBackend('a'),
  b: await startHttpBackend('b'),
  grpc: await startGrpcBackend('grpc'),
};
const http = { name: 'http', port: 80, protocol: 'HTTP' };

async function startProxy(clock: Clock = new FastForwardClock()): Promise<RunningIngress> {
  const loopback = { host: '127.0.0.1', port: 0 };
  const addresses = { http: loopback, https: loopback, publishAddress: '127.0.0.1', podNetworkAddress: '127.0.0.1' };
  const options = { api: api.access, ingressClass: 'naru', timeoutMs: 60_000, accessLog: false };
  return await start({ ...addresses, ...options, healthz: undefined }, testEnvironment({ clock }));
}

for (const resource of gatewayResources)
  if (resource !== grpcRoutes) await client.create(customResourceDefinitions, definitionOf(resource));
let proxy = await startProxy();
const sharedPort = (): string => `127.0.0.1:${proxy.httpPort}`;
t.teardown(async () => {
  await proxy[Symbol.asyncDispose]();
  await client[Symbol.asyncDispose]();
  await api[Symbol.asyncDispose]();
  for (const backend of Object.values(backends)) backend[Symbol.dispose]();
});

let created = 0;
async function create(resource: Resource, namespace: string, name: string, fields: object): Promise<void> {
  const labels = resource === endpointSlices ? { 'kubernetes.io/service-name': name } : {};
  const metadata = { name, namespace, labels, creationTimestamp: new Date(created++ * 1000).toISOString() };
  await client.create(resource, { apiVersion, kind: resource.kind, metadata, ...fields });
}

/** Creates the Gateway `web` and the backends' Services. */
async function newGateway(namespace: string, spec: Partial<Gateway['spec']> = {}): Promise<void> {
  for (const [name, { port }] of Object.entries(backends)) {
    await create(services, namespace, name, { spec: { ports: [{ port: 80 }] } });
    const fields = { addressType: 'IPv4', ports: [{ port }], endpoints: [{ addresses: ['127.0.0.1'] }] };
    await create(endpointSlices, namespace, name, fields);
  }
  await create(gateways, namespace, 'web', { spec: { gatewayClassName: 'naru', listeners: [http], ...spec } });
}

/** Creates a route, and returns its conditions. */
async function newRoute(
  namespace: string,
  name: string,
  spec: GatewayRoute['spec'],
  resource = httpRoutes,
): Promise<Record<string, string>> {
  await create(resource, namespace, name, { spec: { parentRefs: [{ name: 'web' }], ...spec } });
  return await eventually(async () => {
    const { status } = await client.get(resource, name, { namespace });
    return status !== undefined && reasons(status.parents[0]?.conditions);
  });
}

async function serviceOf(namespace: string): Promise<Service> {
  return await eventually(async () => {
    const { items } = await client.list(services, { namespace });
    return items.find(({ metadata }) => metadata.ownerReferences !== undefined) ?? false;
  });
}

/** The endpoint to which kube-proxy would forward a port of the Gateway's Service. */
async function endpointOf(namespace: string, port = 80): Promise<string> {
  return await eventually(async () => {
    const { metadata, spec } = await serviceOf(namespace);
    const name = spec?.ports?.find((each) => each.port === port)?.name;
    const { items } = await client.list(endpointSlices, { namespace });
    const slice = items.find((each) => each.metadata.labels?.['kubernetes.io/service-name'] === metadata.name);
    const local = slice?.ports?.find((each) => each.name === name)?.port;
    return local !== undefined && `${slice?.endpoints?.[0]?.addresses[0]}:${local}`;
  });
}

/** Waits for a reason of the Programmed condition. */
async function programmed(namespace: string, expected: string, message = /(?:)/u): Promise<Gateway['status']> {
  return await eventually(async () => {
    const { status } = await client.get(gateways, 'web', { namespace });
    const found = status?.conditions?.find(({ type }) => type === 'Programmed');
    return found?.reason === expected && message.test(found.message ?? '') && status;
  });
}

async function assign(namespace: string, ip: string): Promise<void> {
  const { name = '' } = (await serviceOf(namespace)).metadata;
  await client.patch(services, name, 'merge', { status: { loadBalancer: { ingress: [{ ip }] } } }, { namespace });
}

async function changeGateway(namespace: string, spec: object): Promise<void> {
  await client.patch(gateways, 'web', 'merge', { spec }, { namespace });
}

await t.test('two Gateways with the same listener get an address each, and only their own routes', async (t) => {
  await newGateway('one');
  await newGateway('two', { listeners: [http, { ...http, name: 'high', port: 8123 }] });
  await newRoute('one', 'all', { hostnames: ['both.test', 'one.test'], rules: [ruleTo('a')] });
  await newRoute('two', 'all', {
    hostnames: ['both.test', 'two.test'],
    rules: [ruleTo('b', prefix('/'), prefix('/login'))],
  });
  t.same((await programmed('one', 'AddressNotAssigned'))?.addresses, []);
  t.equal((await serviceOf('two')).metadata.annotations?.[INGRESS_PORTS_ANNOTATION], 'TCP/80', 'the shared port');
  await assign('one', '192.0.2.1');
  await assign('two', '192.0.2.2');
  t.same((await programmed('one', 'Programmed'))?.addresses, [{ type: 'IPAddress', value: '192.0.2.1' }]);
  t.same((await programmed('two', 'Programmed'))?.addresses, [{ type: 'IPAddress', value: '192.0.2.2' }]);
  const outcomes = async (target: string): Promise<unknown> =>
    await Promise.all(
      ['both.test', 'one.test', 'two.test'].map(async (host) => (await ask(target, { host, path: '/login' })).outcome),
    );
  t.same(await outcomes(await endpointOf('one')), ['a', 'a', 404]);
  t.same(await outcomes(await endpointOf('two')), ['b', 404, 'b']);
  t.same(await outcomes(sharedPort()), ['a', 'a', 'b']);
  t.equal((await ask(await endpointOf('two', 8123), { host: 'two.test' })).seen?.headers['x-forwarded-port'], '8123');
});

await t.test(
  "an Ingress does not reach a Gateway's address, and its wildcard does not hide a route's host",
  async (t) => {
    t.ok(await client.get(ingressClasses, 'naru'));
    const paths = [{ path: '/only', pathType: 'Prefix', backend: { service: { name: 'b', port: { number: 80 } } } }];
    await create(ingresses, 'two', 'wild', { spec: { rules: [{ host: '*.test', http: { paths } }] } });
    await settle();
    t.equal((await ask(sharedPort(), { host: 'x.test', path: '/only' })).outcome, 'b');
    t.equal((await ask(await endpointOf('one'), { host: 'x.test', path: '/only' })).outcome, 404);
    t.equal((await ask(sharedPort(), { host: 'one.test' })).outcome, 'a');
    await client.delete(ingresses, 'wild', { namespace: 'two' });
  },
);

await t.test(
  'routes with wildcards, timeouts and encoded paths are served, and lose their status with the Gateway',
  slow,
  async (t) => {
    const none = { ...http, name: 'none', hostname: 'none.test', allowedRoutes: { kinds: [{ kind: 'Boat' }] } };
    await newGateway('odd', { listeners: [http, none] });
    await newRoute('odd', 'wide', { hostnames: ['*.wild.test'], rules: [ruleTo('a')] });
    await newRoute('odd', 'narrow', { hostnames: ['app.wild.test'], rules: [ruleTo('b', prefix('/one'))] });
    const timed = (path: string, timeouts: NonNullable<RouteRule['timeouts']>): RouteRule => ({
      ...ruleTo('a', prefix(path)),
      timeouts,
    });
    const rules = [
      ruleTo('a'),
      timed('/slow', { request: '50ms' }),
      timed('/try', { backendRequest: '50ms' }),
      timed('/patient', { request: '0s' }),
    ];
    t.same(await newRoute('odd', 'part', { hostnames: ['part.test'], rules }), {
      Accepted: 'True Accepted',
      ResolvedRefs: 'True ResolvedRefs',
    });
    const setting = (path: string, value: string): RouteRule => ({
      ...ruleTo('a', prefix(path)),
      filters: [{ type: 'RequestHeaderModifier', requestHeaderModifier: { set: [{ name: 'x-a', value }] } }],
    });
    const rewrite = {
      type: 'URLRewrite',
      urlRewrite: { path: { type: 'ReplacePrefixMatch', replacePrefixMatch: '/' } },
    };
    const encoded = [
      { ...ruleTo('a', prefix('/api')), filters: [rewrite] },
      ruleTo('a', prefix('/x%20y')),
      setting('/line', '1\r\nx-b: 2'),
      setting('/korean', '나루'),
    ];
    t.match(await newRoute('odd', 'enc', { hostnames: ['enc.test'], rules: encoded }), {
      PartiallyInvalid: 'True UnsupportedValue',
    });
    const target = await endpointOf('odd');
    for (const each of [target, sharedPort()]) {
      t.equal((await ask(each, { host: 'app.wild.test' })).outcome, 'a');
      const outcomes = { '/': 'a', '/slow?delay=60000': 504, '/try?delay=60000': 504, '/patient?delay=100': 'a' };
      for (const [path, outcome] of Object.entries(outcomes))
        t.equal((await ask(each, { host: 'part.test', path })).outcome, outcome, path);
      const host = 'enc.test';
      t.equal((await ask(each, { host, path: '/api/a%20b%2Cc' })).seen?.url, '/a%20b%2Cc');
      t.equal((await ask(each, { host, path: '/x%20y' })).outcome, 'a');
      t.equal((await ask(each, { host, path: '/line' })).outcome, 500);
      t.equal(
        Buffer.from(String((await ask(each, { host, path: '/korean' })).seen?.headers['x-a']), 'latin1').toString(),
        '나루',
      );
    }
    const { listeners = [] } = (await programmed('odd', 'AddressNotAssigned')) ?? {};
    t.same(
      listeners.map(({ supportedKinds }) => supportedKinds.map(({ kind }) => kind)),
      [['HTTPRoute'], []],
    );
    await client.delete(gateways, 'web', { namespace: 'odd' });
    await eventually(async () =>
      (await client.list(httpRoutes, { namespace: 'odd' })).items.every(({ status }) => status?.parents.length === 0),
    );
    await t.rejects(ask(target), { code: 'ECONNREFUSED' });
  },
);

await t.test("a user's Service keeps its name and contents", async (t) => {
  await create(services, 'taken', 'web-naru', { spec: { ports: [{ port: 5 }] } });
  const before = await client.get(services, 'web-naru', { namespace: 'taken' });
  await newGateway('taken');
  const { name = '' } = (await serviceOf('taken')).metadata;
  t.match(name, /^web-naru-\w+$/u);
  await changeGateway('taken', { gatewayClassName: 'another' });
  await eventually(async () =>
    (await client.list(services, { namespace: 'taken' })).items.every(({ metadata }) => metadata.name !== name),
  );
  t.same(await client.get(services, 'web-naru', { namespace: 'taken' }), before);
});

await t.test("the Service follows the Gateway's spec, and keeps the settings of others", async (t) => {
  const namespace = 'infra';
  await newGateway(namespace, {
    addresses: [{ value: '192.0.2.9' }],
    infrastructure: { labels: { team: 'a' }, annotations: { note: 'b' } },
  });
  t.match(await serviceOf(namespace), {
    metadata: { labels: { team: 'a', 'gateway.networking.k8s.io/gateway-name': 'web' }, annotations: { note: 'b' } },
    spec: { type: 'LoadBalancer', loadBalancerIP: '192.0.2.9' },
  });
  await programmed(namespace, 'AddressNotUsable');
  await assign(namespace, '192.0.2.9');
  await programmed(namespace, 'Programmed');
  const theirs = { metadata: { annotations: { theirs: 'c' } }, spec: { loadBalancerSourceRanges: ['10.0.0.0/8'] } };
  await client.patch(services, 'web-naru', 'merge', theirs, { namespace });
  await changeGateway(namespace, { infrastructure: null, listeners: [{ ...http, port: 81 }] });
  await endpointOf(namespace, 81);
  const service = await serviceOf(namespace);
  t.match(service, theirs);
  t.same(
    [service.metadata.labels?.['team'], service.metadata.annotations?.['note'], service.spec?.ports?.length],
    [undefined, undefined, 1],
  );
});

await t.test("a Gateway's Service has an Endpoints object, which is restored and not mirrored", async (t) => {
  const namespace = 'legacy';
  await newGateway(namespace);
  const [ip, port] = (await endpointOf(namespace)).split(':');
  for (const step of ['created', 'restored']) {
    const { metadata, subsets } = await eventually(
      async () =>
        (await client.list(endpoints, { namespace })).items.find((each) => each.subsets !== undefined) ?? false,
    );
    t.same(subsets, [{ addresses: [{ ip }], ports: [{ name: 'http-80', port: Number(port), protocol: 'TCP' }] }], step);
    t.match(metadata, {
      name: 'web-naru',
      labels: { 'endpointslice.kubernetes.io/skip-mirror': 'true' },
      ownerReferences: [{ kind: 'Service', name: 'web-naru' }],
    });
    await client.delete(endpoints, 'web-naru', { namespace });
  }
});

const servedAt = async (target: string, host: string, outcome: string | number): Promise<boolean> =>
  await eventually(async () => (await ask(target, { host })).outcome === outcome);

await t.test('an internal Gateway has a cluster IP, and is not served on the shared port', async (t) => {
  const [namespace, host] = ['internal', 'internal.test'];
  const annotate = async (type: string): Promise<unknown> => {
    const metadata = { annotations: { 'naru.dev/service-type': type } };
    return await client.patch(gateways, 'web', 'merge', { metadata }, { namespace });
  };
  await newGateway(namespace);
  await newRoute(namespace, 'all', { hostnames: [host], rules: [ruleTo('a')] });
  await servedAt(sharedPort(), host, 'a');
  await annotate('ClusterIP');
  await servedAt(sharedPort(), host, 404);
  await eventually(async () => (await serviceOf(namespace)).spec?.type === 'ClusterIP');
  await client.patch(services, 'web-naru', 'merge', { spec: { clusterIP: '10.96.0.9' } }, { namespace });
  t.same((await programmed(namespace, 'Programmed'))?.addresses, [{ type: 'IPAddress', value: '10.96.0.9' }]);
  t.equal((await ask(await endpointOf(namespace), { host })).outcome, 'a');
  await annotate('internal');
  await programmed(namespace, 'Invalid', /must be ClusterIP or LoadBalancer/u);
  t.equal((await ask(sharedPort(), { host })).outcome, 404);
});

await t.test("the shared port does not bypass the source ranges of a Gateway's Service", async (t) => {
  const annotations = { 'service.beta.kubernetes.io/load-balancer-source-ranges': '127.0.9.0/24' };
  const patches = {
    field: { spec: { loadBalancerSourceRanges: ['127.0.9.0/24'] } },
    note: { metadata: { annotations } },
  };
  for (const [namespace, patch] of Object.entries(patches)) {
    const host = `${namespace}.test`;
    await newGateway(namespace);
    await newRoute(namespace, 'all', { hostnames: [host], rules: [ruleTo('a')] });
    await endpointOf(namespace);
    await client.patch(services, 'web-naru', 'merge', patch, { namespace });
    await servedAt(sharedPort(), host, 404);
    await changeGateway(namespace, { listeners: [{ ...http, protocol: 'UDP' }] });
    await programmed(namespace, 'Invalid');
    await changeGateway(namespace, { listeners: [http] });
    await programmed(namespace, 'AddressNotAssigned');
    await servedAt(await endpointOf(namespace), host, 'a');
    t.equal((await ask(sharedPort(), { host })).outcome, 404, 'the ranges outlast an invalid spec');
  }
  await newGateway('copied', { infrastructure: { annotations }, addresses: [{ value: '127.0.0.1' }] });
  await newRoute('copied', 'all', { hostnames: ['copied.test'], rules: [ruleTo('a')] });
  t.match((await programmed('copied', 'Invalid'))?.listeners?.[0]?.conditions?.[0], { reason: 'PortUnavailable' });
  t.equal((await ask(sharedPort(), { host: 'copied.test' })).outcome, 404);
});

await t.test("on a node's address, a restricted Gateway's socket admits only the cluster and the ranges", async (t) => {
  const addresses = ['127.0.0.1', '127.0.0.2'].map((address) => ({ type: 'InternalIP', address }));
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'host' }, status: { addresses } });
  const outcomeOf = async (namespace: string, from: string): Promise<unknown> =>
    (await ask(await endpointOf(namespace), { host: `${namespace}.test`, from })).outcome;
  await eventually(async () => (await outcomeOf('field', '127.0.8.1')) === 403);
  t.equal(await outcomeOf('field', '127.0.9.1'), 'a');
  t.equal(await outcomeOf('field', '127.0.0.2'), 'a');
  t.equal(await outcomeOf('one', '127.0.8.1'), 'a');
  await client.delete(nodes, 'host');
});

function refuse(response: ServerResponse, code: number, message: string): true {
  response.writeHead(code, { 'content-type': 'application/json' });
  response.end(JSON.stringify({ kind: 'Status', apiVersion: 'v1', status: 'Failure', code, message }));
  return true;
}

await t.test('malformed objects and refused writes affect only themselves', async (t) => {
  api.reactor = ({ method, path, body }, response) =>
    method !== 'GET' &&
    (path.includes('/aaa/status') || (path.includes('/quota/') && (body as Service).spec?.type === 'LoadBalancer')) &&
    refuse(response, 403, 'exceeded quota');
  await create(gateways, 'broken', 'web', { spec: { gatewayClassName: 'naru', listeners: 5 } });
  await create(gateways, 'broken', 'empty', {});
  await create(httpRoutes, 'one', 'aaa', { spec: { parentRefs: [{ name: 'web' }], hostnames: ['aaa.test'] } });
  await create(httpRoutes, 'one', 'empty', {});
  await newGateway('quota');
  await programmed('broken', 'Invalid', /malformed/u);
  await programmed('quota', 'AddressNotAssigned', /exceeded quota/u);
  t.match(await newRoute('one', 'zzz', { hostnames: ['zzz.test'], rules: [ruleTo('b')] }), {
    Accepted: 'True Accepted',
  });
  t.equal((await ask(sharedPort(), { host: 'zzz.test' })).outcome, 'b');
  api.reactor = undefined;
  await endpointOf('quota');
});

await t.test('GRPCRoutes are served once their CRD is installed, which does not interrupt other routes', async (t) => {
  let lists = 0;
  api.reactor = ({ path }, response) => path.endsWith('/grpcroutes') && ++lists > 0 && refuse(response, 500, 'not yet');
  await client.create(customResourceDefinitions, definitionOf(grpcRoutes));
  await settle();
  t.ok(lists > 0);
  t.equal((await ask(sharedPort(), { host: 'one.test' })).outcome, 'a');
  api.reactor = undefined;
  const { cert, key } = await selfSignedCertificate('grpc.test', ['grpc.test']);
  await create(secrets, 'grpc', 'tls', {
    type: 'kubernetes.io/tls',
    data: { 'tls.crt': btoa(cert), 'tls.key': btoa(key) },
  });
  await newGateway('grpc', {
    listeners: [http, { name: 'tls', port: 443, protocol: 'HTTPS', tls: { certificateRefs: [{ name: 'tls' }] } }],
  });
  const rules = [
    ruleTo('grpc', { method: { service: 'test.One' } }),
    ruleTo('missing', { method: { service: 'test.Two' } }),
  ];
  await newRoute('grpc', 'grpc', { hostnames: ['grpc.test'], rules }, grpcRoutes);
  const host = 'grpc.test';
  for (const target of [await endpointOf('grpc'), sharedPort()]) {
    t.same(await call(target, { host }), ['grpc']);
    t.same(await call(target, { host, path: '/test.Two/A' }), ['UNAVAILABLE']);
  }
  for (const target of [await endpointOf('grpc', 443), `127.0.0.1:${proxy.httpsPort}`])
    t.same(await call(target, { host, ca: cert }), ['grpc']);
});

await t.test(
  'without access to Nodes and Endpoints, routes are served and restricted Gateways stay closed',
  async (t) => {
    await proxy[Symbol.asyncDispose]();
    api.reactor = ({ method, path }, response) =>
      method === 'GET' && /\/(?:nodes|endpoints)$/u.test(path) && refuse(response, 403, 'forbidden');
    proxy = await startProxy();
    await servedAt(sharedPort(), 'one.test', 'a');
    await eventually(
      async () => (await ask(await endpointOf('field'), { host: 'field.test', from: '127.0.9.1' })).outcome === 'a',
    );
    t.equal((await ask(await endpointOf('field'), { host: 'field.test', from: '127.0.8.1' })).outcome, 403);
    api.reactor = undefined;
  },
);

await t.test('until every cache has synced, requests get 503 and no Gateway API object is written', slow, async (t) => {
  for (const { resource } of [customResourceDefinitions, services, secrets, gatewayClasses, gateways, grpcRoutes]) {
    await proxy[Symbol.asyncDispose]();
    const from = api.requests.length;
    api.reactor = ({ path }, response) => path.endsWith(`/${resource}`) && refuse(response, 500, 'not yet');
    {
      const clock = new VirtualClock();
      await using _waiting = await startProxy(clock);
      await clock.advance(10_000);
    }
    proxy = await startProxy();
    await settle();
    t.equal((await ask(sharedPort(), { host: 'one.test' })).outcome, 503, resource);
    const writes = api.requests
      .slice(from)
      .filter(({ method, path }) => method !== 'GET' && /gateway|-naru/u.test(path));
    t.same(
      writes.map(({ path }) => path),
      [],
      resource,
    );
  }
  api.reactor = undefined;
  await eventually(async () => (await ask(await endpointOf('one'), { host: 'one.test' })).outcome === 'a');
});
