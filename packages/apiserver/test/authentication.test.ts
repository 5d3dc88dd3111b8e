import { formatTime, nodes, pods, secrets, serviceAccounts, type KubeObject } from '@naru/api';
import { CertificateAuthority, decodeJwt, DynamicTls, isJwtSignedBy, issueJwt } from '@naru/component';
import { TestAuthority, testEnvironment, VirtualClock } from '@naru/testkit';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import t from '@naru/testkit/tap';
import type { TokenUser } from '../src/authentication/authenticator.ts';
import { BootstrapTokenAuthenticator } from '../src/authentication/bootstrap-token-authenticator.ts';
import { createAuthenticator, type AuthenticationOptions } from '../src/authentication/cluster-authenticator.ts';
import { ServiceAccountTokens } from '../src/authentication/service-account-tokens.ts';
import { parseTokenFile } from '../src/authentication/token-file-authenticator.ts';
import { userOfSubject } from '../src/authentication/x509-authenticator.ts';
import type { AuthorizationAttributes, Authorizer } from '../src/authorization/authorizer.ts';
import { createAuthorizer } from '../src/authorization/cluster-authorizer.ts';
import { createReviewResources } from '../src/registry/review-resources.ts';
import { createTokenRequest } from '../src/registry/token-request.ts';
import { MemoryObjects, refusalOf } from './object-fixture.ts';
import { rsaKeys } from './rsa-keys.ts';

const rsa = rsaKeys;
const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' });
const issuer = 'https://kubernetes.default.svc';
const alice = { name: 'alice', groups: ['devs', 'system:authenticated'] };

function fixture({ looksUp = true } = {}) {
  const clock = new VirtualClock();
  const store = new MemoryObjects()
    .set(serviceAccounts, { metadata: { name: 'sa', namespace: 'ns', uid: 'sa-uid' } })
    .set(pods, {
      metadata: { name: 'p', namespace: 'ns', uid: 'pod-uid' },
      spec: { serviceAccountName: 'sa', nodeName: 'n1', containers: [] },
    })
    .set(pods, {
      metadata: { name: 'foreign', namespace: 'ns' },
      spec: { serviceAccountName: 'other', containers: [] },
    });
  const tokens = new ServiceAccountTokens({
    issuers: [issuer],
    signingKey: rsa.privateKey,
    looksUp,
    store,
    clock,
    uuid: testEnvironment().uuid,
  });
  const account = {
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name: 'sa', namespace: 'ns', uid: 'sa-uid' },
  };
  const requestToken = async (
    spec: Record<string, unknown>,
    { metadata = {}, extendsExpiration = true, dryRun = false } = {},
  ) => {
    const answer = await createTokenRequest({ tokens, store, extendsExpiration }).create(
      account,
      { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', metadata, spec },
      { user: alice, namespace: 'ns', dryRun, nowMs: 0 },
    );
    return answer['status'] as { token: string; expirationTimestamp: string };
  };
  return { clock, store, tokens, requestToken };
}

const requestWith = (url: string, authorization?: string): IncomingMessage =>
  ({ url, headers: authorization === undefined ? {} : { authorization }, socket: {} }) as unknown as IncomingMessage;

await t.test('JWTs are verified by the algorithm of the key', async (t) => {
  for (const { privateKey, publicKey } of [rsa, ec]) {
    const token = await issueJwt({ iss: 'x' }, privateKey);
    t.ok(await isJwtSignedBy(token, [publicKey]));
    t.ok(await isJwtSignedBy(token, [ec.publicKey, rsa.publicKey]), 'any of the keys may match');
    const [header = '', , signature = ''] = token.split('.');
    const forged = `${header}.${Buffer.from('{"iss":"y"}').toString('base64url')}.${signature}`;
    t.notOk(await isJwtSignedBy(forged, [publicKey]), 'claims were changed');
  }
  t.notOk(await isJwtSignedBy(await issueJwt({}, rsa.privateKey), [ec.publicKey]));
  const none = `${Buffer.from('{"alg":"none"}').toString('base64url')}.e30.`;
  t.notOk(await isJwtSignedBy(none, [rsa.publicKey]), 'alg none');
  t.equal(decodeJwt('a.b'), undefined);
});

await t.test(
  'a ServiceAccount token identifies its account and pod, and is invalid once either is deleted',
  async (t) => {
    const { clock, store, tokens, requestToken } = fixture();
    const { token, expirationTimestamp } = await requestToken({
      expirationSeconds: 600,
      boundObjectRef: { apiVersion: 'v1', kind: 'Pod', name: 'p', uid: 'pod-uid' },
    });
    t.equal(expirationTimestamp, '2026-01-01T00:10:00Z');
    t.match(decodeJwt(token)?.claims, {
      aud: [issuer],
      iss: issuer,
      sub: 'system:serviceaccount:ns:sa',
      'kubernetes.io': { namespace: 'ns', pod: { name: 'p', uid: 'pod-uid' }, node: { name: 'n1' } },
    });
    t.match(await tokens.authenticate(token, []), {
      name: 'system:serviceaccount:ns:sa',
      uid: 'sa-uid',
      groups: ['system:serviceaccounts', 'system:serviceaccounts:ns'],
      extra: {
        'authentication.kubernetes.io/pod-name': ['p'],
        'authentication.kubernetes.io/pod-uid': ['pod-uid'],
        'authentication.kubernetes.io/node-name': ['n1'],
      },
    });
    t.equal(await tokens.authenticate(token, ['other']), undefined, 'another audience');
    store.set(pods, { metadata: { name: 'p', namespace: 'ns', uid: 'another' } });
    t.equal(await tokens.authenticate(token, []), undefined, 'another pod of that name');
    store.set(pods, { metadata: { name: 'p', namespace: 'ns', uid: 'pod-uid' } });
    t.ok(await tokens.authenticate(token, []));
    await clock.advance(600_000);
    t.equal(await tokens.authenticate(token, []), undefined, 'expired');
    const { token: plain } = await requestToken({});
    t.ok(await tokens.authenticate(plain, []));
    store.delete(serviceAccounts, 'ns', 'sa');
    t.equal(await tokens.authenticate(plain, []), undefined, 'the ServiceAccount was deleted');
  },
);

await t.test('the expiration of an automounted token is extended to a year', async (t) => {
  const { requestToken } = fixture();
  const boundObjectRef = { apiVersion: 'v1', kind: 'Pod', name: 'p', uid: 'pod-uid' };
  const { token, expirationTimestamp } = await requestToken({ expirationSeconds: 3607, boundObjectRef });
  t.equal(expirationTimestamp, '2026-01-01T01:00:07Z');
  const claims = decodeJwt(token)?.claims;
  t.equal(Number(claims?.['exp']) - Number(claims?.['iat']), 365 * 24 * 3600);
  for (const [spec, extendsExpiration] of [
    [{ expirationSeconds: 3608, boundObjectRef }, true],
    [{ expirationSeconds: 3607, boundObjectRef, audiences: ['vault'] }, true],
    [{ expirationSeconds: 3607 }, true],
    [{ expirationSeconds: 3607, boundObjectRef }, false],
  ] as const) {
    const other = decodeJwt((await requestToken(spec, { extendsExpiration })).token)?.claims;
    t.equal(Number(other?.['exp']) - Number(other?.['iat']), spec.expirationSeconds, JSON.stringify(spec));
  }
});

await t.test('a dry run of a TokenRequest issues no token', async (t) => {
  t.equal(await fixture().requestToken({}, { dryRun: true }), undefined);
});

await t.test("an invalid TokenRequest is rejected with upstream's message", async (t) => {
  const { requestToken } = fixture();
  const pod = { apiVersion: 'v1', kind: 'Pod', name: 'p' };
  for (const [spec, message] of [
    [
      { expirationSeconds: 60 },
      'TokenRequest.authentication.k8s.io "" is invalid: spec.expirationSeconds: Invalid value: 60: may not specify a duration less than 10 minutes',
    ],
    [{ expirationSeconds: 2 ** 32 + 1 }, /may not specify a duration larger than 2\^32 seconds$/u],
    [{ boundObjectRef: { ...pod, name: 'q' } }, 'pods "q" not found'],
    [{ boundObjectRef: { ...pod, name: 'foreign' } }, /to pod running with different serviceaccount name/u],
    [{ boundObjectRef: { ...pod, apiVersion: 'a/v1' } }, 'cannot bind token to object of type a/v1, Kind=Pod'],
    [{ boundObjectRef: { ...pod, kind: 'constructor' } }, 'cannot bind token to object of type /v1, Kind=constructor'],
    [
      { boundObjectRef: { ...pod, uid: 'x' } },
      'Operation cannot be fulfilled on pods "p": the UID in the bound object reference (x) does not match the UID in record. The object might have been deleted and then recreated',
    ],
    [
      { boundObjectRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'd' } },
      'cannot bind token to object of type apps/v1, Kind=Deployment',
    ],
  ] as const)
    await t.rejects(requestToken(spec), { message });
  for (const [metadata, message] of [
    [{ uid: 'old' }, /does not match the UID of the service account/u],
    [{ name: 'other' }, /does not match the name on the URL/u],
    [{ namespace: 'other' }, /does not match the namespace sent on the request/u],
  ] as const)
    await t.rejects(requestToken({}, { metadata }), { message });
  await t.resolves(requestToken({}, { metadata: { name: 'sa', namespace: 'ns', uid: 'sa-uid' } }));
});

await t.test('a request is authenticated by its bearer token, or gets 401', async (t) => {
  const { tokens, requestToken } = fixture();
  const authenticator = createAuthenticator({
    clock: new VirtualClock(),
    tokens: parseTokenFile('secret,alice,7,"devs,ops"\n\nother,bob,8\n'),
    serviceAccounts: tokens,
  });
  t.same(await authenticator.authenticate(requestWith('/api', 'Bearer secret')), {
    name: 'alice',
    uid: '7',
    groups: ['devs', 'ops', 'system:authenticated'],
  });
  t.match(await authenticator.authenticate(requestWith('/api', 'Bearer other')), { groups: ['system:authenticated'] });
  const { token } = await requestToken({});
  t.match(await authenticator.authenticate(requestWith('/api', `Bearer ${token}`)), {
    name: 'system:serviceaccount:ns:sa',
  });
  const unauthorized = { code: 401, reason: 'Unauthorized', message: 'Unauthorized' };
  for (const [url, header] of [
    ['/api', undefined],
    ['/api/v1/pods', undefined],
    ['/healthzz', undefined],
    ['/api/v1/namespaces/kube-public/configmaps', undefined],
    ['/healthz', 'Bearer wrong'],
    ['/api', 'Bearer wrong'],
    ['/version', 'Basic YTpi'],
  ] as const)
    t.match(
      await refusalOf(authenticator.authenticate(requestWith(url, header))),
      unauthorized,
      `${url} ${header ?? ''}`,
    );
  const clusterInfo = '/api/v1/namespaces/kube-public/configmaps/cluster-info';
  for (const url of ['/healthz', '/livez/ping', '/readyz?verbose', '/version', clusterInfo])
    t.same(await authenticator.authenticate(requestWith(url)), {
      name: 'system:anonymous',
      groups: ['system:unauthenticated'],
    });
  for (const line of ['a,b', 'a', ',b,c']) t.throws(() => parseTokenFile(line), { message: /line 1/u }, line);
});

await t.test("a client certificate's subject becomes the user", async (t) => {
  t.same(userOfSubject({ commonName: 'a', organizations: ['x', 'y'] }), { name: 'a', groups: ['x', 'y'] });
  t.equal(userOfSubject({ commonName: '', organizations: ['x'] }), undefined);
  t.equal(userOfSubject({ commonName: 'a', organizations: [], uids: ['1'] })?.uid, '1');
  t.equal(userOfSubject({ commonName: 'a', organizations: [], uids: ['1', '2'] }), undefined);
  t.equal(userOfSubject({ commonName: 'a', organizations: [], uids: [''] }), undefined);
});

await t.test('with anonymous access, an untrusted client certificate is 401 unless a token is valid', async (t) => {
  const [trusted, proxy, other] = await Promise.all([
    TestAuthority.create('ca'),
    TestAuthority.create('proxy'),
    TestAuthority.create('other'),
  ]);
  const subject = [{ CN: ['alice'] }];
  const serving = await trusted.issue({ subject, hosts: ['127.0.0.1'] });
  const server = createServer({
    ...serving,
    ca: [trusted.cert, proxy.cert],
    requestCert: true,
    rejectUnauthorized: false,
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const userOf = async (pair: object, anonymous: true | undefined, authorization?: string): Promise<unknown> => {
    const authenticator = createAuthenticator({
      clock: new VirtualClock(),
      clientAuthority: new CertificateAuthority(new DynamicTls({ ca: trusted.cert })),
      tokens: parseTokenFile('secret,bob,8'),
      anonymous,
    });
    const client = connect({
      ...pair,
      ca: trusted.cert,
      host: '127.0.0.1',
      port: (server.address() as AddressInfo).port,
    });
    const [socket] = (await once(server, 'secureConnection')) as [TLSSocket];
    const answer = await authenticator
      .authenticate(Object.assign(requestWith('/version', authorization), { socket }))
      .then(
        (user) => user?.name,
        ({ code }: { readonly code: number }) => code,
      );
    for (const each of [client, socket]) each.destroy();
    return answer;
  };
  t.equal(await userOf({}, true), 'system:anonymous');
  t.equal(await userOf(await trusted.issue({ subject }), true), 'alice');
  t.equal(
    await userOf(await trusted.issue({ subject: [{ O: ['devs'] }] }), true),
    'system:anonymous',
    'a certificate without a common name is anonymous',
  );
  const expired = { notBefore: new Date('2020-01-01'), notAfter: new Date('2020-01-02') };
  for (const pair of [
    await other.issue({ subject }),
    await proxy.issue({ subject }),
    await trusted.issue({ subject, ...expired }),
  ]) {
    t.equal(await userOf(pair, true), 401);
    t.equal(await userOf(pair, true, 'Bearer secret'), 'bob');
    t.equal(await userOf(pair, undefined), 'system:anonymous', 'public paths allow anonymous access by default');
  }
});

await t.test("token and access reviews report a user's identity and permissions", async (t) => {
  const { tokens, requestToken } = fixture();
  const authenticator = createAuthenticator({
    clock: new VirtualClock(),
    serviceAccounts: tokens,
  });
  const authorizer = createAuthorizer();
  const role = { apiVersion: '', kind: '', metadata: { uid: 'uid', name: 'r', namespace: 'ns' } };
  const group = 'rbac.authorization.k8s.io';
  authorizer.observe({
    type: 'ADDED',
    resource: { group, resource: 'roles' },
    object: Object.assign(role, { rules: [{ verbs: ['get'], apiGroups: [''], resources: ['pods'] }] }),
  });
  authorizer.observe({
    type: 'ADDED',
    resource: { group, resource: 'rolebindings' },
    object: Object.assign(structuredClone(role), {
      roleRef: { kind: 'Role', name: 'r' },
      subjects: [{ kind: 'User', name: 'alice' }],
    }),
  });
  const reviews = createReviewResources({ authenticator, authorizer });
  const ask = async (resource: string, spec: Record<string, unknown>): Promise<unknown> => {
    const review = reviews.find((each) => each.resource.resource === resource);
    const object = { apiVersion: '', kind: '', metadata: {}, spec };
    return (await review?.create?.(object, { user: alice, namespace: 'ns', dryRun: false, nowMs: 0 }))?.['status'];
  };
  t.same(await ask('selfsubjectreviews', {}), { userInfo: { username: 'alice', groups: alice.groups } });
  const pods = { namespace: 'ns', verb: 'get', resource: 'pods' };
  t.match(await ask('selfsubjectaccessreviews', { resourceAttributes: pods }), { allowed: true });
  t.same(await ask('selfsubjectaccessreviews', { resourceAttributes: { ...pods, verb: 'list' } }), { allowed: false });
  t.match(await ask('subjectaccessreviews', { user: 'bob', resourceAttributes: pods }), { allowed: false });
  t.match(await ask('localsubjectaccessreviews', { user: 'alice', resourceAttributes: pods }), { allowed: true });
  t.same(await ask('selfsubjectrulesreviews', { namespace: 'ns' }), {
    resourceRules: [{ verbs: ['get'], apiGroups: [''], resources: ['pods'] }],
    nonResourceRules: [],
    incomplete: false,
  });
  const { token } = await requestToken({});
  t.match(await ask('tokenreviews', { token }), {
    authenticated: true,
    user: { username: 'system:serviceaccount:ns:sa' },
    audiences: [issuer],
  });
  const { token: forTwo } = await requestToken({ audiences: ['a', 'b'] });
  const partly = (await ask('tokenreviews', { token: forTwo, audiences: ['b', 'c'] })) as { audiences: string[] };
  t.same(partly.audiences, ['b'], "only the token's own audiences are returned");
  t.same(await ask('tokenreviews', { token: 'x' }), { user: {}, error: 'invalid bearer token' });
  await t.rejects(ask('subjectaccessreviews', { user: 'bob' }), {
    message:
      '.authorization.k8s.io "" is invalid: spec.resourceAttributes: Invalid value: null: exactly one of nonResourceAttributes or resourceAttributes must be specified',
  });
  await t.rejects(ask('localsubjectaccessreviews', { user: 'a', resourceAttributes: { ...pods, namespace: 'x' } }), {
    message:
      '.authorization.k8s.io "" is invalid: spec.resourceAttributes.namespace: Invalid value: "x": must match metadata.namespace',
  });
});

await t.test('a legacy ServiceAccount token is valid only while its Secret contains it', async (t) => {
  const { store, tokens } = fixture();
  const claims = {
    iss: 'kubernetes/serviceaccount',
    sub: 'system:serviceaccount:ns:sa',
    'kubernetes.io/serviceaccount/namespace': 'ns',
    'kubernetes.io/serviceaccount/secret.name': 's',
    'kubernetes.io/serviceaccount/service-account.name': 'sa',
    'kubernetes.io/serviceaccount/service-account.uid': 'sa-uid',
  };
  const token = await issueJwt(claims, rsa.privateKey);
  const secret = { metadata: { name: 's', namespace: 'ns' }, data: { token: Buffer.from(token).toString('base64') } };
  t.equal(await tokens.authenticate(token, []), undefined, 'no Secret');
  store.set(secrets, secret);
  t.match(await tokens.authenticate(token, []), {
    name: 'system:serviceaccount:ns:sa',
    uid: 'sa-uid',
    groups: ['system:serviceaccounts', 'system:serviceaccounts:ns'],
  });
  t.ok(await tokens.authenticate(token, ['vault', issuer]), "one of the audiences is the API server's");
  t.equal(await tokens.authenticate(token, ['vault']), undefined, 'another audience');
  store.set(secrets, { ...secret, metadata: { ...secret.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' } });
  t.equal(await tokens.authenticate(token, []), undefined, 'the Secret is being deleted');
  store.set(secrets, { ...secret, data: { token: 'b3RoZXI=' } });
  t.equal(await tokens.authenticate(token, []), undefined, 'another token');
  const labels = { 'kubernetes.io/legacy-token-invalid-since': '2026-01-01' };
  store.set(secrets, { ...secret, metadata: { ...secret.metadata, labels } });
  t.equal(await tokens.authenticate(token, []), undefined, 'the Secret is marked as invalid');
  const deleting = { name: 'sa', namespace: 'ns', uid: 'sa-uid', deletionTimestamp: '2026-01-01T00:00:00Z' };
  store.set(secrets, secret).set(serviceAccounts, { metadata: deleting });
  t.equal(await tokens.authenticate(token, []), undefined, 'the ServiceAccount is being deleted');
  store.delete(serviceAccounts, 'ns', 'sa');
  t.equal(await tokens.authenticate(token, []), undefined, 'no ServiceAccount');
  const withoutLookup = fixture({ looksUp: false }).tokens;
  t.ok(await withoutLookup.authenticate(token, []), '--service-account-lookup=false needs no Secret');
  t.equal(await withoutLookup.authenticate(await issueJwt(claims, ec.privateKey), []), undefined, 'another key');
  const otherSubject = await issueJwt({ ...claims, sub: 'system:serviceaccount:ns:other' }, rsa.privateKey);
  t.equal(await withoutLookup.authenticate(otherSubject, []), undefined, 'another subject');
});

await t.test(
  "a ServiceAccount token needs the server's signature, its issuer and a current validity period",
  async (t) => {
    const { clock, tokens, requestToken } = fixture();
    const { token } = await requestToken({});
    const { claims = {} } = decodeJwt(token) ?? {};
    t.match(await tokens.authenticate(token, []), {
      extra: { 'authentication.kubernetes.io/credential-id': [`JTI=${String(claims['jti'])}`] },
    });
    const now = clock.now() / 1000;
    const changed = Buffer.from(JSON.stringify({ ...claims, exp: now + 7200 })).toString('base64url');
    for (const [why, forged] of Object.entries({
      'another key': await issueJwt(claims, ec.privateKey),
      'changed claims': token.split('.').with(1, changed).join('.'),
      'no signature': token.split('.').with(2, '').join('.'),
    }))
      for (const attempt of ['first', 'repeated'])
        t.equal(await tokens.authenticate(forged, []), undefined, `${why}, ${attempt}`);
    for (const [change, isValid] of [
      [{ nbf: now + 60 }, true],
      [{ nbf: undefined }, true],
      [{ nbf: now + 61 }, false],
      [{ exp: String(now + 600) }, false],
      [{ iss: 'https://other.example.com' }, false],
      [{ 'kubernetes.io': undefined }, false],
    ] as const) {
      const user = await tokens.authenticate(await issueJwt({ ...claims, ...change }, rsa.privateKey), []);
      t.equal(user !== undefined, isValid, Object.entries(change).join());
    }
  },
);

await t.test(
  "a bound token is invalid a minute after its object's deletion starts, or once it is replaced",
  async (t) => {
    for (const resource of [pods, secrets, nodes]) {
      const { clock, store, tokens, requestToken } = fixture();
      const { kind } = resource;
      const metadata = { name: 'b', uid: '1', ...(resource.namespaced ? { namespace: 'ns' } : {}) };
      const object = { metadata, spec: { serviceAccountName: 'sa' } };
      const set = (change: object): unknown =>
        store.set<KubeObject>(resource, { ...object, metadata: { ...metadata, ...change } });
      set({});
      const { token } = await requestToken({ boundObjectRef: { apiVersion: 'v1', kind, name: 'b' } });
      t.ok(await tokens.authenticate(token, []), kind);
      set({ uid: '2' });
      t.equal(await tokens.authenticate(token, []), undefined, `another ${kind} of that name`);
      set({ deletionTimestamp: formatTime(clock.now()) });
      await clock.advance(59_999);
      t.ok(await tokens.authenticate(token, []), `the ${kind} is terminating`);
      await clock.advance(1);
      t.equal(await tokens.authenticate(token, []), undefined, `the ${kind} has been terminating for a minute`);
    }
  },
);

await t.test("a bootstrap token needs a live Secret of its type, with the token's ID and secret", async (t) => {
  const clock = new VirtualClock();
  const metadata = { name: 'bootstrap-token-abcdef', namespace: 'kube-system' };
  const fields = { 'token-id': 'abcdef', 'token-secret': '0123456789abcdef', 'usage-bootstrap-authentication': 'true' };
  for (const [ofSecret, ofData, name] of [
    [{}, {}, 'system:bootstrap:abcdef'],
    [{ type: 'Opaque' }, {}],
    [{ metadata: { ...metadata, deletionTimestamp: formatTime(clock.now()) } }, {}],
    [{}, { 'token-id': 'ghijkl' }],
    [{}, { 'token-secret': '0123' }],
    [{}, { expiration: formatTime(clock.now()) }],
    [{}, { expiration: 'tomorrow' }],
    [{}, { 'auth-extra-groups': 'system:bootstrappers:a,system:masters' }],
  ] as const) {
    const data = Object.fromEntries(Object.entries({ ...fields, ...ofData }).map(([key, value]) => [key, btoa(value)]));
    const store = new MemoryObjects().set(secrets, {
      metadata,
      type: 'bootstrap.kubernetes.io/token',
      data,
      ...ofSecret,
    });
    const user = new BootstrapTokenAuthenticator(store, clock).authenticateToken('abcdef.0123456789abcdef');
    t.equal(user?.name, name, JSON.stringify([ofSecret, ofData]));
  }
});

const authenticatorWith = (options: Omit<AuthenticationOptions, 'clock'>) =>
  createAuthenticator({ clock: new VirtualClock(), ...options });

await t.test('anonymous access can be turned on, turned off, or limited to exact paths', async (t) => {
  const paths = ['/healthz', '/a', '/a?b', '/a/b'];
  for (const [anonymous, wanted] of [
    [true, paths],
    [false, []],
    [['/a'], ['/a', '/a?b']],
  ] as const) {
    const authenticator = authenticatorWith({ anonymous });
    const results = await Promise.allSettled(
      paths.map(async (path) => await authenticator.authenticate(requestWith(path))),
    );
    t.same(
      paths.filter((_, i) => results[i]?.status === 'fulfilled'),
      wanted,
      String(anonymous),
    );
  }
});

await t.test('system:authenticated is added once, and never to an anonymous or unauthenticated user', async (t) => {
  for (const user of [
    { name: 'system:anonymous', groups: [] },
    { name: 'a', groups: ['system:unauthenticated'] },
    { name: 'a', groups: ['system:authenticated'] },
  ])
    t.same(
      await authenticatorWith({ tokens: new Map([['t', user]]) }).authenticate(requestWith('/', 'Bearer t')),
      user,
    );
});

await t.test("a token is valid only for its own audiences, which default to the API server's", async (t) => {
  for (const [checksAudiences, own, requested, granted] of [
    [false, {}, [], ['api']],
    [false, {}, ['vault', 'api'], ['api']],
    [false, {}, ['vault'], undefined],
    [true, {}, ['vault'], undefined],
    [true, { audiences: ['vault'] }, ['vault', 'other'], ['vault']],
    [true, { audiences: ['vault'] }, [], undefined],
  ] as const) {
    const user: TokenUser = { ...alice, ...own };
    const authenticator = authenticatorWith({
      audiences: ['api'],
      others: [{ checksAudiences, authenticateToken: () => user }],
    });
    t.same(
      (await authenticator.authenticateToken('t', requested))?.audiences,
      granted,
      JSON.stringify([own, requested]),
    );
  }
});

await t.test('a SubjectAccessReview passes its whole subject to the authorizer, and reports a denial', async (t) => {
  const asked: AuthorizationAttributes[] = [];
  const denying: Authorizer = {
    authorize(attributes) {
      asked.push(attributes);
      return { decision: 'deny', reason: 'no', error: 'down' };
    },
  };
  const reviews = createReviewResources({
    authenticator: authenticatorWith({}),
    authorizer: createAuthorizer({ modes: [denying] }),
  });
  const ask = async (resource: string, spec: object): Promise<unknown> => {
    const review = reviews.find((each) => each.resource.resource === resource);
    const object = { apiVersion: '', kind: '', metadata: {}, spec };
    return (await review?.create?.(object, { user: alice, namespace: 'ns', dryRun: false, nowMs: 0 }))?.['status'];
  };
  const subject = { groups: ['g'], uid: '7', extra: { scopes: ['read'] } };
  const nonResourceAttributes = { verb: 'get', path: '/metrics' };
  t.same(await ask('subjectaccessreviews', { ...subject, nonResourceAttributes }), {
    allowed: false,
    denied: true,
    reason: 'no',
    evaluationError: 'down',
  });
  t.match(asked, [{ user: subject, isResourceRequest: false, ...nonResourceAttributes }]);
  const selecting = (fieldSelector: object) => ({ resourceAttributes: { fieldSelector } });
  const requirements = [{ key: 'a', operator: 'In', values: ['1'] }];
  for (const [fieldSelector, evaluationError] of [
    [{ rawSelector: 'a=1' }, /^down$/u],
    [{ rawSelector: 'a' }, /fieldSelector ignored due to parse error$/u],
    [{ requirements: [...requirements, { key: 'b', operator: 'Future' }] }, /fieldSelector partially ignored/u],
  ] as const)
    t.match(await ask('selfsubjectaccessreviews', selecting(fieldSelector)), { evaluationError });
  for (const [resource, spec, message] of [
    ['localsubjectaccessreviews', { ...subject, nonResourceAttributes }, /disallowed on this kind of request/u],
    ['subjectaccessreviews', { nonResourceAttributes }, /at least one of user or group must be specified/u],
    [
      'selfsubjectaccessreviews',
      { nonResourceAttributes, resourceAttributes: {} },
      /cannot be specified in combination/u,
    ],
    ['selfsubjectaccessreviews', selecting({}), /requirements or rawSelector is required/u],
    ['selfsubjectaccessreviews', selecting({ rawSelector: 'a=1', requirements }), /at the same time as requirements/u],
    [
      'selfsubjectaccessreviews',
      selecting({ requirements: [{ key: 'a', operator: 'In' }] }),
      /values: Required value/u,
    ],
    ['selfsubjectrulesreviews', {}, /no namespace on request/u],
    ['tokenreviews', {}, /token is required/u],
  ] as const)
    await t.rejects(ask(resource, spec), { message });
});
