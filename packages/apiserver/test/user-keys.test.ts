/** The API server with keys and certificates that openssl made. */
import { constants, createPublicKey, sign, verify, type JsonWebKey } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { Agent, createServer, request, type RequestOptions } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { newCertificate, newKubeconfig, parseFlags, type KeyPairPem } from '@naru/component';
import {
  keyTypes,
  opensslAuthority,
  opensslCertificate,
  opensslKey,
  opensslRequest,
  runProgram,
  startStore,
  testEnvironment,
  type KeyType,
  type OpensslCertificate,
  type OpensslKeyOptions,
} from '@naru/testkit';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { oidcAlgorithms } from '../src/authentication/oidc-authenticator.ts';
import { apiserverFlags, start, toOptions } from '../src/index.ts';

await using stack = new AsyncDisposableStack();
const dir = mkdtempSync(join(tmpdir(), 'naru-user-keys-'));
stack.defer(() => rmSync(dir, { recursive: true }));

function file(name: string, content: string): string {
  writeFileSync(join(dir, name), content);
  return join(dir, name);
}

const root = opensslAuthority({ name: 'root', type: 'RSA', format: 'PKCS#1' });
const upper = opensslAuthority({ name: 'upper', type: 'P-384' }, root);
const lower = opensslAuthority({ name: 'lower', type: 'Ed25519' }, upper);
const frontProxyCa = opensslAuthority(
  { name: 'front-proxy', type: 'P-256' },
  opensslAuthority({ name: 'other', type: 'P-521' }),
);

/** It is a serving certificate, and an administrator's client certificate. */
const issue = (key: OpensslKeyOptions, issuer = lower): OpensslCertificate =>
  opensslCertificate({ ...key, subject: `/O=system:masters/CN=${key.type}`, hosts: ['127.0.0.1'] }, issuer);
const withChain = ({ chain, key }: OpensslCertificate): KeyPairPem => ({ cert: chain, key });

const keys: readonly OpensslKeyOptions[] = [
  { type: 'P-256', format: 'SEC1 with parameters' },
  { type: 'RSA', format: 'PKCS#1' },
  { type: 'Ed25519' },
  { type: 'P-384', format: 'SEC1' },
  { type: 'RSA' },
  { type: 'P-521' },
];
const admin = issue({ type: 'P-256' });
const publicKeyOf = (key: string): string => createPublicKey(key).export({ type: 'spki', format: 'pem' }).toString();

const issuer = stack.use(createServer(withChain(issue({ type: 'RSA' }))));
await once(issuer.listen(0, '127.0.0.1'), 'listening');
const issuerUrl = `https://127.0.0.1:${(issuer.address() as AddressInfo).port}`;
issuer.on('request', ({ url = '' }: IncomingMessage, response) => {
  const jwks = keyTypes.map((type) => ({
    kid: type,
    ...createPublicKey(opensslKey({ type })).export({ format: 'jwk' }),
  }));
  const documents: Readonly<Record<string, object>> = {
    '/.well-known/openid-configuration': { issuer: issuerUrl, jwks_uri: `${issuerUrl}/keys` },
    '/keys': { keys: jwks },
  };
  response.writeHead(200, { connection: 'close' }).end(JSON.stringify(documents[url]));
});

const store = stack.use(await startStore());
const signingKey = opensslKey({ type: 'P-384', format: 'SEC1 with parameters' });
const baseFlags = [
  `--etcd-servers=${store.clientUrl}`,
  '--secure-port=0',
  '--bind-address=127.0.0.1',
  '--authorization-mode=RBAC',
  '--service-account-issuer=https://issuer.test',
  `--service-account-signing-key-file=${file('sa.key', signingKey)}`,
  `--tls-cert-file=${file('tls.crt', admin.chain)}`,
  `--tls-private-key-file=${file('tls.key', admin.key)}`,
];
const verificationKeys = [
  opensslKey({ type: 'Ed25519' }),
  signingKey,
  createPublicKey(opensslKey({ type: 'RSA' }))
    .export({ type: 'pkcs1', format: 'pem' })
    .toString(),
  publicKeyOf(opensslKey({ type: 'P-521' })),
  admin.cert,
];
const options = await toOptions(
  parseFlags(apiserverFlags, [
    ...baseFlags,
    `--client-ca-file=${file('clients.crt', opensslAuthority({ name: 'unrelated', type: 'P-256' }).cert + root.cert)}`,
    `--requestheader-client-ca-file=${file('front-proxy.crt', frontProxyCa.cert)}`,
    '--requestheader-username-headers=X-Remote-User',
    `--service-account-key-file=${file('sa.pub', verificationKeys.join(''))}`,
    `--oidc-issuer-url=${issuerUrl}`,
    '--oidc-client-id=naru',
    '--oidc-username-prefix=-',
    `--oidc-signing-algs=${oidcAlgorithms.join()}`,
    `--oidc-ca-file=${file('oidc.crt', upper.cert)}`,
  ]),
);
const server = stack.use(await start(options, testEnvironment()));

type CallOptions = Omit<RequestOptions, 'headers'> & { readonly headers?: Readonly<Record<string, string>> };

/** Each call opens a connection, unless it passes an agent. */
async function call(path: string, more: CallOptions, body?: object): Promise<{ status: number; body: unknown }> {
  const headers = { 'content-type': 'application/json', ...more.headers };
  const method = body === undefined ? 'GET' : 'POST';
  const target = { host: '127.0.0.1', port: server.port, path, method, ca: root.cert, agent: false };
  const sent = request({ ...target, ...more, headers }).end(JSON.stringify(body));
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return { status: response.statusCode ?? 0, body: JSON.parse(await text(response)) };
}

/** The user's name, or the status of a refusal. */
async function whoAmI(more: CallOptions): Promise<string | number> {
  const { status, body } = await call('/apis/authentication.k8s.io/v1/selfsubjectreviews', more, {});
  return status === 201 ? (body as { status: { userInfo: { username: string } } }).status.userInfo.username : status;
}

const bearer = (token: string): CallOptions => ({ headers: { authorization: `Bearer ${token}` } });

const jwsOptions = (alg: string) =>
  alg.startsWith('PS')
    ? { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST }
    : { dsaEncoding: 'ieee-p1363' as const };

function jwt(claims: object, alg: string, type: KeyType, keyName = ''): string {
  const input = [{ alg, kid: type }, claims]
    .map((each) => Buffer.from(JSON.stringify(each)).toString('base64url'))
    .join('.');
  const key = { key: opensslKey({ type, keyName }), ...jwsOptions(alg) };
  return `${input}.${sign(alg === 'EdDSA' ? null : `sha${alg.slice(2)}`, Buffer.from(input), key).toString('base64url')}`;
}

await t.test(
  'serving and client certificates of every type work with TLS 1.2, TLS 1.3 and kubectl',
  slow,
  async (t) => {
    for (const [i, key] of keys.entries()) {
      // Each renewal changes the type of the key.
      const serving = issue(key);
      file('tls.crt', serving.key + serving.chain);
      file('tls.key', serving.chain + serving.key);
      t.ok(await options.tls?.certificate.refresh());
      const clientKey = keys.at(i - 1) ?? key;
      const tls = withChain(issue(clientKey));
      const name = `${key.type} server, ${clientKey.type} client`;
      for (const version of ['TLSv1.2', 'TLSv1.3'] as const)
        t.equal(
          await whoAmI({ ...tls, minVersion: version, maxVersion: version }),
          clientKey.type,
          `${name}, ${version}`,
        );
      const access = { server: `https://127.0.0.1:${server.port}`, tls: { ...tls, ca: root.cert } };
      const kubeconfig = file('kubeconfig', JSON.stringify(newKubeconfig({ cluster: 'c', user: 'u' }, access)));
      const args = [`--kubeconfig=${kubeconfig}`, 'get', '--raw=/api/v1/namespaces'];
      const { stdout } = await runProgram('kubectl', args, { env: { ...process.env, HOME: dir } });
      t.match(stdout, /"NamespaceList"/u, `${name}, kubectl`);
    }
  },
);

await t.test('a renewed certificate is not served until its key of another type is written too', async (t) => {
  file('tls.crt', issue({ type: 'RSA' }).chain);
  await t.rejects(async () => await options.tls?.certificate.refresh(), /does not match/u);
  t.equal(await whoAmI(withChain(admin)), 'P-256');
});

await t.test('a client with intermediate CAs is authenticated also when it offers to resume its session', async (t) => {
  for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
    const client = { ...withChain(admin), maxVersion, agent: new Agent() };
    t.same([await whoAmI(client), await whoAmI(client)], ['P-256', 'P-256'], maxVersion);
  }
  t.equal(await whoAmI({ cert: admin.cert, key: admin.key }), 401, 'without its intermediate CAs');
});

await t.test('service account tokens are verified with every RSA and ECDSA key of the file', async (t) => {
  const accounts = '/api/v1/namespaces/default/serviceaccounts';
  await call(accounts, withChain(admin), { metadata: { name: 'app' } });
  const issued = await call(`${accounts}/app/token`, withChain(admin), { spec: {} });
  const { token } = (issued.body as { status: { token: string } }).status;
  const user = 'system:serviceaccount:default:app';
  t.equal(await whoAmI(bearer(token)), user);

  const [header = '', payload = '', signature = ''] = token.split('.');
  const decode = (part: string): object => JSON.parse(Buffer.from(part, 'base64url').toString()) as object;
  const claims = decode(payload);
  t.equal(await whoAmI(bearer(jwt(claims, 'RS256', 'RSA'))), user, 'a PKCS#1 public key');
  t.equal(await whoAmI(bearer(jwt(claims, 'ES512', 'P-521'))), user, 'a PKIX public key');
  t.equal(await whoAmI(bearer(jwt(claims, 'ES256', 'P-256'))), user, 'a certificate');
  t.equal(await whoAmI(bearer(jwt(claims, 'EdDSA', 'Ed25519'))), 401);
  t.equal(await whoAmI(bearer(jwt(claims, 'ES256', 'P-256', 'unknown'))), 401);

  t.match((await call('/.well-known/openid-configuration', withChain(admin))).body, {
    id_token_signing_alg_values_supported: ['ES256', 'ES384', 'ES512', 'RS256'],
  });
  const {
    keys: [key = {}, ...others],
  } = (await call('/openid/v1/jwks', withChain(admin))).body as { keys: JsonWebKey[] };
  t.match(key, { ...decode(header), crv: 'P-384' });
  t.same(
    [key, ...others].map((each) => 'd' in each),
    [false, false, false, false],
    'no private key is published',
  );
  const published = { key, format: 'jwk', ...jwsOptions('ES384') } as const;
  t.ok(verify('sha384', Buffer.from(`${header}.${payload}`), published, Buffer.from(signature, 'base64url')));
});

await t.test('ID tokens are accepted with every RSA and ECDSA algorithm, but not with EdDSA', async (t) => {
  const curves: Readonly<Record<string, KeyType>> = { ES256: 'P-256', ES384: 'P-384', ES512: 'P-521' };
  const claims = { iss: issuerUrl, aud: 'naru', sub: 'jane', exp: Math.floor(Date.now() / 1000) + 3600 };
  for (const alg of ['RS', 'PS', 'ES'].flatMap((family) => [256, 384, 512].map((bits) => family + bits)))
    t.equal(await whoAmI(bearer(jwt(claims, alg, curves[alg] ?? 'RSA'))), 'jane', alg);
  t.equal(await whoAmI(bearer(jwt(claims, 'EdDSA', 'Ed25519'))), 401);
  t.equal(await whoAmI(bearer(jwt(claims, 'ES256', 'P-384'))), 401, 'an algorithm for another curve');
});

await t.test(
  'a CSR is created only if its signature is valid, and of an algorithm that Go verifies',
  slow,
  async (t) => {
    const requestOf = (type: KeyType, ...args: string[]): string =>
      opensslRequest({ type, args, subject: '/CN=a' }).request;
    const forged = (type: KeyType): string => {
      const bytes = Buffer.from(requestOf(type).replaceAll(/-----[^-]+-----/gu, ''), 'base64');
      // The common name is the only UTF8String.
      bytes.write('b', bytes.indexOf('\u000C\u0001a') + 2);
      return `-----BEGIN CERTIFICATE REQUEST-----\n${bytes.toString('base64')}\n-----END CERTIFICATE REQUEST-----\n`;
    };
    const pss = ['-sigopt', 'rsa_padding_mode:pss', '-sigopt', 'rsa_pss_saltlen:digest'];
    const unimplemented = 'x509: cannot verify signature: algorithm unimplemented';
    const cases: readonly (readonly [string, string?])[] = [
      ...[...keyTypes, 'P-224' as const].map((type) => [requestOf(type)] as const),
      ...['-sha1', '-sha384', '-sha512'].flatMap(
        (hash) => [[requestOf('RSA', hash)], [requestOf('P-256', hash)]] as const,
      ),
      ...['-sha256', '-sha384', '-sha512'].map((hash) => [requestOf('RSA', hash, ...pss)] as const),
      [requestOf('P-256', '-text')],
      [forged('RSA'), 'crypto/rsa: verification error'],
      [forged('P-256'), 'x509: ECDSA verification failure'],
      [forged('Ed25519'), 'x509: Ed25519 verification failure'],
      [requestOf('secp256k1'), 'x509: unsupported elliptic curve'],
      [requestOf('Ed448'), unimplemented],
      [requestOf('RSA', '-sha224'), unimplemented],
      [admin.key + requestOf('P-256'), 'PEM block type must be CERTIFICATE REQUEST'],
      [admin.cert.replaceAll('CERTIFICATE', 'CERTIFICATE REQUEST'), 'x509: malformed certificate request'],
    ];
    for (const [i, [pem, problem]] of cases.entries()) {
      const spec = { request: btoa(pem), signerName: 'kubernetes.io/kube-apiserver-client', usages: ['client auth'] };
      const path = '/apis/certificates.k8s.io/v1/certificatesigningrequests';
      const answer = await call(path, withChain(admin), { metadata: { name: `r${i}` }, spec });
      const causes = [{ field: 'spec.request', message: `Invalid value: "${spec.request}": ${problem}` }];
      t.match(
        answer,
        problem === undefined ? { status: 201 } : { status: 422, body: { details: { causes } } },
        `case ${i}`,
      );
    }
  },
);

await t.test('every certificate of a client CA file is a trust anchor, and nothing above it is', slow, async (t) => {
  const proxy = issue({ type: 'RSA' }, frontProxyCa);
  t.equal(await whoAmI({ ...withChain(proxy), headers: { 'x-remote-user': 'jane' } }), 'jane');
  t.equal(await whoAmI(withChain(proxy)), 401, "a front proxy's certificate is not a user's");

  const pinned = issue({ type: 'P-384' }, root);
  const validity = { notBeforeMs: 0, notAfterMs: Date.now() + 3_600_000 };
  const expired = newCertificate({ subject: [{ CN: ['expired'] }], isCa: true, ...validity, notAfterMs: 1000 }, root);
  file('clients.crt', upper.cert + pinned.cert + expired.cert);
  await options.tls?.clientCa?.refresh();
  t.equal(await whoAmI(withChain(admin)), 'P-256');
  t.equal(await whoAmI({ cert: admin.cert + lower.cert, key: admin.key }), 'P-256');
  t.equal(await whoAmI({ ...withChain(admin), headers: { 'x-remote-user': 'jane' } }), 'P-256');
  t.equal(await whoAmI(withChain(pinned)), 'P-384', 'the client certificate itself');
  const sibling = issue({ type: 'P-256' }, root);
  t.equal(await whoAmI({ cert: sibling.cert + upper.cert + root.cert, key: sibling.key }), 401, 'issued by the root');
  t.equal(await whoAmI(withChain(issue({ type: 'P-256' }, pinned))), 401, 'issued by a client');
  t.equal(await whoAmI(newCertificate({ subject: [{ CN: ['a'] }], ...validity }, expired)), 401, 'an expired CA');
});

await t.test('the API server does not start with service account keys that Kubernetes refuses', async (t) => {
  const path = file('ed25519.key', opensslKey({ type: 'Ed25519' }));
  for (const [flag, message] of [
    ['signing-key-file', /^--service-account-signing-key-file: a service account key must be RSA or EC/u],
    ['key-file', /^--service-account-key-file: data does not contain any valid RSA or ECDSA public keys/u],
  ] as const) {
    const refused = await toOptions(
      parseFlags(apiserverFlags, [...baseFlags.slice(0, -2), `--service-account-${flag}=${path}`]),
    );
    await t.rejects(async () => void stack.use(await start(refused, testEnvironment())), {
      name: 'UsageError',
      message,
    });
  }
});
