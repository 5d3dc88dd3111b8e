// An Ingress that asks for protection is never served without it.
import { secrets } from '@naru/api';
import { systemClock } from '@naru/component';
import { settle } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { verifyPassword } from '../src/basic-auth/password-hashes.ts';
import { PasswordVerifier, QUEUED_CHECKS_MAX } from '../src/basic-auth/password-verifier.ts';
import { parsePasswordHash } from '../src/plan/request/htpasswd.ts';
import { IngressFixture, nginx, rule, to } from './ingress-fixture.ts';

const password = 'pässword:1';
/** Hashes of `password`, made by OpenSSL and libxcrypt. A plain entry cannot contain its colon. */
const hashes = {
  apr1: '$apr1$s4Lt.x/9$vji7rydZazQwgSJsbrk1Q.',
  md5: '$1$s4Lt.x/9$rBeJxFv/Q82qSdLWtdNU7.',
  bcrypt: '$2y$05$abcdefghijklmnopqrstuubu/A6pxK.QBYYBGHElREFLjR3eHYgkK',
  sha: '{SHA}PcoIHxhUptvsl48mfbCyv35Tfsw=',
  ssha: '{SSHA}ZkVz6XvYXiJp6g+3mXhTJRPrtvJzYWx0',
  sha256: '$5$s4Lt.x/9$X3j6h4fkzLABYmQ98kUxhMivVFw4AR0lhKYX1jhWrL3',
  sha512:
    '$6$rounds=1234$saltsaltsaltsalt$Fcc1oaQp.t3pKsS1u.vp93Yor6oR3nHDPe3rhozif16pnujPg1xlqQQNyoZLFlT8Ssjt2EphTOWS05pNIEKPr1',
  plain: '{PLAIN}pässword',
};
const slowBcrypt = '$2b$11$abcdefghijklmnopqrstuuTdmpp/uLqThXSUFi7lU3u.GvT4X5A4m';

const fixture = await IngressFixture.start();
t.teardown(async () => await fixture[Symbol.asyncDispose]());
await fixture.service('app');
await fixture.service('beta');
const lines = Object.entries(hashes).map(([user, hash]) => `${user}:${hash}`);
await fixture.secret('users', { auth: `# staff\r\n${lines.join('\r\n')}\n` });

const basic = (secret: string) => ({ 'auth-type': 'basic', 'auth-secret': secret });
const login = (user: string, text = password) => ({
  headers: { authorization: `Basic ${Buffer.from(`${user}:${text}`).toString('base64')}` },
});
const status = async (...request: Parameters<IngressFixture['get']>) => (await fixture.get(...request)).status;

async function expose(name: string, annotations: Record<string, string>): Promise<void> {
  await fixture.apply(name, { rules: [rule(name, { '/': 'app' })] }, nginx(annotations));
}

await t.test('basic auth accepts each htpasswd format, and hides the password from the backend', async (t) => {
  await expose('staff', { ...basic('users'), 'auth-realm': 'Staff "only"' });
  t.match(await fixture.get('staff'), {
    status: 401,
    headers: { 'www-authenticate': 'Basic realm="Staff \\"only\\""' },
  });
  for (const user of Object.keys(hashes)) {
    const { seen } = await fixture.get('staff', '/', login(user, user === 'plain' ? 'pässword' : password));
    t.same([seen?.service, seen?.headers.authorization], ['app', undefined], user);
    for (const wrong of ['', `${password}x`]) t.equal(await status('staff', '/', login(user, wrong)), 401);
  }
  t.equal(await status('staff', '/', login('nobody')), 401, "another user's password");
  t.equal(await status('staff', '/', login('sha512', 'x'.repeat(8000))), 401);
  for (const authorization of ['Basic', 'Basic !', 'Bearer x', `Basic ${btoa('apr1')}`])
    t.equal(await status('staff', '/', { headers: { authorization } }), 401, authorization);
  const selectors = fixture.api.requests
    .filter(({ method, path }) => method === 'GET' && path.endsWith('/secrets'))
    .map(({ query }) => query.get('fieldSelector'));
  t.same(new Set(selectors), new Set(['type=kubernetes.io/tls', 'metadata.name=users']), 'no other Secret is read');
});

await t.test('passwords longer than a digest are hashed as OpenSSL does', (t) => {
  for (const text of [
    '$apr1$ab$Jk/H7Zy1bSE246gIxGDfC/',
    '$5$ab$dVeZdIkn0Im6DfVyf97NIVri1X2cD9gGukUrK8.aWF8',
    '$6$ab$mwUGWW7Mpap.1X5gmYB77dh31JeDUOkl.h0rwiwPIZ5aINUKnKlLRZ1rpU4jJeuR6Pxnn.9Hb/HbMUd/lT0nb/',
  ]) {
    const hash = parsePasswordHash(text);
    t.ok(hash && verifyPassword(Buffer.from('long-'.repeat(16)), hash), text);
  }
  t.end();
});

await t.test('the Secret is followed as it appears, changes and disappears', async (t) => {
  await expose('map', { ...basic('default/map'), 'auth-secret-type': 'auth-map' });
  const becomes = async (expected: number): Promise<void> => {
    await settle();
    t.equal(await status('map', '/', login('ann')), expected);
  };
  t.equal(await status('map', '/', login('ann')), 503);
  t.match(await fixture.warning('map', 'InvalidAuthSecret'), containing('Secret default/map does not exist'));
  await fixture.secret('map', { ann: `${hashes.apr1}\n` });
  await becomes(200);
  const options = { namespace: 'default' };
  const stored = await fixture.client.get(secrets, 'map', options);
  await fixture.client.update(secrets, { ...stored, data: { bob: btoa(hashes.apr1) } });
  await becomes(401);
  await fixture.client.delete(secrets, 'map', options);
  await becomes(503);
});

await t.test('unusable entries are reported without their contents', async (t) => {
  await fixture.secret('weak', { auth: `des:abRy4/6THFs9U\nslow:${slowBcrypt.replace('11', '31')}\nclear:hunter2` });
  await expose('weak', basic('weak'));
  t.equal(await status('weak', '/', login('clear', 'hunter2')), 503);
  const warning = await fixture.warning('weak', 'InvalidAuthSecret');
  t.match(warning, /503 .* has 3 unusable entries/u);
  t.notMatch(warning, 'hunter2');
});

await t.test('slow password checks delay neither other routes nor clients that are logged in', slow, async (t) => {
  await fixture.secret('slow', { auth: `ann:${slowBcrypt}` });
  await expose('slow', basic('slow'));
  await expose('open', {});
  t.equal(await status('slow', '/', login('ann')), 200);
  let answered = 0;
  const guesses = ['a', 'b', 'c', 'd'].map(async (guess) => {
    t.equal(await status('slow', '/', login('ann', guess)), 401);
    answered++;
  });
  await Promise.race(guesses);
  t.same([await status('open'), await status('slow', '/', login('ann'))], [200, 200]);
  t.ok(answered < guesses.length);
  await Promise.all(guesses);
});

await t.test('password checks are bounded per Secret, and Secrets take turns', async (t) => {
  await using verifier = new PasswordVerifier(systemClock);
  const check = { password: 'a', hash: { scheme: 'plain', digest: 'a' } } as const;
  const order: string[] = [];
  const queue = async (name: string) => await verifier.verify(name, check).then(() => order.push(name));
  // One check runs, and the others wait.
  const flood = Array.from({ length: QUEUED_CHECKS_MAX + 1 }, async () => await queue('flood'));
  await Promise.all([t.rejects(queue('flood'), /too many/u), queue('other'), ...flood]);
  t.equal(order.indexOf('other'), 1);
});

await t.test('source ranges go by the address of the connection', async (t) => {
  await expose('allow', { 'whitelist-source-range': '198.51.100.0/24, 127.0.0.2, 2001:db8::/32' });
  await expose('both', { 'allowlist-source-range': '127.0.0.0/8', 'denylist-source-range': '127.0.0.1/32' });
  await expose('deny', { 'denylist-source-range': '127.0.0.1' });
  const headers = { 'x-forwarded-for': '127.0.0.2', 'x-real-ip': '127.0.0.2', forwarded: 'for=127.0.0.2' };
  for (const host of ['allow', 'both', 'deny'])
    t.same([await status(host, '/', { headers }), await status(host, '/', { from: '127.0.0.2' })], [403, 200], host);
});

await t.test('satisfy decides whether an address and a password are both required', async (t) => {
  const both = { ...basic('users'), 'whitelist-source-range': '127.0.0.2' };
  await expose('all', both);
  await expose('any', { ...both, satisfy: 'any' });
  await expose('any-deny', { ...basic('users'), 'denylist-source-range': '127.0.0.1', satisfy: 'any' });
  const clients = [{}, login('sha'), { from: '127.0.0.2' }, { ...login('sha'), from: '127.0.0.2' }];
  const expected = { all: [403, 403, 401, 200], any: [401, 200, 200, 200], 'any-deny': [401, 200, 401, 200] };
  for (const [host, statuses] of Object.entries(expected))
    t.same(await Promise.all(clients.map(async (each) => await status(host, '/', each))), statuses, host);
});

await t.test('protection that cannot be applied means 503 and an event', async (t) => {
  const cases: readonly Record<string, string>[] = [
    ...[
      { 'auth-url': 'https://login.$host/check' },
      { 'auth-url': 'https://login.invalid$request_uri' },
      { 'auth-url': 'https://login.invalid/$cookie_name' },
      { 'auth-url': 'ftp://login.invalid/' },
      { 'auth-url': '' },
      { 'auth-url': 'http://app.default.svc/', 'auth-response-headers': 'x-user x-email' },
      { 'auth-url': 'http://app.default.svc/', 'auth-snippet': 'return 403;' },
      { 'auth-signin': 'https://login.invalid/' },
      { 'auth-tls-secret': 'default/ca' },
      { 'configuration-snippet': 'deny all;' },
      { 'server-snippet': 'deny all;' },
      { 'enable-modsecurity': 'true' },
      { 'whitelist-source-ranges': '127.0.0.0/8' },
      { 'whitelist-source-range': '127.0.0.0/8, 10.0.0.0/33' },
      { 'whitelist-source-range': '' },
      { 'denylist-source-range': '127.0.0.1;' },
      { 'auth-type': 'basic' },
      { 'auth-secret': 'users' },
      { ...basic('users'), 'auth-type': 'digest' },
      { ...basic('users'), 'auth-secret-type': 'ldap' },
      basic('kube-system/users'),
      { 'rewrite-target': '/public$uri' },
    ].map((each) => nginx(each as Record<string, string>)),
    { 'traefik.ingress.kubernetes.io/router.middlewares': 'default-login@kubernetescrd' },
    { 'ingress.kubernetes.io/auth-type': 'basic' },
    { 'haproxy.org/allow-list': '10.0.0.0/8' },
    { 'haproxy-ingress.github.io/oauth': 'oauth2_proxy' },
    { 'konghq.com/plugins': 'key' },
    { 'alb.ingress.kubernetes.io/inbound-cidrs': '10.0.0.0/8' },
    { 'nginx.org/basic-auth-secret': 'users' },
  ];
  for (const [i, annotations] of cases.entries())
    await fixture.apply(`closed-${i}`, { rules: [rule(`closed-${i}`, { '/': 'app' })] }, annotations);
  for (const [i, annotations] of cases.entries()) {
    t.equal(await status(`closed-${i}`, '/', login('sha')), 503, JSON.stringify(annotations));
    t.match(
      await fixture.warning(`closed-${i}`, ''),
      /^(?:UnsupportedProtection|InvalidAnnotation): Requests get 503 because /u,
    );
  }
  await expose('off', { 'enable-modsecurity': 'false', 'auth-tls-verify-client': 'off', 'configuration-snippet': '' });
  t.equal(await status('off'), 200, 'protection that is switched off');
});

const kinds = [
  ['password', basic('users'), 401],
  ['range', { 'whitelist-source-range': '198.51.100.0/24' }, 403],
  ['server', { 'auth-url': 'https://login.invalid/check' }, 503],
  ['unsupported', { 'configuration-snippet': 'deny all;' }, 503],
] as const;

for (const [kind, protection, refusal] of kinds)
  await t.test(`no request gets around protection: ${kind}`, async (t) => {
    const [shared, whole, late] = [`${kind}-shared`, `${kind}-whole`, `${kind}-late`];
    const rules = [rule(shared, { '/admin': 'app', 'Exact /key': 'app' })];
    await fixture.apply(`${shared}-a`, { rules: [rule(shared, { '/': 'app' })] });
    await fixture.apply(`${shared}-b`, { rules }, nginx(protection));
    t.same([await status(shared, '/administrator'), await status(shared, '/a;b/admin')], [200, 200]);
    for (const path of [
      '/admin',
      '//admin',
      '/./admin',
      '/x/../admin',
      '/x/%2e%2E/admin',
      '/x/..%2fadmin',
      '/x/..;/admin',
      '/x\\..\\admin',
      '/%61dmin/%ff',
      '/admin%2Fx',
      '/admin%5Cx',
      '/admin;a=b/x',
      '/ADMIN',
      '/key;x',
      `http://${shared}/admin`,
    ])
      t.equal(await status(shared, path), refusal, path);
    t.equal(await status(shared, '/admin#x'), 400);
    t.equal(await status(`${shared.toUpperCase()}.:80`, '/admin'), refusal);
    t.not((await fixture.get(shared, '/admin/../x')).seen?.url, '/admin/../x', 'the backend sees the matched path');
    const upgrade = { headers: { connection: 'upgrade', upgrade: 'echo' } };
    t.same([await status(shared, '/', upgrade), await status(shared, '/admin', upgrade)], [101, refusal]);

    const canary = { canary: 'true', 'canary-by-header': 'canary' };
    const toCanary = { headers: { canary: 'always' } };
    await fixture.apply(`${shared}-c`, { rules: [rule(shared, { '/admin': 'beta' })] }, nginx(canary));
    t.equal(await status(shared, '/admin', toCanary), refusal, 'a canary of a protected Ingress');
    await fixture.apply(`${shared}-d`, { rules: [rule(shared, { '/': 'beta' })] }, nginx({ ...canary, ...protection }));
    t.same([await status(shared), await status(shared, '/', toCanary)], [200, refusal], 'a protected canary');

    const withCors = nginx({ ...protection, 'enable-cors': 'true' });
    await fixture.apply(whole, { defaultBackend: to('app'), rules: [rule(whole, { '/x': 'app' })] }, withCors);
    t.equal(await status(whole, '/other'), refusal, 'the default backend');
    t.equal((await fixture.get('unknown')).seen, undefined, 'the default backend for another host');
    t.equal((await fixture.get(whole, '/x', { method: 'OPTIONS' })).seen, undefined, 'a preflight');

    await fixture.apply(`${late}-a`, { rules: [rule(late, { '/': 'app' })] });
    const invalid = [rule(late, { '/admin/(?!help)': 'app' })];
    await fixture.apply(`${late}-b`, { rules: invalid }, nginx({ ...protection, 'use-regex': 'true' }));
    t.same([await status(late, '/admin/x'), await status(late, '/x')], [503, 200], 'a path that is not RE2');
  });
