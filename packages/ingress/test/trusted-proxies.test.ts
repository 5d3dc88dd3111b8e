// Requests through a tunnel or CDN. The proxies in front have the addresses 127.0.7.0/24.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { customResourceDefinitions, endpointSlices, nodes, parseCidr, type Resource } from '@naru/api';
import { parseFlags } from '@naru/component';
import { eventually, selfSignedCertificate, testEnvironment } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { pino } from 'pino';
import { flags, toOptions } from '../src/flags.ts';
import { gateways, httpRoutes } from '../src/plan/gateway/objects.ts';
import { readForwarded } from '../src/plan/request/forwarded.ts';
import { apiVersion, ask, definitionOf, gatewayResources, ruleTo } from './gateway-fixtures.ts';
import { IngressFixture, nginx, rule, type RequestOptions } from './ingress-fixture.ts';

const [PROXY, NODE, STRANGER, CLIENT] = ['127.0.7.1', '127.0.7.2', '127.0.8.1', '203.0.113.5'];
/** The ingress may bind port 80 here, so each process has its own address. */
const OWN = `127.1.${(process.pid >> 8) & 255}.${process.pid & 255}`;
const trustedProxies = ['127.0.7.0/24', '2001:db8:7::/48'].flatMap((each) => parseCidr(each) ?? []);
const logged: { readonly client?: string; readonly url?: string }[] = [];
const fixture = await IngressFixture.start(
  {
    trustedProxies,
    accessLog: true,
    publishAddress: OWN,
    podNetworkAddress: OWN,
    ingressClass: 'naru',
  },
  pino({}, { write: (line) => void logged.push(JSON.parse(line) as object) }),
);
t.teardown(async () => await fixture[Symbol.asyncDispose]());
await fixture.service('app');
const { cert, key } = await selfSignedCertificate('tls', ['tls']);
await fixture.secret('tls', { 'tls.crt': cert, 'tls.key': key }, 'kubernetes.io/tls');

const through = (client: string, scheme = 'https', from = PROXY): RequestOptions => ({
  from,
  headers: { 'x-forwarded-for': client, 'x-forwarded-proto': scheme },
});

async function expose(host: string, annotations: Record<string, string> = {}, spec: object = {}): Promise<void> {
  await fixture.apply(host, { rules: [rule(host, { '/': 'app' })], ...spec }, nginx(annotations));
}

await t.test('the client is the last forwarded address that is not trusted', async (t) => {
  const cases = {
    '': PROXY,
    [`10.0.0.1, ${CLIENT}`]: CLIENT,
    [`10.0.0.1,${CLIENT} , 2001:db8:7::1,127.0.7.9`]: CLIENT,
    '127.0.7.8, 127.0.7.9': '127.0.7.8',
    '10.0.0.1, unknown, 127.0.7.9': '127.0.7.9',
    '10.0.0.1, 010.0.0.1': PROXY,
    [`${CLIENT}:4711`]: CLIENT,
    [`::FFFF:${CLIENT}`]: CLIENT,
    '[2001:DB8:0::1]:4711': '2001:db8::1',
  };
  for (const [header, client] of Object.entries(cases))
    t.equal(readForwarded(PROXY, { 'x-forwarded-for': header }, trustedProxies).client, client, header);
  t.strictSame(
    ['HTTPS', 'wss', 'https, http', 'ftp'].map(
      (each) => readForwarded(PROXY, { 'x-forwarded-proto': each }, []).scheme,
    ),
    ['https', 'https', 'http', undefined],
  );
});

await t.test('the flag takes CIDRs and addresses, and trusts none by default', async (t) => {
  const parse = async (...argv: readonly string[]): Promise<unknown> =>
    (await toOptions(parseFlags(flags, ['--master=http://127.0.0.1:1', ...argv]), testEnvironment())).trustedProxies;
  t.strictSame(await parse(), []);
  t.strictSame(await parse('--trusted-proxies=10.0.0.0/8,::1'), [parseCidr('10.0.0.0/8'), parseCidr('::1/128')]);
  await t.rejects(parse('--trusted-proxies=cloudflare'), /must be a CIDR/u);
});

await t.test('the backend and the log get the client of a trusted proxy, and of no other peer', async (t) => {
  await expose('plain');
  const claims = {
    ...through(`10.0.0.1, ${CLIENT}`).headers,
    'x-real-ip': '10.0.0.1',
    'x-forwarded-host': 'other',
    'x-forwarded-port': '1',
    'x-forwarded-server': '10.0.0.1:1',
    'x-forwarded-user': 'root',
    x_forwarded_for: '10.0.0.1',
  };
  const names = ['for', 'proto', 'port', 'host', 'user'].map((each) => `x-forwarded-${each}`);
  const seenFrom = async (from: string, headers: Record<string, string> = claims): Promise<unknown> => {
    const { seen } = await fixture.get('plain', `/${from}`, { from, headers });
    return ['x-real-ip', ...names, 'x_forwarded_for'].flatMap((name) => seen?.headers[name] ?? []);
  };
  const port = String(fixture.ingress.httpPort);
  t.strictSame(await seenFrom(PROXY), [CLIENT, CLIENT, 'https', '443', 'plain']);
  t.strictSame(await seenFrom(STRANGER), [STRANGER, STRANGER, 'http', port, 'plain']);
  t.strictSame(await seenFrom(NODE, {}), [NODE, NODE, 'http', port, 'plain']);
  t.equal(await eventually(() => logged.find(({ url }) => url === `/${PROXY}`)?.client ?? false), CLIENT);
  const socket = connect({ host: '127.0.0.1', port: fixture.ingress.httpPort, localAddress: PROXY });
  await once(socket, 'connect');
  const lines = ['10.0.0.1', CLIENT, '127.0.7.9'].map((each) => `x-forwarded-for: ${each}\r\n`);
  socket.write(`GET / HTTP/1.1\r\nhost: plain\r\nconnection: close\r\n${lines.join('')}\r\n`);
  t.match(await text(socket), /"x-forwarded-for":"203\.0\.113\.5"/u, 'repeated headers are one list');
});

await t.test('source ranges and rate limits apply to the client', async (t) => {
  await expose('allow', { 'allowlist-source-range': `${CLIENT}/32,127.0.7.0/24` });
  await expose('deny', { 'denylist-source-range': `${CLIENT}/32` });
  await expose('limit', { 'limit-rpm': '1', 'limit-burst-multiplier': '1' });
  const statuses = async (host: string, ...requests: readonly RequestOptions[]): Promise<number[]> => {
    const found: number[] = [];
    for (const each of requests) found.push((await fixture.get(host, '/', each)).status);
    return found;
  };
  const [own, other] = [through(CLIENT), through(`${CLIENT}, 198.51.100.1`)];
  t.same(await statuses('allow', own, other, through(CLIENT, 'https', STRANGER)), [200, 403, 403]);
  t.same(await statuses('deny', own, other, through(`198.51.100.1, ${CLIENT}`)), [403, 200, 403]);
  t.same(await statuses('limit', own, own, own, other), [200, 200, 503, 200]);
});

await t.test("redirects, cookies and the authentication server follow the client's scheme", async (t) => {
  await expose('tls', { affinity: 'cookie' }, { tls: [{ hosts: ['tls'], secretName: 'tls' }] });
  const locationOf = async (options: RequestOptions): Promise<unknown> =>
    (await fixture.get('tls', '/a', options)).headers.location;
  t.match((await fixture.get('tls', '/', through(CLIENT))).headers['set-cookie']?.join(), /; Secure/u);
  t.equal(await locationOf(through(CLIENT, 'http')), 'https://tls/a');
  t.equal(await locationOf({ ...through(CLIENT, 'http'), tls: true }), 'https://tls/a');
  t.equal(await locationOf(through(CLIENT, 'https', STRANGER)), `https://tls:${fixture.ingress.httpsPort}/a`);
  const server = createServer(({ headers }, response) =>
    response.setHeader('x-asked', `${String(headers['x-real-ip'])} ${String(headers['x-original-url'])}`).end(),
  );
  await fixture.service('auth', [await fixture.listen(server)]);
  await expose('login', { 'auth-url': 'http://auth.default.svc.cluster.local/', 'auth-response-headers': 'x-asked' });
  t.equal((await fixture.get('login', '/a', through(CLIENT))).seen?.headers['x-asked'], `${CLIENT} https://login/a`);
});

await t.test('Gateways', async (t) => {
  const { client } = fixture;
  for (const resource of gatewayResources) await client.create(customResourceDefinitions, definitionOf(resource));
  const addresses = [OWN, NODE].map((address) => ({ type: 'InternalIP', address }));
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'host' }, status: { addresses } });
  const create = async (resource: Resource, name: string, spec: object, annotations = {}): Promise<void> => {
    const object = { apiVersion, kind: resource.kind, metadata: { name, namespace: 'default', annotations }, spec };
    await client.create(resource, object);
  };
  const http = { name: 'http', port: 80, protocol: 'HTTP' };
  const https = { name: 'https', port: 443, protocol: 'HTTPS', tls: { certificateRefs: [{ name: 'tls' }] } };
  const internal = { 'naru.dev/service-type': 'ClusterIP' };
  await create(gateways, 'web', { gatewayClassName: 'naru', listeners: [http, https] });
  await create(gateways, 'internal', { gatewayClassName: 'naru', listeners: [http] }, internal);
  const route = async (name: string, sectionName: string, only: object): Promise<void> =>
    await create(httpRoutes, `${name}-${sectionName}`, {
      parentRefs: [{ name, sectionName }],
      hostnames: [name],
      rules: [only],
    });
  await route('web', 'http', { filters: [{ type: 'RequestRedirect', requestRedirect: { scheme: 'https' } }] });
  await route('web', 'https', ruleTo('app'));
  await route('internal', 'http', ruleTo('app'));
  const socketOf = async (gateway: string): Promise<string> =>
    await fixture.advanceUntil(async () => {
      const { items } = await client.list(endpointSlices);
      const port = items.find(({ metadata }) => metadata.name.startsWith(`${gateway}-naru`))?.ports?.[0]?.port;
      return port !== undefined && `${OWN}:${port}`;
    });
  const [web, hidden, shared] = [
    await socketOf('web'),
    await socketOf('internal'),
    `127.0.0.1:${fixture.ingress.httpPort}`,
  ];
  /** The client as the backend sees it, or else the location or the status. */
  const outcomeOf = async (target: string, host: string, { from = PROXY, headers = {} }: RequestOptions) => {
    await fixture.ingress.configured();
    const answer = await ask(target, { host, from, headers });
    return answer.seen?.headers['x-real-ip'] ?? answer.headers.location ?? answer.outcome;
  };

  await t.test('a client that has used HTTPS is not redirected again', async (t) => {
    for (const target of [shared, web]) {
      t.equal(await outcomeOf(target, 'web', through(CLIENT)), CLIENT);
      t.equal(await outcomeOf(target, 'web', through(CLIENT, 'http')), 'https://web/');
    }
  });

  await t.test("a node is not trusted on a Gateway's socket, where it may stand for any client", async (t) => {
    t.equal(await outcomeOf(web, 'web', through(CLIENT, 'https', NODE)), 'https://web/');
    t.equal(await outcomeOf(hidden, 'internal', through(CLIENT, 'https', NODE)), NODE);
  });

  await t.test('a trusted proxy does not open an internal Gateway', async (t) => {
    t.equal(await outcomeOf(hidden, 'internal', through(OWN)), 403);
    t.equal(await outcomeOf(shared, 'internal', through(OWN)), 404);
  });
});
