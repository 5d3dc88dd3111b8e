// The annotation auth-url: a server decides about each request.
import { createServer, type IncomingMessage } from 'node:http';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { AUTH_TIMEOUT_MS } from '../src/proxy/limits.ts';
import { IngressFixture, nginx, rule } from './ingress-fixture.ts';

const asked: IncomingMessage[] = [];

/** Answers with the status in the cookie `status`, and with 401 without one. */
async function startServer(fixture: IngressFixture): Promise<number> {
  const server = createServer((request, response) => {
    asked.push(request);
    const [, status = '401'] = /status=(\w+)/u.exec(request.headers.cookie ?? '') ?? [];
    const headers = { 'x-user': 'ann', 'x-secret': '1', 'set-cookie': ['a=1', 'b=2'], 'www-authenticate': 'Bearer' };
    if (status === 'close') response.destroy();
    else if (status !== 'hang') response.writeHead(Number(status), headers).end('body of the server');
  });
  return await fixture.listen(server);
}

const fixture = await IngressFixture.start();
t.teardown(async () => await fixture[Symbol.asyncDispose]());
await fixture.service('app');
await fixture.service('login', [await startServer(fixture)], 'auth');

const SERVER = 'http://login.auth.svc.cluster.local/check';
const answering = (status: number | string, headers: Record<string, string> = {}) => ({
  headers: { cookie: `status=${status}`, ...headers },
});

async function expose(name: string, annotations: Record<string, string>, on = fixture): Promise<void> {
  await on.apply(name, { rules: [rule(name, { '/': 'app' })] }, nginx({ 'auth-url': SERVER, ...annotations }));
}

await t.test("the server gets the request's headers and URL, but not its body", async (t) => {
  await expose('plain', {});
  const forged = { 'x-original-url': 'x', x_original_method: 'x', 'x-forwarded-uri': 'x', authorization: 'Bearer t' };
  const answer = await fixture.get('plain', '/a?b=c', { ...answering(202, forged), method: 'POST', body: 'data' });
  t.match(answer, { status: 200, seen: { method: 'POST', headers: { 'content-length': '4', 'x-user': undefined } } });
  t.same(answer.headers['set-cookie'], ['a=1', 'b=2']);
  const { method, url, headers } = asked.at(-1) ?? {};
  t.same([method, url], ['GET', '/check']);
  t.match(headers, {
    host: 'login.auth.svc.cluster.local',
    authorization: 'Bearer t',
    'x-original-url': 'http://plain/a?b=c',
    'x-original-method': 'POST',
    'x-auth-request-redirect': '/a?b=c',
    'x-forwarded-for': '127.0.0.1',
  });
  t.same(
    [headers?.['x_original_method'], headers?.['x-forwarded-uri'], headers?.['content-length']],
    [undefined, undefined, undefined],
  );
});

await t.test('only 2xx admits a request', async (t) => {
  for (const [given, status] of Object.entries({
    204: 200,
    401: 401,
    403: 403,
    302: 500,
    404: 500,
    503: 500,
    close: 500,
  })) {
    const answer = await fixture.get('plain', '/', answering(given));
    t.same([answer.status, answer.seen !== undefined], [status, status === 200], given);
  }
  t.match(await fixture.get('plain'), { headers: { 'www-authenticate': 'Bearer', 'x-secret': undefined } });
  const upgrade = { connection: 'upgrade', upgrade: 'echo' };
  t.match(await fixture.get('plain', '/', answering(401, upgrade)), { status: 401 });
  t.match(await fixture.get('plain', '/', answering(200, upgrade)), { status: 101 });
});

await t.test('a request that the server does not answer fails, and holds up no other', async (t) => {
  const count = asked.length;
  const waiting = fixture.get('plain', '/', answering('hang'));
  await eventually(() => asked.length > count);
  t.match(await fixture.get('plain', '/', answering(200)), { status: 200 });
  await fixture.clock.advance(AUTH_TIMEOUT_MS);
  t.match(await waiting, { status: 500, seen: undefined });
});

await t.test("the backend gets the listed headers from the server, and never a client's copies", async (t) => {
  const listed = { 'auth-response-headers': 'X-User, X-Groups' };
  await expose('listed', listed);
  await expose('spared', { ...listed, satisfy: 'any', 'allowlist-source-range': '127.0.0.1' });
  const forged = { 'X-User': 'root', x_user: 'root', 'x-groups': 'admins', X_Groups: 'admins' };
  const received = async (host: string, status: number): Promise<unknown> => {
    const { seen } = await fixture.get(host, '/', answering(status, forged));
    return seen && Object.entries(seen.headers).filter(([name]) => /user|groups|secret/u.test(name));
  };
  t.strictSame(await received('listed', 200), [['x-user', 'ann']]);
  t.strictSame(await received('spared', 401), []);
  t.match(await fixture.get('spared', '/', { from: '127.0.0.2' }), { status: 401 });
});

await t.test('a 401 leads to the sign-in page, with the way back', async (t) => {
  const back = 'http://HOST:81%2Fa%3Fb%3Dc%26d';
  const cases = [
    [{ 'auth-signin': 'https://sso.test/start' }, `https://sso.test/start?rd=${back}`],
    [{ 'auth-signin': 'https://sso.test?rm=$request_method' }, `https://sso.test?rm=GET&rd=${back}`],
    [{ 'auth-signin': '/start', 'auth-signin-redirect-param': 'next' }, `/start?next=${back}`],
    [{ 'auth-signin': 'https://$host/start?rd=$escaped_request_uri' }, 'https://HOST/start?rd=%2Fa%3Fb%3Dc%26d'],
  ] as const;
  for (const [i, [annotations, location]] of cases.entries()) {
    const host = `sign-in-${i}`;
    await expose(host, annotations);
    const { status, headers } = await fixture.get(`${host}:81`, '/a?b=c&d');
    t.same([status, headers.location], [302, location.replace('HOST', host)]);
  }
  t.match(await fixture.get('sign-in-0', '/', answering(403)), { status: 403 });
});

await t.test('with basic auth too, both are needed unless either satisfies', async (t) => {
  await fixture.secret('users', { auth: 'ann:{PLAIN}pw' });
  const basic = { 'auth-type': 'basic', 'auth-secret': 'users' };
  await expose('both', basic);
  await expose('either', { ...basic, satisfy: 'any' });
  const password = { authorization: `Basic ${btoa('ann:pw')}` };
  const clients = [answering(401), answering(200), answering(401, password), answering(200, password)];
  for (const [host, statuses] of Object.entries({ both: [401, 401, 401, 200], either: [401, 200, 200, 200] }))
    t.same(await Promise.all(clients.map(async (each) => (await fixture.get(host, '/', each)).status)), statuses, host);
});

await t.test("a URL with the Ingress's own host is routed by that host's rules", async (t) => {
  for (const [host, authority] of Object.entries({ variable: '$host', fixed: 'fixed' })) {
    await expose(host, { 'auth-url': `https://${authority}/oauth2/auth`, 'auth-method': 'HEAD' });
    t.match(await fixture.get(host, '/', answering(200)), { status: 503, body: /needs a rule of its own/u });
    await fixture.apply(`auth/${host}`, { rules: [rule(host, { '/oauth2': 'login' })] });
    t.match(await fixture.get(host, '/', answering(200)), { seen: { service: 'app' } });
    t.match(asked.at(-1), { method: 'HEAD', url: '/oauth2/auth', headers: { host } });
    t.match(await fixture.get(host), { status: 401 });
  }
});

await t.test("a URL with the Ingress's own host and another port is not sent to the rule for its path", async (t) => {
  const ports = { 'own-port': [fixture.ingress.httpsPort, 200], 'other-port': [4180, 503] };
  for (const [host, [port, status]] of Object.entries(ports)) {
    await expose(host, { 'auth-url': `https://${host}:${port}/oauth2/auth` });
    await fixture.apply(`${host}-open`, { rules: [rule(host, { '/oauth2': 'app' })] });
    t.match(await fixture.get(host), { status }, host);
  }
});

await t.test('neither a client nor another Ingress can choose the server', async (t) => {
  await using own = await IngressFixture.start();
  await own.service('app');
  await own.apply('any', { rules: [rule(undefined, { '/': 'app' })] }, nginx({ 'auth-url': 'http://$host/' }));
  t.match(await own.get('app.default.svc'), { status: 503 });
  await own.apply('claim', { rules: [rule('sso.test', { '/': 'app' })] });
  await expose('named', { 'auth-url': 'http://sso.test/' }, own);
  t.match(await own.get('named'), { status: 503 });
  t.match(await own.warning('named', 'InvalidAuthURL'), /--enable-external-name-services/u);
  await expose('missing', {}, own);
  t.match(await own.get('missing'), { status: 503 });
  t.match(await own.warning('missing', 'InvalidAuthURL'), /is not the port of a Service/u);
});

await t.test('a server outside the cluster is restricted like an ExternalName Service', async (t) => {
  const allowedCidrs = [{ family: 4, number: 0x7f00_0001n, prefixLength: 32 }] as const;
  for (const [externalNames, status] of [
    [{ allowedCidrs: [] }, 503],
    [{ allowedCidrs }, 200],
  ] as const) {
    await using own = await IngressFixture.start({ externalNames });
    await own.service('app');
    const port = await startServer(own);
    for (const [host, name] of Object.entries({ name: 'localhost', literal: '127.0.0.1' })) {
      await expose(host, { 'auth-url': `http://${name}:${port}` }, own);
      t.match(await own.get(host, '/', answering(200)), { status }, name);
    }
  }
});
