/** A component's HTTPS port delegates authentication and authorization to the API server. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { configMaps, type SubjectAccessReview, type TokenReview } from '@naru/api';
import { DynamicTls } from '@naru/component';
import { FakeApiServer, settle, TestAuthority, testEnvironment, VirtualClock, type CertifiedKey } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { DelegatingAuthenticator, RestClient, serveSecurely } from '../src/index.ts';
import type { SecureServingOptions } from '../src/secure-serving.ts';

const [clients, proxies, others] = await Promise.all([
  TestAuthority.create('clients'),
  TestAuthority.create('proxies'),
  TestAuthority.create('others'),
]);
const named = async (authority: TestAuthority, name: string): Promise<CertifiedKey> =>
  await authority.issue({ subject: [{ O: ['devs'] }, { CN: [name] }], hosts: ['127.0.0.1'] });
const [serving, alice, proxy, stranger] = await Promise.all([
  named(clients, 'server'),
  named(clients, 'alice'),
  named(proxies, 'proxy'),
  named(others, 'stranger'),
]);
const reader = { username: 'reader', groups: ['readers'], uid: '7', extra: { scopes: ['read'] } };

/** Starts a server whose API server knows the token `good`, and allows only the user `reader`. */
async function start(options: Partial<SecureServingOptions> = {}) {
  await using stack = new AsyncDisposableStack();
  const clock = new VirtualClock();
  const api = stack.use(new FakeApiServer({ clock }));
  let reviewed: SubjectAccessReview['spec'] | undefined;
  api.reactor = ({ path, body }, response) => {
    if (!path.endsWith('reviews')) return false;
    const { spec } = body as TokenReview & SubjectAccessReview;
    if (spec.token === undefined) reviewed = spec;
    const status = { authenticated: spec.token === 'good', user: reader, allowed: spec.user === 'reader' };
    const isFailing = spec.token === 'failing' || spec.user === 'failing';
    response.writeHead(isFailing ? 400 : 201, { 'content-type': 'application/json' }).end(JSON.stringify({ status }));
    return true;
  };
  await stack.use(new RestClient({ ...api.access, clock })).create(configMaps, {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { namespace: 'kube-system', name: 'extension-apiserver-authentication' },
    data: {
      'client-ca-file': clients.cert,
      'requestheader-client-ca-file': proxies.cert,
      'requestheader-allowed-names': '["proxy"]',
      'requestheader-username-headers': '["X-User"]',
      'requestheader-group-headers': '["X-Group"]',
      'requestheader-extra-headers-prefix': '["X-Extra-"]',
    },
  });
  const access = { authentication: api.access, authorization: api.access };
  const defaults = {
    host: '127.0.0.1',
    port: 0,
    tls: new DynamicTls(serving),
    frontProxyNames: [],
    alwaysAllowPaths: [],
  };
  const { port } = stack.use(await serveSecurely({ ...defaults, ...access, ...options }, testEnvironment({ clock })));
  await settle();
  /** Resolves with the status, and with the subject of the request's SubjectAccessReview if there was one. */
  const ask = async (pair: Partial<CertifiedKey>, headers: Record<string, string | string[]> = {}): Promise<object> => {
    reviewed = undefined;
    // Expire the cached decisions.
    await clock.advance(10_000);
    const request = get(`https://127.0.0.1:${port}/healthz`, { ...pair, ca: clients.cert, agent: false, headers });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    const { nonResourceAttributes: _attributes, ...subject } = {
      ...(reviewed as SubjectAccessReview['spec'] | undefined),
    };
    return { status: response.resume().statusCode, ...subject };
  };
  return Object.assign(stack.move(), { ask });
}

const authenticated = 'system:authenticated';
const unauthorized = { status: 401 };

await t.test(
  'a bearer token needs a successful TokenReview, and its user a successful SubjectAccessReview',
  async (t) => {
    await using server = await start();
    const { username, ...attributes } = reader;
    t.same(await server.ask({}, { authorization: 'Bearer good' }), { status: 200, user: username, ...attributes });
    t.same(await server.ask({}, { authorization: 'Bearer bad' }), unauthorized);
    t.same(await server.ask({}, { authorization: 'Bearer failing' }), unauthorized);
    t.same(await server.ask({}), { status: 403, user: 'system:anonymous', groups: ['system:unauthenticated'] });
    t.match(await server.ask(await named(clients, 'failing')), { status: 500 });
  },
);

await t.test(
  'a client certificate needs the published client CA and a name, and never counts as anonymous',
  async (t) => {
    await using server = await start();
    t.match(await server.ask(alice), { status: 403, user: 'alice', groups: ['devs', authenticated] });
    t.same(await server.ask(stranger), unauthorized);
    t.same(await server.ask(proxy), unauthorized, "the front proxy's own certificate");
    t.same(await server.ask(await clients.issue({ subject: [{ O: ['system:masters'] }] })), unauthorized);
  },
);

await t.test("identity headers count only with the front proxy's CA and an allowed name", async (t) => {
  await using server = await start();
  const headers = { 'x-user': 'reader', 'x-group': ['a', ''], 'x-extra-a%2fb': 'c', 'not-x-extra-d': 'e' };
  t.same(await server.ask(proxy, headers), {
    status: 200,
    user: 'reader',
    groups: ['a', authenticated],
    extra: { 'a/b': ['c'] },
  });
  t.same(await server.ask(await named(proxies, 'other'), headers), unauthorized);
  t.match(await server.ask(await named(clients, 'proxy'), headers), { status: 403, user: 'proxy' });
  t.match(await server.ask({}, headers), { status: 403, user: 'system:anonymous' });
});

await t.test('the CA of a flag replaces the published one, and is trusted only until it is rotated', async (t) => {
  const ca = new DynamicTls({ ca: others.cert });
  await using byClientFlag = await start({ clientCA: ca });
  t.match(await byClientFlag.ask(stranger), { user: 'stranger' });
  t.same(await byClientFlag.ask(alice), unauthorized);
  t.match(await byClientFlag.ask(proxy, { 'x-user': 'reader' }), { status: 200 });
  await using byProxyFlag = await start({ frontProxyCA: ca });
  t.match(await byProxyFlag.ask(stranger, { 'x-remote-user': 'reader' }), { status: 200 });
  t.same(await byProxyFlag.ask(proxy, { 'x-remote-user': 'reader' }), unauthorized);
  t.match(await byProxyFlag.ask(alice), { user: 'alice' });
  ca.use({ ca: proxies.cert });
  t.same(await byClientFlag.ask(stranger), unauthorized);
  t.same(await byProxyFlag.ask(stranger, { 'x-remote-user': 'reader' }), unauthorized);
});

await t.test('by default, a request without credentials is not authenticated', async (t) => {
  const authenticator = new DelegatingAuthenticator({ clock: new VirtualClock(), tokenTtlMs: 0 });
  t.equal(await authenticator.authenticate({ socket: {}, headers: {} } as IncomingMessage), undefined);
});
