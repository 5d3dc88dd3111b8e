// An Ingress is as strict as with ingress-nginx: its paths, redirects and limits, and the annotations that naru does not implement.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import { ingresses } from '@naru/api';
import { eventually } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { nginxAnnotations } from '../src/plan/ingress/annotations/annotation-table.ts';
import { settingsOf } from '../src/plan/ingress/annotations/nginx-annotations.ts';
import { CLIENTS_MAX, RequestLimiter } from '../src/plan/request/request-limiter.ts';
import { IngressFixture, nginx, rule } from './ingress-fixture.ts';

const fixture = await IngressFixture.start();
t.teardown(async () => await fixture[Symbol.asyncDispose]());
await fixture.service('app');
await fixture.service('other');
await fixture.secret('users', { auth: 'ann:{PLAIN}secret' });

const password = { 'auth-type': 'basic', 'auth-secret': 'users' };
const challenge = '/.well-known/acme-challenge/to-ken_1';

/** An Ingress for the host that its name has before a plus sign. */
async function expose(
  name: string,
  annotations: Record<string, string>,
  paths: Record<string, string> = { '/': 'app' },
) {
  await fixture.apply(name.replace('+', '-'), { rules: [rule(name.split('+')[0], paths)] }, nginx(annotations));
}

/** The Service that answered, or else the status with its location. */
async function outcome(...request: Parameters<IngressFixture['get']>): Promise<string | number> {
  const { seen, status, headers } = await fixture.get(...request);
  return seen?.service ?? (headers.location === undefined ? status : `${status} ${headers.location}`);
}

/** The outcome of each path. */
async function outcomes(host: string, paths: object): Promise<Record<string, string | number>> {
  const found: Record<string, string | number> = {};
  for (const path of Object.keys(paths)) found[path] = await outcome(host, path);
  return found;
}

await t.test('an ImplementationSpecific path is a prefix of the path as a string', async (t) => {
  await expose('blog', {});
  await expose('blog+login', password, { 'ImplementationSpecific /wp-login': 'app' });
  const guarded = { '/wp-login': 401, '/wp-login.php': 401, '/WP-Login.php': 401, '/wp-logi': 'app' };
  t.same(await outcomes('blog', guarded), guarded);
  await expose(
    'open',
    {},
    { 'ImplementationSpecific /a': 'app', '/ab': 'other', 'ImplementationSpecific /ab/c': 'app' },
  );
  const open = { '/': 404, '/ax': 'app', '/ab': 'other', '/abc': 'app', '/ab/x': 'other', '/ab/cd': 'app' };
  t.same(await outcomes('open', open), open);
});

await t.test("one Ingress's expressions apply to the other Ingresses of its host", async (t) => {
  const paths = { 'ImplementationSpecific /(admin|metrics)': 'app', '/ops': 'app', 'Exact /key': 'app' };
  await expose('shared+guard', password, paths);
  await expose('shared+docs', {}, { '/docs': 'other' });
  await expose('shared+site', { 'use-regex': 'true' });
  const expected = {
    '/admin': 401,
    '/metrics/x': 401,
    '/ops.php': 401,
    '/keys': 401,
    '/docs/x': 'other',
    '/docsx': 'app',
  };
  t.same(await outcomes('shared', expected), expected);
  await fixture.client.delete(ingresses, 'shared-site', { namespace: 'default' });
  await expose('shared+plain', {});
  t.equal(await outcome('shared', '/admin'), 'app', 'without that Ingress, the path is literal');
  await expose('shared+rewrite', { 'rewrite-target': '/' }, { '/old': 'other' });
  t.equal(await outcome('shared', '/admin'), 401);
});

await t.test('a host in spec.tls is redirected before it asks for a password', async (t) => {
  const redirect = (host: string, path = '/'): string => `308 https://${host}:${fixture.ingress.httpsPort}${path}`;
  await fixture.apply(
    'site',
    { rules: [rule('site', { '/': 'app' })], tls: [{ hosts: ['site', 'a.wild'] }] },
    nginx(password),
  );
  t.same([await outcome('site'), await outcome('site', '/', { tls: true })], [redirect('site'), 401]);
  t.equal(await outcome('site', challenge), redirect('site', challenge), 'a challenge without a rule of its own');
  await expose('site+more', {}, { '/more': 'other' });
  t.equal(await outcome('site', '/more'), redirect('site', '/more'), 'another Ingress of the host');
  await expose('site+behind-proxy', { 'ssl-redirect': 'false' }, { '/plain': 'other' });
  t.equal(await outcome('site', '/plain'), 'other');
  await fixture.apply('wild', { rules: [rule('*.wild', { '/': 'app' })] });
  t.same([await outcome('a.wild'), await outcome('b.wild')], [redirect('a.wild'), 'app']);
  await fixture.apply('any', { tls: [{ secretName: 'any' }] });
  t.equal(await outcome('b.wild'), 'app', 'a certificate for all hosts redirects none');
});

await t.test('a rule for an ACME challenge needs no sign-in, but an allowed address', async (t) => {
  const signIn = { 'auth-url': 'http://missing.default.svc/', 'allowlist-source-range': '127.0.0.1' };
  const paths = {
    '/': 'app',
    [`Exact ${challenge}`]: 'other',
    [`ImplementationSpecific ${challenge}/../../../x`]: 'other',
  };
  for (const [host, annotations, refusal] of [
    ['acme-basic', password, 401],
    ['acme-url', signIn, 503],
  ] as const) {
    await fixture.apply(host, { rules: [rule(host, paths)], tls: [{ hosts: [host] }] }, nginx(annotations));
    t.equal(await outcome(host, challenge), 'other');
    for (const path of [`${challenge}x`, '/x']) t.equal(await outcome(host, path, { tls: true }), refusal, path);
  }
  t.equal(await outcome('acme-url', challenge, { from: '127.0.0.2' }), 403);
});

await t.test('the annotations of other controllers keep an Ingress off plain HTTP', async (t) => {
  const traefik = 'traefik.ingress.kubernetes.io/router';
  const cases = [
    [`${traefik}.entrypoints`, 'websecure', 308],
    [`${traefik}.entrypoints`, 'web, websecure', 200],
    [`${traefik}.entrypoints`, 'intranet', 503],
    [`${traefik}.tls`, 'true', 308],
    [`${traefik}.tls.certresolver`, 'letsencrypt', 308],
    [`${traefik}.tls.domains.0.main`, 'example.com', 308],
    [`${traefik}.tls.options`, 'default-mtls@kubernetescrd', 503],
    [`${traefik}.pathmatcher`, 'PathPrefix', 200],
    [`${traefik}.pathmatcher`, 'Path', 503],
    ['kubernetes.io/ingress.allow-http', 'false', 308],
    ['kubernetes.io/ingress.allow-http', 'true', 200],
    ['haproxy.org/ssl-redirect', 'true', 308],
    ['haproxy.org/ssl-redirect', 'false', 200],
    ['haproxy.org/rate-limit-requests', '10', 503],
    ['ingress.kubernetes.io/force-ssl-redirect', 'true', 308],
    ['alb.ingress.kubernetes.io/listen-ports', '[{"HTTPS": 443}]', 308],
    ['alb.ingress.kubernetes.io/listen-ports', '[{"HTTP": 80}, {"HTTPS": 443}]', 200],
    ['konghq.com/protocols', 'https', 308],
  ] as const;
  for (const [i, [key, value]] of cases.entries())
    await fixture.apply(`foreign-${i}`, { rules: [rule(`foreign-${i}`, { '/': 'app' })] }, { [key]: value });
  for (const [i, [key, value, status]] of cases.entries())
    t.equal((await fixture.get(`foreign-${i}`)).status, status, `${key}: ${value}`);
  t.equal(await outcome('foreign-0', '/', { tls: true }), 'app');
});

await t.test("an Ingress with Traefik's middleware refuses every path that Traefik would give it", async (t) => {
  const traefik = 'traefik.ingress.kubernetes.io/router';
  const middleware = { [`${traefik}.middlewares`]: 'default-login@kubernetescrd' };
  await expose('press', {}, { '/': 'app', '/wp-login-help': 'other' });
  await fixture.apply('press-login', { rules: [rule('press', { '/wp-login': 'app', '/ops/': 'app' })] }, middleware);
  const expected = { '/': 'app', '/wp-login': 503, '/wp-login.php': 503, '/wp-login-help': 'other', '/opsx': 'app' };
  t.same(await outcomes('press', expected), expected);
  await expose('wiki', {});
  await fixture.apply(
    'wiki-admin',
    { rules: [rule('wiki', { 'ImplementationSpecific /(admin|setup)': 'app' })] },
    { ...middleware, [`${traefik}.pathmatcher`]: 'PathRegexp' },
  );
  t.equal(await outcome('wiki', '/setup'), 503);
});

await t.test("Traefik's certificate resolver is reported as ignored", async (t) => {
  const annotations = { 'traefik.ingress.kubernetes.io/router.tls.certresolver': 'letsencrypt' };
  t.match(settingsOf({ apiVersion: 'networking.k8s.io/v1', kind: 'Ingress', metadata: { annotations } }), {
    forwarding: { httpsRedirect: 'always' },
    warnings: [{ reason: 'UnsupportedAnnotation', message: containing('router.tls.certresolver') }],
  });
});

await t.test('redirects answer instead of the backend', async (t) => {
  await expose('moved', { 'permanent-redirect': 'https://new.test$request_uri' }, { '/': 'missing' });
  await expose('coded', { 'permanent-redirect': 'https://new.test/', 'permanent-redirect-code': '308' });
  await expose('away', { 'temporal-redirect': 'https://soon.test/', 'permanent-redirect': 'https://new.test/' });
  await expose('root', { 'app-root': '/start', 'from-to-www-redirect': 'true' });
  t.equal(await outcome('moved', '/a%20b?c'), '301 https://new.test/a%20b?c');
  t.equal(await outcome('coded', '/a'), '308 https://new.test/');
  t.equal(await outcome('away'), '302 https://soon.test/');
  t.same([await outcome('root:80'), await outcome('root', '/start')], ['302 http://root:80/start', 'app']);
  t.equal(await outcome('www.root', '/a?b'), '308 http://root/a?b');
  await expose('www.root', {}, { '/': 'other' });
  t.equal(await outcome('www.root'), 'other', 'an Ingress for the alias wins');
});

await t.test('a client gets its burst, and then the rate', async (t) => {
  await expose('rpm', { 'limit-rpm': '1', 'limit-whitelist': '127.0.0.3', ...password });
  const statuses = async (host: string, count: number, from = '127.0.0.1'): Promise<number[]> => {
    const all = [];
    // HTTP and HTTPS count together.
    for (let i = 0; i < count; i++)
      all.push((await fixture.get(host, '/', { from, ...(i === 1 && { tls: true }) })).status);
    return all;
  };
  t.same(await statuses('rpm', 8), [401, 401, 401, 401, 401, 401, 503, 503], 'wrong passwords count');
  t.same(await statuses('rpm', 1, '127.0.0.2'), [401]);
  t.same(new Set(await statuses('rpm', 7, '127.0.0.3')), new Set([401]));
  await expose('rps', { 'limit-rps': '2', 'limit-burst-multiplier': '1' });
  t.same(await statuses('rps', 4), [200, 200, 200, 503]);
  t.same(await statuses('rpm', 1), [503], 'a change of the routes keeps the counts');
  await fixture.clock.advance(500);
  t.same(await statuses('rps', 2), [200, 503]);
});

await t.test('the limiter forgets the oldest clients, and no recent one', async (t) => {
  const limiter = new RequestLimiter();
  const limits = { zone: 'a', rates: [{ perMs: 0, burst: 0 }], inFlightMax: Infinity, exempt: [] };
  for (let i = 0; i <= CLIENTS_MAX; i++) limiter.admit(limits, String(i), 0)?.();
  t.equal(limiter.admit(limits, String(CLIENTS_MAX / 2), 0), undefined);
  t.type(limiter.admit(limits, '0', 0), 'function');
});

await t.test('limit-connections bounds the requests in flight of a client', async (t) => {
  const server = createServer();
  await fixture.service('held', [await fixture.listen(server)]);
  await expose('held', { 'limit-connections': '1' }, { '/': 'held', '/now': 'app' });
  const first = fixture.get('held');
  const [, response] = (await once(server, 'request')) as [unknown, ServerResponse];
  t.same([await outcome('held', '/now'), await outcome('held', '/now', { from: '127.0.0.2' })], [503, 'app']);
  response.end();
  await first;
  await eventually(async () => (await outcome('held', '/now')) === 'app');
});

await t.test('limit-rate slows a response down', async (t) => {
  const body = 'x'.repeat(512 * 1024);
  await fixture.service('large', [await fixture.listen(createServer((_, response) => response.end(body)))]);
  await expose('large', { 'limit-rate': '64', 'limit-rate-after': '128' }, { '/': 'large' });
  await fixture.ingress.configured();
  const startMs = fixture.clock.monotonic();
  let received: string | undefined;
  void fixture.get('large').then((answer) => (received = answer.body));
  await fixture.advanceUntil(() => received !== undefined);
  t.ok(received === body);
  // The last read, of at most 64 KiB, ends the response at once.
  t.ok(fixture.clock.monotonic() - startMs >= 4000);
});

await t.test('an annotation that ingress-nginx applies to the whole host closes its other Ingresses', async (t) => {
  await expose('mutual', { 'auth-tls-secret': 'default/ca' });
  await expose('mutual+api', {}, { '/api': 'other' });
  t.equal(await outcome('mutual', '/api'), 503);
  t.match(await fixture.warning('mutual-api', 'UnsupportedProtection'), containing('Ingress default/mutual restricts'));
});

const settingsWith = (annotations: Record<string, string>) =>
  settingsOf({ apiVersion: 'networking.k8s.io/v1', kind: 'Ingress', metadata: { annotations: nginx(annotations) } });

await t.test('an invalid or unknown restriction means 503, and unknown tuning does not', async (t) => {
  const isRefused = (name: string, value: string) => settingsWith({ [name]: value }).protection?.isUnavailable === true;
  const refused = {
    'limit-rps': '1.5',
    'limit-rate': '1m',
    'permanent-redirect': 'new.test',
    'temporal-redirect': 'https://new.test/$1',
    'force-ssl-redirect': 'yes',
    'backend-protocol': 'AUTO_HTTP',
    'ssl-passthrough': 'true',
    'proxy-ssl-verify': 'on',
    'proxy-ssl-secret': 'kube-system/ca',
    'proxy-ssl-protocols': 'TLSv1.1',
    'Limit-RPS': '1',
    'global-rate-limit': '10',
    'secure-backends': 'true',
    'only-from-country': 'KR',
    'allow-anonymous': 'false',
  };
  for (const [name, value] of Object.entries(refused)) t.ok(isRefused(name, value), name);
  const served = {
    'limit-rps': '',
    'client-max-body-size': '1g',
    'websocket-services': 'app',
    'enable-captcha': 'false',
  };
  for (const [name, value] of Object.entries(served)) t.notOk(isRefused(name, value), name);
  t.equal(settingsWith({ 'ssl-passthrough': 'true', 'backend-protocol': 'HTTPS' }).protection, undefined);
});

/** Expands `a{b,c}` as a shell does. */
function expand(text: string): string[] {
  const [, before = '', items, after = ''] = /^([^{]*)\{([^}]*)\}(.*)$/u.exec(text) ?? [];
  return items === undefined ? [text] : items.split(',').flatMap((each) => expand(before + each + after));
}

await t.test("the manual's table says what happens to each annotation of ingress-nginx", async (t) => {
  const page = readFileSync(new URL('../../../docs/reference/annotations.md', import.meta.url), 'utf8');
  const rows = [...page.slice(0, page.indexOf('\n### ')).matchAll(/^\| (`[^|]*)\| (?:\*\*([\w ]+))?/gmu)];
  const treatments: Record<string, string> = {
    '': 'implemented',
    503: 'refused',
    '503 for the host': 'refused-for-host',
    Ignored: 'ignored',
  };
  const documented = rows.flatMap(([, cell = '', effect = '']) =>
    [...cell.matchAll(/`([^`]+)`/gu)].flatMap(([, names = '']) =>
      expand(names).map((name) => [name, treatments[effect]]),
    ),
  );
  t.same(Object.fromEntries(documented), Object.fromEntries(nginxAnnotations));

  // With its feature enabled, an implemented annotation is read. Each of these sets enables some features.
  const common = {
    'enable-cors': 'true',
    affinity: 'cookie',
    canary: 'true',
    'canary-by-header': 'a',
    'limit-rps': '1',
    'limit-rate': '1',
  };
  const features = [
    { ...common, ...password, 'auth-url': 'http://a/', 'temporal-redirect': 'http://a/' },
    { 'permanent-redirect': 'http://a/' },
  ];
  for (const [name, treatment] of nginxAnnotations) {
    const results = features.map((each) => settingsWith({ [name]: 'x', ...each }));
    const reasons = results.map(
      ({ warnings }) =>
        warnings.find(({ reason, message }) => reason.startsWith('Unsupported') && message.includes(`/${name}`))
          ?.reason,
    );
    const refusal = results[0]?.closesHosts === true ? 'refused-for-host' : 'refused';
    const isRead = reasons.includes(undefined) && name !== 'ssl-passthrough';
    t.equal(isRead ? 'implemented' : reasons[0] === 'UnsupportedProtection' ? refusal : 'ignored', treatment, name);
  }
});
