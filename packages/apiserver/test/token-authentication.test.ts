// Bootstrap tokens, OpenID Connect, and the authentication and authorization webhooks.
import { once } from 'node:events';
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { secrets } from '@naru/api';
import { ExpiringCache, issueJwt, keyIdOf, parseFlags, silentLogger, UsageError } from '@naru/component';
import { eventually, selfSignedCertificate, testEnvironment, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { OidcAuthenticator } from '../src/authentication/oidc-authenticator.ts';
import { readTokenConfig, tokenFlags, type TokenConfig } from '../src/authentication/token-flags.ts';
import { createAuthorizer } from '../src/authorization/cluster-authorizer.ts';
import { authorizationWebhookFlags, readAuthorizationWebhook } from '../src/authorization/webhook-flags.ts';
import { apiserverFlags, toOptions } from '../src/flags.ts';
import { createIdentity } from '../src/security.ts';
import { ApiFixture, startStore, type Answer } from './api-fixture.ts';
import { MemoryObjects } from './object-fixture.ts';
import { rsaKeys } from './rsa-keys.ts';

const dir = await mkdtemp(join(tmpdir(), 'naru-tokens-'));
const tls = await selfSignedCertificate('localhost', ['localhost']);
const certFile = join(dir, 'cert.pem');
await writeFile(certFile, tls.cert);

interface Review {
  readonly apiVersion: string;
  readonly kind: string;
  readonly spec: Readonly<Record<string, unknown>>;
}

/** An OpenID issuer and a webhook. */
const issuerKeys: KeyObject[] = [];
const reviews: Review[] = [];
const asked: string[] = [];
let answer: (review: Review) => unknown = () => ({});
const server = createServer(tls, (request, response) => {
  const serve = async (): Promise<void> => {
    asked.push(request.url ?? '');
    const value = await valueOf(request);
    response.writeHead(value === undefined ? 500 : 200, { 'content-type': 'application/json' });
    response.end(JSON.stringify(value ?? {}));
  };
  void serve();
}).listen(0, 'localhost');
await once(server, 'listening');
const { port } = server.address() as AddressInfo;
const issuer = `https://localhost:${port}`;
t.teardown(async () => {
  server.closeAllConnections();
  server.close();
  await rm(dir, { recursive: true, force: true });
});

async function valueOf(request: IncomingMessage): Promise<unknown> {
  if (request.url === '/.well-known/openid-configuration') return { issuer, jwks_uri: `${issuer}/keys` };
  if (request.url === '/keys')
    return { keys: issuerKeys.map((key) => ({ ...key.export({ format: 'jwk' }), use: 'sig', kid: keyIdOf(key) })) };
  let text = '';
  for await (const chunk of request.setEncoding('utf8') as AsyncIterable<string>) text += chunk;
  const review = JSON.parse(text) as Review;
  reviews.push(review);
  const status = answer(review);
  return status === undefined ? undefined : { ...review, status };
}

const webhookFile = join(dir, 'webhook.yaml');
await writeFile(
  webhookFile,
  `clusters: [{name: c, cluster: {server: "${issuer}/review", certificate-authority: cert.pem}}]
users: [{name: u, user: {}}]
contexts: [{name: x, context: {cluster: c, user: u}}]
current-context: x
`,
);

async function configOf(...args: string[]): Promise<TokenConfig> {
  return await readTokenConfig(parseFlags(tokenFlags, args));
}

const none = await configOf();
const nowSeconds = (): number => Math.floor(Date.now() / 1000);

async function whoAmI(fixture: ApiFixture, token: string): Promise<Answer> {
  return await fixture.request('POST', '/apis/authentication.k8s.io/v1/selfsubjectreviews', { body: {}, token });
}

const userOf = (answer: Answer): unknown => (answer.body.status as { userInfo?: unknown } | undefined)?.userInfo;

await t.test('bootstrap, OIDC and webhook tokens authenticate', async (t) => {
  await using store = await startStore();
  const { privateKey, publicKey } = rsaKeys;
  issuerKeys.push(publicKey);
  await using fixture = await ApiFixture.start(store, {
    authorizationModes: ['AlwaysAllow'],
    serviceAccounts: { issuers: [], audiences: ['api'], signingKey: undefined, keys: [], jwksUri: undefined },
    otherTokens: await configOf(
      '--enable-bootstrap-token-auth',
      `--oidc-issuer-url=${issuer}`,
      '--oidc-client-id=naru',
      '--oidc-groups-claim=groups',
      '--oidc-groups-prefix=oidc:',
      '--oidc-required-claim=hd=example.com',
      `--oidc-ca-file=${certFile}`,
      `--authentication-token-webhook-config-file=${webhookFile}`,
      '--authentication-token-webhook-version=v1',
    ),
  });

  await t.test('a bootstrap token is valid only while its Secret allows it', async (t) => {
    const path = '/api/v1/namespaces/kube-system/secrets';
    const token = 'abcdef.0123456789abcdef';
    const secret = {
      metadata: { name: 'bootstrap-token-abcdef' },
      type: 'bootstrap.kubernetes.io/token',
      stringData: {
        'token-id': 'abcdef',
        'token-secret': '0123456789abcdef',
        'usage-bootstrap-authentication': 'true',
        'auth-extra-groups': 'system:bootstrappers:kubeadm:default-node-token',
        expiration: new Date(Date.now() + 3_600_000).toISOString(),
      },
    };
    answer = () => ({ authenticated: false });
    t.equal((await fixture.request('POST', path, { body: secret })).status, 201);
    // Secrets are read from the server's cache, which follows the store.
    const becomes = async (status: number, why: string): Promise<void> => {
      await fixture.server.caughtUp();
      t.equal((await whoAmI(fixture, token)).status, status, why);
    };
    await becomes(201, 'made');
    t.same(userOf(await whoAmI(fixture, token)), {
      username: 'system:bootstrap:abcdef',
      groups: ['system:bootstrappers', 'system:bootstrappers:kubeadm:default-node-token', 'system:authenticated'],
    });
    t.equal((await whoAmI(fixture, 'abcdef.0123456789abcdee')).status, 401);
    const change = async (stringData: object): Promise<void> => {
      const options = { body: { stringData }, type: 'application/merge-patch+json' };
      t.equal((await fixture.request('PATCH', `${path}/bootstrap-token-abcdef`, options)).status, 200);
    };
    await change({ expiration: '2020-01-01T00:00:00Z' });
    await becomes(401, 'expired');
    await change({ expiration: '', 'usage-bootstrap-authentication': 'false' });
    await becomes(401, 'for something else');
    await change({ 'usage-bootstrap-authentication': 'true', 'auth-extra-groups': 'system:masters' });
    await becomes(401, 'groups that no such token has');
    await change({ 'auth-extra-groups': '' });
    await becomes(201, 'no groups');
    await fixture.request('DELETE', `${path}/bootstrap-token-abcdef`);
    await becomes(401, 'gone');
  });

  await t.test('an OIDC ID token authenticates only with valid claims and signature', async (t) => {
    const claims = {
      iss: issuer,
      aud: 'naru',
      sub: 'jane',
      hd: 'example.com',
      groups: ['devs'],
      exp: nowSeconds() + 600,
    };
    t.same(userOf(await whoAmI(fixture, await issueJwt(claims, privateKey))), {
      username: `${issuer}#jane`,
      groups: ['oidc:devs', 'system:authenticated'],
    });
    for (const [why, wrong] of Object.entries({
      expired: { exp: nowSeconds() - 1 },
      'another client': { aud: ['other'] },
      'without a required claim': { hd: 'example.org' },
      'not yet': { nbf: nowSeconds() + 600 },
      'without a name': { sub: '' },
    }))
      t.equal((await whoAmI(fixture, await issueJwt({ ...claims, ...wrong }, privateKey))).status, 401, why);
    const other = generateKeyPairSync('rsa', { modulusLength: 2048 });
    t.equal(
      (await whoAmI(fixture, await issueJwt(claims, other.privateKey))).status,
      401,
      'signed with an unknown key',
    );
    const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    issuerKeys.push(ec.publicKey);
    t.equal(
      (await whoAmI(fixture, await issueJwt(claims, ec.privateKey))).status,
      401,
      'signed with a disallowed algorithm',
    );
  });

  await t.test('webhook token reviews are cached', async (t) => {
    answer = ({ spec }) =>
      spec['token'] === 'opaque'
        ? { authenticated: true, user: { username: 'hook', uid: '7', groups: ['g'], extra: { k: ['v'] } } }
        : { authenticated: false };
    reviews.length = 0;
    const expected = { username: 'hook', uid: '7', groups: ['g', 'system:authenticated'], extra: { k: ['v'] } };
    t.same(userOf(await whoAmI(fixture, 'opaque')), expected);
    t.same(userOf(await whoAmI(fixture, 'opaque')), expected);
    t.match(reviews, [
      { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenReview', spec: { token: 'opaque', audiences: ['api'] } },
    ]);
    t.equal(reviews.length, 1);
    t.notMatch(JSON.stringify(reviews), /creationTimestamp/u);
    t.equal((await whoAmI(fixture, 'unknown')).status, 401);
    const body = { spec: { token: 'opaque' } };
    const reviewed = await fixture.request('POST', '/apis/authentication.k8s.io/v1/tokenreviews', { body });
    t.match(reviewed.body.status, { authenticated: true, user: expected });
    const forOther = await fixture.request('POST', '/apis/authentication.k8s.io/v1/tokenreviews', {
      body: { spec: { token: 'opaque', audiences: ['vault'] } },
    });
    t.match(
      forOther.body.status,
      { error: 'invalid bearer token' },
      'without audiences, the token is only for the API',
    );
    answer = () => ({ authenticated: true, user: { username: 'hook' }, audiences: ['vault'] });
    t.equal((await whoAmI(fixture, 'for-vault')).status, 401, 'a token for another audience');
    const forVault = await fixture.request('POST', '/apis/authentication.k8s.io/v1/tokenreviews', {
      body: { spec: { token: 'for-vault', audiences: ['vault'] } },
    });
    t.match(forVault.body.status, { authenticated: true, audiences: ['vault'] });
    t.same(reviews.at(-1)?.spec['audiences'], ['vault']);
  });
});

await t.test("an issuer's keys are refetched for an unknown key", async (t) => {
  const clock = new VirtualClock();
  const { oidc } = await configOf(
    `--oidc-issuer-url=${issuer}`,
    '--oidc-client-id=naru',
    '--oidc-username-claim=email',
    '--oidc-signing-algs=RS256,ES256',
    `--oidc-ca-file=${certFile}`,
  );
  if (oidc === undefined) throw new Error('no issuer');
  await using authenticator = new OidcAuthenticator(oidc, { clock, logger: silentLogger() });
  const exp = clock.now() / 1000 + 600;
  const claims = { iss: issuer, aud: ['naru'], email: 'jane@example.com', exp };
  const first = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const second = rsaKeys;
  issuerKeys.splice(0, Infinity, first.publicKey);
  const fetched = (): number => asked.filter((each) => each === '/keys').length;
  const before = fetched();
  t.match(await authenticator.authenticateToken(await issueJwt(claims, first.privateKey)), {
    name: 'jane@example.com',
  });
  t.equal(fetched(), before + 1);
  const unverified = { ...claims, email_verified: false };
  t.equal(await authenticator.authenticateToken(await issueJwt(unverified, first.privateKey)), undefined);
  issuerKeys.splice(0, Infinity, second.publicKey);
  const rotated = await issueJwt(claims, second.privateKey);
  t.match(await authenticator.authenticateToken(rotated), { name: 'jane@example.com', groups: [] });
  t.equal(fetched(), before + 2);
  await clock.advance(10_000);
  t.equal(
    await authenticator.authenticateToken(await issueJwt(claims, first.privateKey)),
    undefined,
    'signed with a key that was rotated out',
  );
  await clock.advance(600_000);
  t.equal(await authenticator.authenticateToken(rotated), undefined, 'a cached token expires');
  t.equal(await authenticator.authenticateToken(await issueJwt({ ...claims, iss: 'x' }, second.privateKey)), undefined);
});

async function identityOf(flags: readonly string[], environment = testEnvironment(), store = new MemoryObjects()) {
  const config = await toOptions(parseFlags(apiserverFlags, ['--etcd-servers=http://127.0.0.1:1', ...flags]));
  return createIdentity({ ...environment, config }, createAuthorizer(), store);
}

await t.test('bootstrap tokens are accepted only with --enable-bootstrap-token-auth', async (t) => {
  const store = new MemoryObjects().set(secrets, {
    metadata: { name: 'bootstrap-token-abcdef', namespace: 'kube-system' },
    type: 'bootstrap.kubernetes.io/token',
    data: {
      'token-id': btoa('abcdef'),
      'token-secret': btoa('0123456789abcdef'),
      'usage-bootstrap-authentication': btoa('true'),
    },
  });
  for (const [flags, name] of [[['--enable-bootstrap-token-auth'], 'system:bootstrap:abcdef'], [[]]] as const) {
    const { authenticator } = await identityOf(flags, testEnvironment(), store);
    t.equal((await authenticator.authenticateToken('abcdef.0123456789abcdef', []))?.user.name, name);
  }
});

await t.test("an issuer's tokens are accepted until it is removed from --authentication-config", async (t) => {
  const textOf = (...urls: string[]): string =>
    JSON.stringify({
      apiVersion: 'apiserver.config.k8s.io/v1',
      kind: 'AuthenticationConfiguration',
      jwt: urls.map((url) => ({
        issuer: { url, audiences: ['naru'], certificateAuthority: tls.cert },
        claimMappings: { username: { claim: 'sub', prefix: '' } },
      })),
    });
  const path = join(dir, 'authentication.json');
  await writeFile(path, textOf(`${issuer}/other`, issuer));
  const clock = new VirtualClock();
  const environment = testEnvironment({ clock });
  const reloads = t.capture(environment.logger, 'info');
  const { authenticator, follow } = await identityOf([`--authentication-config=${path}`], environment);
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  void follow(stop.signal);
  issuerKeys.splice(0, Infinity, rsaKeys.publicKey);
  const token = await issueJwt(
    { iss: issuer, aud: 'naru', sub: 'jane', exp: clock.now() / 1000 + 600 },
    rsaKeys.privateKey,
  );
  t.match(await authenticator.authenticateToken(token, []), { user: { name: 'jane' } });
  await writeFile(path, textOf());
  await clock.advance(2000);
  await eventually(() => reloads().length > 0);
  t.equal(await authenticator.authenticateToken(token, []), undefined);
});

await t.test('an authorization webhook allows, denies or defers to RBAC', async (t) => {
  await using store = await startStore();
  const flags = parseFlags(authorizationWebhookFlags, [
    `--authorization-webhook-config-file=${webhookFile}`,
    '--authorization-webhook-version=v1',
  ]);
  const authorizationWebhook = await readAuthorizationWebhook(flags, ['Webhook', 'RBAC']);
  await using fixture = await ApiFixture.start(store, {
    tokens: 'admin,admin,admin,"system:masters"\njoe,joe,joe,"devs"\njim,jim,jim,""',
    authorizationModes: ['Webhook', 'RBAC'],
    authorizationWebhook,
  });
  answer = ({ spec }) => {
    const { verb, resource } = (spec['resourceAttributes'] ?? {}) as { verb?: string; resource?: string };
    if (resource === 'secrets') return { allowed: false, denied: true, reason: 'nobody reads secrets' };
    return { allowed: spec['user'] === 'joe' && verb === 'get', reason: 'so be it' };
  };
  reviews.length = 0;
  const get = async (path: string, token: string): Promise<Answer> => await fixture.request('GET', path, { token });
  const settings = '/api/v1/namespaces/default/configmaps/x';
  t.equal((await get(settings, 'joe')).status, 404, 'the webhook allows it');
  t.equal((await get(settings, 'joe')).status, 404);
  t.same(
    reviews.map(({ apiVersion, kind, spec }) => ({ apiVersion, kind, spec })),
    [
      {
        apiVersion: 'authorization.k8s.io/v1',
        kind: 'SubjectAccessReview',
        spec: {
          resourceAttributes: { namespace: 'default', verb: 'get', version: 'v1', resource: 'configmaps', name: 'x' },
          user: 'joe',
          groups: ['devs', 'system:authenticated'],
          uid: 'joe',
        },
      },
    ],
    'the decision is cached',
  );
  t.notMatch(JSON.stringify(reviews), /creationTimestamp/u);
  const refused = await get(settings, 'jim');
  t.match(refused.body, { code: 403, message: /User "jim" cannot get resource "configmaps".*so be it/u });
  const role = {
    metadata: { name: 'reader' },
    rules: [{ apiGroups: [''], resources: ['configmaps', 'secrets'], verbs: ['get'] }],
  };
  const rbac = '/apis/rbac.authorization.k8s.io/v1';
  t.equal((await fixture.request('POST', `${rbac}/clusterroles`, { body: role })).status, 201);
  const binding = {
    metadata: { name: 'reader' },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'reader' },
    subjects: [{ kind: 'User', apiGroup: 'rbac.authorization.k8s.io', name: 'jim' }],
  };
  t.equal((await fixture.request('POST', `${rbac}/clusterrolebindings`, { body: binding })).status, 201);
  await fixture.server.caughtUp();
  t.equal((await get(settings, 'jim')).status, 404, 'RBAC allows it');
  t.match((await get('/api/v1/namespaces/default/secrets/x', 'jim')).body, {
    code: 403,
    message: /nobody reads secrets/u,
  });
  t.equal(
    (await get('/api/v1/namespaces/default/secrets/x', 'admin')).status,
    404,
    'system:masters bypasses the webhook',
  );
  const body = { spec: { user: 'joe', resourceAttributes: { verb: 'get', resource: 'pods', namespace: 'a' } } };
  const review = await fixture.request('POST', '/apis/authorization.k8s.io/v1/subjectaccessreviews', { body });
  t.same(review.body.status, { allowed: true, reason: 'so be it' });
  const impersonating = { headers: { 'impersonate-user': 'ann' }, token: 'joe' };
  t.equal((await fixture.request('GET', settings, impersonating)).status, 403);
  const asJoe = { headers: { 'impersonate-user': 'joe' } };
  t.equal((await fixture.request('GET', '/api/v1/nodes/x', asJoe)).status, 404);
});

await t.test('token and webhook flags are validated', async (t) => {
  t.same(none, { bootstrap: false, oidc: undefined, webhook: undefined });
  await t.rejects(configOf('--oidc-issuer-url=https://x'), /must be specified together/u);
  await t.rejects(configOf('--oidc-issuer-url=http://x', '--oidc-client-id=y'), /URL scheme must be https/u);
  await t.rejects(
    configOf('--oidc-issuer-url=https://x', '--oidc-client-id=y', '--oidc-signing-algs=none'),
    UsageError,
  );
  const oidc = ['--oidc-issuer-url=https://x', '--oidc-client-id=y'];
  await t.rejects(configOf(...oidc, '--oidc-required-claim==a'), /must be KEY=VALUE/u);
  await t.rejects(configOf(...oidc, `--oidc-ca-file=${webhookFile}`), /--oidc-ca-file: no certificate found/u);
  await t.rejects(configOf(...oidc, '--authentication-config=a'), /mutually exclusive/u);
  await t.rejects(configOf('--authentication-token-webhook-config-file=/nowhere'), /-config-file: ENOENT/u);
  const flags = parseFlags(authorizationWebhookFlags, []);
  await t.rejects(readAuthorizationWebhook(flags, ['ABAC']), /ABAC is not supported/u);
  await t.rejects(readAuthorizationWebhook(flags, ['Webhook']), /config file not passed/u);
  const unused = { ...flags, 'authorization-webhook-config-file': webhookFile };
  await t.rejects(readAuthorizationWebhook(unused, ['RBAC']), /without mode Webhook/u);
});

await t.test('ExpiringCache loads a value once until it expires', async (t) => {
  const clock = new VirtualClock();
  const cache = new ExpiringCache<number>(clock, 2);
  let calls = 0;
  const get = async (key: string): Promise<number> =>
    await cache.get(
      key,
      async () => Promise.resolve(++calls),
      () => 100,
    );
  t.same(await Promise.all([get('a'), get('a')]), [1, 1], 'concurrent calls share one load');
  await clock.advance(99);
  t.equal(await get('a'), 1);
  await clock.advance(1);
  t.equal(await get('a'), 2);
  await get('b');
  await get('c');
  t.equal(await get('a'), 5, 'the oldest entry was evicted');
  const failing = async (): Promise<number> => Promise.reject(new Error('x'));
  await t.rejects(
    cache.get('d', failing, () => 100),
    { message: 'x' },
  );
  t.equal(await get('d'), 6, 'failures are not cached');
});
