// The annotations of ingress-nginx that shape traffic, through a running ingress.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createSecureServer, createServer as createH2cServer } from 'node:http2';
import { createServer as createTlsServer } from 'node:https';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import { settle } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t, { containing } from '@naru/testkit/tap';
import { compilePattern } from '../src/plan/model/path-pattern.ts';
import { IngressFixture, nginx, rule, type RequestOptions } from './ingress-fixture.ts';

const fixture = await IngressFixture.start();
t.teardown(async () => await fixture[Symbol.asyncDispose]());
await fixture.service('v1');
await fixture.service('v2');

/** An Ingress that sends its name, as a host, to a Service. */
async function expose(
  name: string,
  annotations: Record<string, string>,
  paths: Record<string, string> = { '/': 'v1' },
) {
  await fixture.apply(name, { rules: [rule(name.replace(/-canary$/u, ''), paths)] }, nginx(annotations));
}

await t.test('rewrite-target replaces the path with its capture groups, encoded once', async (t) => {
  await expose('strip', { 'rewrite-target': '/$2' }, { 'ImplementationSpecific /app(/|$)(.*)': 'v1' });
  await expose('query', { 'rewrite-target': '/find?q=${1}' }, { 'ImplementationSpecific /q/(.*)': 'v1' });
  await expose('drop', { 'rewrite-target': '$1?' }, { 'ImplementationSpecific /d/(.*)': 'v1' });
  await expose('fixed', { 'rewrite-target': '/' }, { '/old': 'v1', '/': 'v2' });
  await expose('jail', { 'rewrite-target': '/public/$1' }, { 'ImplementationSpecific /files(.*)': 'v1' });
  const cases: readonly [host: string, path: string, expected: string | number][] = [
    ['strip', '/app', '/'],
    ['strip', '/app/x?a=%20&b', '/x?a=%20&b'],
    ['strip', '/APP/X', '/X'],
    ['strip', '/app/a%20b/%ED%95%9C', '/a%20b/%ED%95%9C'],
    ['strip', '/app/100%25/%252F/%3F%23%0A%FF', '/100%25/%252F/%3F%23%0A%FF'],
    ['strip', '/apple', 404],
    ['strip', '/x/app/y', 404],
    ['query', '/q/a&admin=1?page=2', '/find?q=a%26admin%3D1&page=2'],
    ['drop', '/d/x?page=2', '/x'],
    ['fixed', '/old/x', '/'],
    ['fixed', '/other/x', '/other/x'],
    ['jail', '/filesx', '/public/x'],
    ['jail', '/files../private', 400],
    ['jail', '/files%2e%2e%2fprivate', 400],
  ];
  for (const [host, path, expected] of cases) {
    const { seen, status } = await fixture.get(host, path);
    t.equal(seen?.url ?? status, expected, host + path);
  }
});

await t.test('use-regex tries the longest path first, and a path that is not RE2 fails alone', async (t) => {
  await expose(
    'regex',
    { 'use-regex': 'true' },
    { '/u/.*': 'v1', '/u/[0-9]+$': 'v2', '/(?!u)': 'v1', '/(a+)+$': 'v2' },
  );
  t.equal((await fixture.get('regex', '/u/12')).seen?.service, 'v2');
  t.match((await fixture.get('regex', '/u/12x')).seen, { service: 'v1', url: '/u/12x' });
  t.equal((await fixture.get('regex', `/${'a'.repeat(10_000)}b`)).status, 404, 'no backtracking');
  t.match(await fixture.warning('regex', 'InvalidPath'), containing('"/(?!u)" is not served'));
});

await t.test('the work of regular expressions is bounded', slow, async (t) => {
  await expose('costly', { 'use-regex': 'true' }, { '/a(.*a){300}b': 'v2', '/a[(]|/b[)]': 'v2', '/(.*)': 'v1' });
  const long = 'a'.repeat(12_000);
  t.equal((await fixture.get('costly', `/${long}`)).status, 414);
  t.equal((await fixture.get('costly', `/x${long}`)).seen?.service, 'v1', 'a path with another prefix');
  t.equal((await fixture.get('costly', '/b)')).seen?.service, 'v2', 'an alternative with another prefix');
  const many = Object.fromEntries(Array.from({ length: 60 }, (_, i) => [`/${i}/x{1000}`, 'v1']));
  await expose('many', { 'use-regex': 'true' }, many);
  t.match(await fixture.warning('many', 'InvalidPath'), /too complex together$/u);
  await expose('huge', { 'use-regex': 'true' }, { '/(xyz){1000}': 'v1' });
  t.match(await fixture.warning('huge', 'InvalidPath'), /: too complex$/u);
});

await t.test('redirects to HTTPS use the port of the HTTPS listener', async (t) => {
  const location = (host: string): string => `https://${host}:${fixture.ingress.httpsPort}/a%20b?c`;
  const rules = [rule('tls', { '/': 'v1' }), rule('no-tls', { '/': 'v1' })];
  await fixture.apply('tls', { rules, tls: [{ hosts: ['tls'] }] }, nginx({ 'ssl-redirect': 'true' }));
  await expose('forced', { 'force-ssl-redirect': 'true' });
  for (const host of ['tls', 'forced']) {
    const headers = { 'x-forwarded-proto': 'https' };
    const answer = await fixture.get(`${host}:${fixture.ingress.httpPort}`, '/a%20b?c', { headers });
    t.same([answer.status, answer.headers.location], [308, location(host)]);
    t.equal((await fixture.get(host, '/', { tls: true })).status, 200);
    t.equal((await fixture.get(host, '/.well-known/acme-challenge/token')).status, 200);
  }
  t.equal((await fixture.get('no-tls')).status, 200);
});

await t.test('backend-protocol selects TLS and HTTP/2', async (t) => {
  const certificate = await newSelfSignedCertificate({ commonName: 'pod', dnsNames: ['pod'], nowMs: Date.now() });
  const backends = {
    HTTPS: createTlsServer(certificate, (request, response) => response.end(request.httpVersion)),
    GRPC: createH2cServer((request, response) => response.end(request.httpVersion)),
    GRPCS: createSecureServer(certificate, (request, response) => response.end(request.httpVersion)),
  };
  for (const [protocol, server] of Object.entries(backends)) {
    const name = protocol.toLowerCase();
    await fixture.service(name, [await fixture.listen(server)]);
    await expose(name, { 'backend-protocol': protocol }, { '/': name });
    t.match(await fixture.get(name), { status: 200, body: protocol === 'HTTPS' ? '1.1' : '2.0' }, protocol);
  }
});

await t.test('proxy-body-size and proxy-read-timeout are enforced', async (t) => {
  await expose('small', { 'proxy-body-size': '1k' });
  const post = async (bytes: number) =>
    (await fixture.get('small', '/', { method: 'POST', body: 'x'.repeat(bytes) })).status;
  t.same([await post(1024), await post(1025)], [200, 413]);
  const silent = createServer(() => undefined);
  await fixture.service('silent', [await fixture.listen(silent)]);
  await expose('silent', { 'proxy-read-timeout': '1' }, { '/': 'silent' });
  const answer = fixture.get('silent');
  await once(silent, 'request');
  await fixture.clock.advance(1000);
  t.equal((await answer).status, 504);
});

await t.test('upstream-vhost and x-forwarded-prefix set request headers', async (t) => {
  await expose('vhost', { 'upstream-vhost': 'inner.test', 'x-forwarded-prefix': '/app' });
  t.match((await fixture.get('vhost')).seen?.headers, { host: 'inner.test', 'x-forwarded-prefix': '/app' });
});

await t.test('CORS answers preflights and marks responses for allowed origins only', async (t) => {
  await expose('open', { 'enable-cors': 'true' });
  t.match(await fixture.get('open', '/', { method: 'OPTIONS' }), {
    status: 204,
    headers: { 'access-control-allow-origin': '*', 'access-control-max-age': '1728000' },
  });
  await expose('cors', {
    'enable-cors': 'true',
    'cors-allow-origin': 'https://app.test, https://*.cdn.test:8443, app.test',
    'cors-allow-methods': 'GET, POST',
    'cors-allow-headers': 'X-Token',
    'cors-expose-headers': 'X-Total',
    'cors-allow-credentials': 'false',
    'cors-max-age': '600',
  });
  const { status, headers } = await fixture.get('cors', '/', {
    method: 'OPTIONS',
    headers: { origin: 'https://app.test' },
  });
  t.equal(status, 204);
  t.same(Object.fromEntries(Object.entries(headers).filter(([name]) => /^access-control|^vary/u.test(name))), {
    vary: 'Origin',
    'access-control-allow-origin': 'https://app.test',
    'access-control-allow-methods': 'GET, POST',
    'access-control-allow-headers': 'X-Token',
    'access-control-expose-headers': 'X-Total',
    'access-control-max-age': '600',
  });
  const origins = {
    'https://eu.cdn.test:8443': true,
    'https://a.eu.cdn.test:8443': false,
    'https://eu.cdn.test': false,
    'http://app.test': false,
    'https://app.test.other.test': false,
    'https://appxtest': false,
  };
  for (const [origin, isAllowed] of Object.entries(origins)) {
    const answer = await fixture.get('cors', '/', { headers: { origin } });
    t.same(
      [answer.status, answer.headers['access-control-allow-origin']],
      [200, isAllowed ? origin : undefined],
      origin,
    );
  }
  t.match(await fixture.warning('cors', 'InvalidAnnotation'), containing('"app.test" is not SCHEME://HOST'));
});

/** Starts a session, and returns its first answer and the options that continue it. */
async function newSession(host: string, path = '/') {
  const { seen, headers } = await fixture.get(host, path);
  const [setCookie = ''] = headers['set-cookie'] ?? [];
  return { seen, setCookie, options: { headers: { cookie: `a=b; ${setCookie.split(';')[0]}` } } };
}

await t.test('an affinity cookie keeps a client on its pod', slow, async (t) => {
  await fixture.service('pods', 3);
  const cookie = { affinity: 'cookie', 'session-cookie-name': 'route', 'session-cookie-max-age': '60' };
  await expose('balanced', { ...cookie, 'session-cookie-samesite': 'Lax' }, { '/shop': 'pods' });
  await expose('persistent', { ...cookie, 'affinity-mode': 'persistent' }, { '/shop': 'pods' });
  const start = async (host: string) => {
    const sessions = [];
    for (let i = 0; i < 40; i++) sessions.push({ host, ...(await newSession(host, '/shop')) });
    return sessions;
  };
  const [balanced, persistent] = [await start('balanced'), await start('persistent')];
  t.match(balanced[0]?.setCookie, /^route=[\w.]+; Max-Age=60; Path=\/shop; HttpOnly; SameSite=Lax$/u);
  /** The pods to which sessions have moved. */
  const moves = async (sessions: typeof balanced): Promise<unknown[]> => {
    const pods = new Set();
    for (const { host, seen, options } of sessions) {
      const again = await fixture.get(host, '/shop', options);
      if (again.seen?.pod !== seen?.pod || again.headers['set-cookie'] !== undefined) pods.add(again.seen?.pod);
    }
    return [...pods];
  };
  for (const sessions of [balanced, persistent]) {
    t.ok(new Set(sessions.map(({ seen }) => seen?.pod)).size > 1, 'sessions are spread');
    t.same(await moves(sessions), []);
  }
  for (let i = 0; i < 3; i++) await fixture.endpoint('pods', await fixture.echo('pods', 9));
  await settle();
  t.same(await moves(balanced), [9], 'balanced sessions move only to new pods');
  t.same(await moves(persistent), []);
  const forged = await fixture.get('persistent', '/shop', { tls: true, headers: { cookie: 'route=127.0.0.1:1' } });
  t.match(forged, { status: 200, headers: { 'set-cookie': [/; Secure;/u] } });
});

await t.test('a canary takes requests by header, then cookie, then weight', slow, async (t) => {
  const path = 'ImplementationSpecific /api/(.*)';
  const ask = async (host: string, headers: RequestOptions['headers'] = {}) =>
    (await fixture.get(host, '/api/x', { headers })).seen;
  const pair = async (name: string, annotations: Record<string, string>, service = 'v2'): Promise<void> => {
    await expose(`${name}-canary`, { canary: 'true', ...annotations }, { [path]: service });
    await expose(name, { 'rewrite-target': '/$1' }, { [path]: 'v1' });
  };
  await pair('opt', { 'canary-by-header': 'X-Canary', 'canary-by-cookie': 'beta' });
  t.match(await ask('opt', { 'x-canary': 'always' }), { service: 'v2', url: /^\/x$/u }, 'with the main rewrite');
  t.equal((await ask('opt', { 'x-canary': 'other', cookie: 'beta=always' }))?.service, 'v2');
  t.equal((await ask('opt', { 'x-canary': 'never', cookie: 'beta=always' }))?.service, 'v1');
  t.equal((await ask('opt'))?.service, 'v1');
  await pair('value', { 'canary-by-header': 'X-Team', 'canary-by-header-value': 'qa' });
  await pair('pattern', { 'canary-by-header': 'X-Team', 'canary-by-header-pattern': '^q.$' });
  for (const host of ['value', 'pattern'])
    for (const [team, service] of Object.entries({ qa: 'v2', always: 'v1' }))
      t.equal((await ask(host, { 'x-team': team }))?.service, service, `${host} ${team}`);
  await pair('weight', { 'canary-weight': '250', 'canary-weight-total': '1000' });
  let count = 0;
  for (let i = 0; i < 200; i++) if ((await ask('weight'))?.service === 'v2') count++;
  t.ok(count > 20 && count < 80, `${count} of 200`);
  await fixture.service('empty', 0);
  await pair('down', { 'canary-weight': '100' }, 'empty');
  t.equal((await ask('down'))?.service, 'v1', 'a canary without endpoints gets nothing');
});

await t.test('a session stays on its side of a canary', async (t) => {
  await expose('half', { affinity: 'cookie' });
  await expose('half-canary', { canary: 'true', 'canary-weight': '50' }, { '/': 'v2' });
  const sides = new Set<string>();
  for (let i = 0; i < 30; i++) {
    const { seen, options } = await newSession('half');
    sides.add(`${seen?.service} ${(await fixture.get('half', '/', options)).seen?.service}`);
  }
  t.same([...sides].toSorted(), ['v1 v1', 'v2 v2']);
});

await t.test('a canary needs a main Ingress in its namespace', async (t) => {
  await fixture.service('v2', 1, 'other');
  await expose('mine', {});
  const rules = [rule('mine', { '/': 'v2' }), rule('alone', { '/': 'v2' })];
  await fixture.apply('other/stray', { rules }, nginx({ canary: 'true', 'canary-weight': '100' }));
  t.equal((await fixture.get('mine')).seen?.service, 'v1');
  t.equal((await fixture.get('alone')).status, 404);
  t.match(await fixture.warning('stray', 'CanaryIgnored'), /needs an Ingress in its namespace/u);
});

await t.test('other annotations of controllers and invalid values get events, and the Ingress is served', async (t) => {
  await fixture.apply(
    'quiet',
    { rules: [rule('quiet', { '/': 'v1' })] },
    {
      ...nginx({ 'ssl-redirect': 'false', 'proxy-body-size': '0' }),
      'cert-manager.io/cluster-issuer': 'acme',
      'kubernetes.io/ingress.class': 'naru',
      'kubernetes.io/tls-acme': 'true',
      'example.org/author': 'me',
    },
  );
  const unknown = [
    'alb.ingress.kubernetes.io/scheme',
    'haproxy.org/timeout-server',
    'konghq.com/strip-path',
    'nginx.ingress.kubernetes.io/proxy-buffering',
    'projectcontour.io/response-timeout',
    'traefik.ingress.kubernetes.io/router.priority',
  ];
  await fixture.apply(
    'noisy',
    { rules: [rule('noisy', { '/': 'v1' })] },
    {
      ...Object.fromEntries(unknown.map((key) => [key, 'x'])),
      ...nginx({ 'proxy-body-size': '8 MB' }),
    },
  );
  t.equal((await fixture.get('noisy')).status, 200);
  t.same((await fixture.warning('noisy', 'UnsupportedAnnotation')).split(': ').at(-1)?.split(', '), unknown);
  t.match(await fixture.warning('noisy', 'InvalidAnnotation'), /proxy-body-size: must be a size .*, not "8 MB"/u);
  t.same(await fixture.warnings('quiet'), []);
  await expose('later', { canary: 'perhaps' });
  await fixture.warning('later', 'InvalidAnnotation');
  t.equal((await fixture.warnings('noisy')).length, 2, 'each warning is reported once');
});

await t.test('a path pattern may have at most 1024 characters, however simple it is', async (t) => {
  const ofLength = (length: number): string => `[${'a'.repeat(length - 2)}]`;
  t.type(compilePattern(ofLength(1024)), 'object');
  t.equal(compilePattern(ofLength(1025)), 'longer than 1024 characters');
});
