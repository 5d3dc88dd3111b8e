// Gateways and HTTPRoutes: the proxy in a cluster whose CRDs are installed after it has started.
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import {
  customResourceDefinitions,
  endpointSlices,
  isConditionTrue,
  secrets,
  services,
  type ConditionLike,
  type KubeObject,
  type Resource,
} from '@naru/api';
import { RestClient } from '@naru/client';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import { eventually, FakeApiServer, settle, testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { Agent, request } from 'undici';
import {
  gatewayClasses,
  gateways,
  httpRoutes,
  referenceGrants,
  type Gateway,
  type GatewayRoute,
} from '../src/plan/gateway/objects.ts';
import { start } from '../src/server.ts';
import { apiVersion, definitionOf, reasons } from './gateway-fixtures.ts';
import { underTest } from './proxy-under-test.ts';

const api = new FakeApiServer();
const client = new RestClient(api.access);
const loopback = { host: '127.0.0.1', port: 0 };
const proxy = await start(
  {
    api: api.access,
    http: loopback,
    https: loopback,
    publishAddress: '192.0.2.1',
    ingressClass: 'naru',
    timeoutMs: 60_000,
    accessLog: false,
    healthz: undefined,
    ...underTest,
  },
  testEnvironment(),
);
/** Responds with the request, as JSON. */
const pod = createServer((incoming, response) => {
  const { url, headers } = incoming;
  response.setHeader('x-pod', 'yes');
  response.end(JSON.stringify({ url, headers }));
});
await new Promise<void>((resolve) => pod.listen(0, '127.0.0.1', resolve));
t.teardown(async () => {
  await proxy[Symbol.asyncDispose]();
  await client[Symbol.asyncDispose]();
  pod.close();
  pod.closeAllConnections();
  await api[Symbol.asyncDispose]();
});

async function newService(name: string, namespace = 'default'): Promise<void> {
  const metadata = { name, namespace };
  await client.create(services, { apiVersion: 'v1', kind: 'Service', metadata, spec: { ports: [{ port: 80 }] } });
  await client.create(endpointSlices, {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name, namespace, labels: { 'kubernetes.io/service-name': name } },
    addressType: 'IPv4',
    ports: [{ port: (pod.address() as AddressInfo).port }],
    endpoints: [{ addresses: ['127.0.0.1'], conditions: { ready: true } }],
  });
}

/** Waits for a status, which is written after a batching delay. */
async function awaitConditions<T extends KubeObject>(
  resource: Resource<T>,
  name: string,
  conditionsOf: (object: T) => readonly ConditionLike[] | undefined,
): Promise<Record<string, string>> {
  return await eventually(async () => {
    const conditions = conditionsOf(await client.get(resource, name, { namespace: 'default' }));
    if (conditions === undefined) throw new Error('there is no status yet');
    return reasons(conditions);
  });
}

async function newRoute(name: string, spec: GatewayRoute['spec'], gateway = 'web'): Promise<Record<string, string>> {
  const metadata = { name, namespace: 'default' };
  const whole = { parentRefs: [{ name: gateway }], ...spec };
  await client.create(httpRoutes, { apiVersion, kind: 'HTTPRoute', metadata, spec: whole });
  return await awaitConditions(httpRoutes, name, ({ status }) => status?.parents[0]?.conditions);
}

interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly seen: { readonly url: string; readonly headers: Readonly<Record<string, string>> } | undefined;
}

async function get(host: string, path = '/', headers: Record<string, string> = {}): Promise<Answer> {
  await proxy.configured();
  const url = `http://127.0.0.1:${proxy.httpPort}${path}`;
  const answer = await request(url, { headers: { host, ...headers }, reset: true });
  const text = await answer.body.text();
  const seen = text.startsWith('{') ? (JSON.parse(text) as Answer['seen']) : undefined;
  return { status: answer.statusCode, headers: answer.headers, seen };
}

await t.test('Gateways are served and get a status once the CRDs are installed', async (t) => {
  await newService('a');
  await settle();
  t.equal((await get('a.example.org')).status, 404);
  for (const resource of [gatewayClasses, gateways, httpRoutes, referenceGrants] as Resource[])
    await client.create(customResourceDefinitions, definitionOf(resource));
  await eventually(async () =>
    isConditionTrue((await client.get(gatewayClasses, 'naru')).status?.conditions, 'Accepted'),
  );
  const spec: Gateway['spec'] = {
    gatewayClassName: 'naru',
    listeners: [
      { name: 'http', port: 80, protocol: 'HTTP', hostname: '*.example.org' },
      { name: 'odd', port: 81, protocol: 'HTTP' },
      { name: 'raw', port: 82, protocol: 'TCP' },
      { name: 'tls', port: 443, protocol: 'HTTPS', tls: { certificateRefs: [{ name: 'web' }] } },
    ],
  };
  await client.create(gateways, { apiVersion, kind: 'Gateway', metadata: { name: 'web', namespace: 'default' }, spec });
  t.same(await awaitConditions(gateways, 'web', ({ status }) => status?.conditions), {
    Accepted: 'True ListenersNotValid',
    Programmed: 'True Programmed',
  });
  const { status } = await client.get(gateways, 'web', { namespace: 'default' });
  t.same(status?.addresses, [{ type: 'IPAddress', value: '192.0.2.1' }]);
  t.match(
    status?.listeners?.map(({ name, conditions }) => [name, reasons(conditions)]),
    [
      ['http', { Accepted: 'True Accepted', Programmed: 'True Programmed', ResolvedRefs: 'True ResolvedRefs' }],
      ['odd', { Accepted: 'False PortUnavailable', Programmed: 'False Invalid' }],
      ['raw', { Accepted: 'False UnsupportedProtocol' }],
      ['tls', { Accepted: 'True Accepted', ResolvedRefs: 'False InvalidCertificateRef', Programmed: 'False Invalid' }],
    ],
  );
});

await t.test('a route forwards to pods, and applies its request and response filters', async (t) => {
  const accepted = { Accepted: 'True Accepted', ResolvedRefs: 'True ResolvedRefs' };
  const backendRefs = [{ name: 'a', port: 80 }];
  t.same(
    await newRoute('a', {
      hostnames: ['a.example.org'],
      rules: [
        { backendRefs },
        {
          matches: [{ path: { type: 'PathPrefix', value: '/old' } }],
          filters: [
            { type: 'URLRewrite', urlRewrite: { path: { type: 'ReplacePrefixMatch', replacePrefixMatch: '/new' } } },
            {
              type: 'RequestHeaderModifier',
              requestHeaderModifier: { set: [{ name: 'X-Own', value: 'route' }], remove: ['x-secret'] },
            },
            { type: 'ResponseHeaderModifier', responseHeaderModifier: { remove: ['X-Pod'] } },
          ],
          backendRefs,
        },
        {
          matches: [{ path: { type: 'Exact', value: '/gone' } }],
          filters: [{ type: 'RequestRedirect', requestRedirect: { scheme: 'https', statusCode: 301 } }],
        },
      ],
    }),
    accepted,
  );
  const plain = await get('a.example.org', '/x?y=1');
  t.match(plain, { status: 200, headers: { 'x-pod': 'yes' }, seen: { url: '/x?y=1' } });
  const changed = await get('a.example.org', '/old/x?y=1', { 'x-own': 'client', 'x-secret': '1' });
  t.match(changed, { status: 200, headers: { 'x-pod': undefined }, seen: { url: '/new/x?y=1' } });
  t.match(changed.seen?.headers, { 'x-own': 'route', 'x-secret': undefined });
  const moved = await get('a.example.org', '/gone?z=1');
  t.match(moved, { status: 301, headers: { location: `https://a.example.org:${proxy.httpsPort}/gone?z=1` } });
  t.equal((await get('other.example.org')).status, 404);
});

await t.test('invalid routes are rejected with a reason', async (t) => {
  const hostnames = ['b.example.org'];
  const rules = [{ backendRefs: [{ name: 'nobody', port: 80 }] }];
  t.match(await newRoute('nobody', { hostnames, rules }), { ResolvedRefs: 'False BackendNotFound' });
  t.equal((await get('b.example.org')).status, 500);
  const cases: readonly [name: string, spec: GatewayRoute['spec'], reason: string][] = [
    [
      'foreign',
      { hostnames: ['example.com'], rules, parentRefs: [{ name: 'web', sectionName: 'http' }] },
      'NoMatchingListenerHostname',
    ],
    ['section', { parentRefs: [{ name: 'web', sectionName: 'none' }], rules }, 'NoMatchingParent'],
    ['mirror', { hostnames, rules: [{ filters: [{ type: 'RequestMirror' }] }] }, 'UnsupportedValue'],
    [
      'pattern',
      { hostnames, rules: [{ matches: [{ path: { type: 'RegularExpression', value: '/a(?!b)' } }] }] },
      'UnsupportedValue',
    ],
  ];
  for (const [name, spec, reason] of cases) t.match(await newRoute(name, spec), { Accepted: `False ${reason}` }, name);
});

await t.test('a backend in another namespace needs a ReferenceGrant', async (t) => {
  await newService('far', 'elsewhere');
  const rules = [{ backendRefs: [{ name: 'far', namespace: 'elsewhere', port: 80 }] }];
  t.match(await newRoute('far', { hostnames: ['far.example.org'], rules }), { ResolvedRefs: 'False RefNotPermitted' });
  t.equal((await get('far.example.org')).status, 500);
  await client.create(referenceGrants, {
    apiVersion: 'gateway.networking.k8s.io/v1beta1',
    kind: 'ReferenceGrant',
    metadata: { name: 'far', namespace: 'elsewhere' },
    spec: {
      from: [{ group: 'gateway.networking.k8s.io', kind: 'HTTPRoute', namespace: 'default' }],
      to: [{ group: '', kind: 'Service' }],
    },
  });
  await settle();
  t.equal((await get('far.example.org')).status, 200);
});

await t.test('a listener serves the certificate that it refers to', async (t) => {
  const { cert, key } = await newSelfSignedCertificate({
    commonName: 'a.example.org',
    dnsNames: ['a.example.org'],
    nowMs: Date.now(),
  });
  await client.create(secrets, {
    apiVersion: 'v1',
    kind: 'Secret',
    type: 'kubernetes.io/tls',
    metadata: { name: 'web', namespace: 'default' },
    data: { 'tls.crt': btoa(cert), 'tls.key': btoa(key) },
  });
  const dispatcher = new Agent({ connect: { ca: cert, servername: 'a.example.org' } });
  t.teardown(async () => await dispatcher.close());
  await settle();
  await proxy.configured();
  const url = `https://127.0.0.1:${proxy.httpsPort}/`;
  const { statusCode, body } = await request(url, { headers: { host: 'a.example.org' }, dispatcher });
  await body.dump();
  t.equal(statusCode, 200);
});
