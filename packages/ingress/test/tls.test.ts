// TLS with keys and certificates that openssl made. All tests share one ingress.
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { createServer as createHttpsServer } from 'node:https';
import { connect as connectTcp } from 'node:net';
import { Duplex } from 'node:stream';
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { customResourceDefinitions, endpointSlices, secrets } from '@naru/api';
import { DynamicTls, type KeyPairPem } from '@naru/component';
import { findProxy } from '@naru/node';
import {
  opensslAuthority,
  opensslCertificate,
  opensslKey,
  settle,
  type OpensslCertificate,
  type OpensslKeyOptions,
} from '@naru/testkit';
import t from '@naru/testkit/tap';
import { gateways, httpRoutes } from '../src/plan/gateway/objects.ts';
import { apiVersion, definitionOf, gatewayResources, reasons, ruleTo } from './gateway-fixtures.ts';
import { IngressFixture, nginx, rule } from './ingress-fixture.ts';
import { underTest } from './proxy-under-test.ts';

const root = opensslAuthority({ name: 'root', type: 'RSA' });
const intermediate = opensslAuthority({ name: 'intermediate', type: 'P-384' }, root);

function issue(name: string, key: OpensslKeyOptions, issuer = root): KeyPairPem {
  const hosts = [`${name}.test`, `${name}.gateway.test`];
  return withChain(opensslCertificate({ ...key, subject: `/CN=${name}`, hosts }, issuer));
}

const withChain = ({ chain, key }: OpensslCertificate): KeyPairPem => ({ cert: chain, key });

/** Each is the Secret of the Ingress host NAME.test and of the Gateway listener NAME.gateway.test. */
const pairs = {
  'rsa-pkcs1': issue('rsa-pkcs1', { type: 'RSA', format: 'PKCS#1' }, intermediate),
  'rsa-pkcs8': issue('rsa-pkcs8', { type: 'RSA' }),
  'p256-sec1': issue('p256-sec1', { type: 'P-256', format: 'SEC1' }),
  'p256-pkcs8': issue('p256-pkcs8', { type: 'P-256' }, intermediate),
  'p384-parameters': issue('p384-parameters', { type: 'P-384', format: 'SEC1 with parameters' }),
  ed25519: issue('ed25519', { type: 'Ed25519' }, intermediate),
};
const defaultIssuer = opensslAuthority({ name: 'default issuer', type: 'P-256' }, root);
const defaults = {
  ECDSA: issue('default-ecdsa', { type: 'P-256', format: 'SEC1 with parameters' }, defaultIssuer),
  RSA: issue('default-rsa', { type: 'RSA', format: 'PKCS#1' }, defaultIssuer),
  Ed25519: issue('default-ed25519', { type: 'Ed25519' }),
};
const clients = {
  'TLS 1.2': { maxVersion: 'TLSv1.2' },
  'TLS 1.3': { minVersion: 'TLSv1.3' },
  // The only key share is for the first group, which no proxy enables.
  'a HelloRetryRequest': { minVersion: 'TLSv1.3', ecdhCurve: 'brainpoolP256r1tls13:P-256' },
} satisfies Record<string, ConnectionOptions>;

const defaultCertificate = new DynamicTls(defaults.ECDSA);
const addresses = { publishAddress: '127.0.0.1', podNetworkAddress: '127.0.0.1' };
await using fixture = await IngressFixture.start({ ...addresses, ingressClass: 'naru', defaultCertificate });
const { client, ingress } = fixture;
const namespace = 'default';
const found = underTest.nativeProxy && (await findProxy(underTest.nativeProxy.name, underTest.nativeProxy.program));
const protocol = found?.avoidsHttp2 === undefined ? 'h2' : 'http/1.1';

async function open(servername: string, options: ConnectionOptions = {}): Promise<TLSSocket> {
  const target = { host: '127.0.0.1', port: ingress.httpsPort, servername };
  const socket = connect({ ...target, rejectUnauthorized: false, ALPNProtocols: ['h2', 'http/1.1'], ...options });
  await once(socket, 'secureConnect');
  return socket;
}

/** The negotiated protocol, and the subject of each certificate that the proxy sends. An empty name sends no SNI. */
async function handshake(servername: string, options: ConnectionOptions = {}): Promise<string> {
  const socket = await open(servername, options);
  const sent = [];
  for (let each = socket.getPeerX509Certificate(); each !== undefined; each = each.issuerCertificate)
    sent.push(each.subject);
  socket.destroy();
  return [socket.alpnProtocol, ...sent].join(' ');
}

/** What `handshake` returns for a host with this certificate. */
const served = ({ cert }: KeyPairPem): string =>
  [protocol, ...cert.split(/(?=-----BEGIN)/u).map((each) => new X509Certificate(each).subject)].join(' ');

async function applied(): Promise<void> {
  await settle();
  await ingress.configured();
}

/** Creates the Secret NAME for each entry, and an Ingress with the hosts NAME.test. */
async function expose(entries: Readonly<Record<string, KeyPairPem>>): Promise<void> {
  const names = Object.keys(entries);
  for (const [name, { cert, key }] of Object.entries(entries))
    await fixture.secret(name, { 'tls.crt': cert, 'tls.key': key }, 'kubernetes.io/tls');
  await fixture.apply(String(names[0]), {
    rules: names.map((name) => rule(`${name}.test`, { '/': 'web' })),
    tls: names.map((name) => ({ hosts: [`${name}.test`], secretName: name })),
  });
  await applied();
}

/** Creates a Gateway with a listener NAME.gateway.test for each list of Secrets, named after the first. */
async function newGateway(name: string, lists: readonly (readonly string[])[]) {
  const listeners = lists.map((names, i) => ({
    name: `l${i}`,
    hostname: `${names[0]}.gateway.test`,
    port: 443,
    protocol: 'HTTPS',
    tls: { certificateRefs: names.map((each) => ({ name: each })) },
  }));
  const metadata = { name, namespace };
  await client.create(gateways, {
    apiVersion,
    kind: 'Gateway',
    metadata,
    spec: { gatewayClassName: 'naru', listeners },
  });
  const spec = { parentRefs: [{ name }], rules: [ruleTo('web')] };
  await client.create(httpRoutes, { apiVersion, kind: 'HTTPRoute', metadata, spec });
  const statuses = await fixture.advanceUntil(
    async () => (await client.get(gateways, name, { namespace })).status?.listeners ?? false,
  );
  await applied();
  return statuses.map(({ conditions }) => reasons(conditions)['ResolvedRefs']);
}

await fixture.service('web');
for (const resource of gatewayResources) await client.create(customResourceDefinitions, definitionOf(resource));
await expose(pairs);
await newGateway(
  'web',
  Object.keys(pairs).map((name) => [name]),
);
/** The port behind the Gateway's own address. */
const gatewayPort = await fixture.advanceUntil(async () => {
  const { items } = await client.list(endpointSlices, { namespace });
  return items.flatMap(({ ports = [] }) => ports).find(({ name }) => name !== 'http')?.port ?? false;
});

for (const [type, fallback] of Object.entries(defaults))
  await t.test(`each host gets its own chain and HTTP/2 if the default certificate has an ${type} key`, async (t) => {
    defaultCertificate.use(fallback);
    await applied();
    for (const [title, options] of Object.entries(clients)) {
      for (const [name, pair] of Object.entries(pairs))
        t.equal(await handshake(`${name}.test`, options), served(pair), `${name}, ${title}`);
      for (const name of ['other.test', ''])
        t.equal(await handshake(name, options), served(fallback), `server name "${name}", ${title}`);
    }
  });

await t.test('each listener of a Gateway gets its chain, on the shared port and at its own address', async (t) => {
  defaultCertificate.use(defaults.ECDSA);
  await applied();
  for (const [name, pair] of Object.entries(pairs)) {
    const host = `${name}.gateway.test`;
    t.equal((await fixture.get(host, '/', { tls: root.cert })).seen?.service, 'web', name);
    for (const [title, options] of Object.entries(clients))
      t.equal(await handshake(host, { ...options, port: gatewayPort }), served(pair), `${name}, ${title}`);
  }
  t.equal(await handshake('', { port: gatewayPort }), served(defaults.ECDSA), 'no server name');
});

await t.test('a ClientHello can arrive in several TCP segments', async (t) => {
  const tcp = connectTcp({ host: '127.0.0.1', port: ingress.httpsPort, noDelay: true });
  const socket = new Duplex({
    read: () => undefined,
    write(chunk: Buffer, _encoding, done) {
      const sendFrom = (start: number): void =>
        start >= chunk.length
          ? done()
          : void tcp.write(chunk.subarray(start, 4 * start + 3), () => setImmediate(sendFrom, 4 * start + 3));
      sendFrom(0);
    },
  });
  t.teardown(() => void tcp.destroy());
  tcp.on('data', (chunk) => socket.push(chunk));
  t.equal(await handshake('rsa-pkcs1.test', { socket }), served(pairs['rsa-pkcs1']));
});

await t.test('a session is resumed, with HTTP/2', async (t) => {
  for (const [title, options] of Object.entries(clients))
    for (const name of ['rsa-pkcs1.test', 'other.test']) {
      const first = connect({
        ...options,
        host: '127.0.0.1',
        port: ingress.httpsPort,
        servername: name,
        rejectUnauthorized: false,
      });
      const [session] = (await once(first.resume(), 'session')) as [Buffer];
      const second = await open(name, { ...options, session });
      t.same([second.isSessionReused(), second.alpnProtocol], [true, protocol], `${name}, ${title}`);
      for (const each of [first, second]) each.destroy();
    }
});

await t.test('an HTTPS backend can have each key type, with TLS 1.2 and 1.3', async (t) => {
  const ports: number[] = [];
  for (const pair of Object.values(defaults))
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const pod = String(ports.length);
      ports.push(await fixture.listen(createHttpsServer({ ...pair, maxVersion }, (_, response) => response.end(pod))));
    }
  await fixture.service('secure', ports);
  const rules = [rule('secure.test', { '/': 'secure' })];
  await fixture.apply('secure', { rules }, nginx({ 'backend-protocol': 'HTTPS' }));
  const answers = await Promise.all(ports.map(async () => (await fixture.get('secure.test')).body));
  t.same(answers.sort(), Object.keys(ports));
});

await t.test('a Secret can be renewed with another key type', async (t) => {
  const name = 'p256-pkcs8';
  for (const pair of [pairs['rsa-pkcs8'], pairs[name]]) {
    const data = { 'tls.crt': btoa(pair.cert), 'tls.key': btoa(pair.key) };
    await client.update(secrets, { ...(await client.get(secrets, name, { namespace })), data });
    await applied();
    for (const host of [`${name}.test`, `${name}.gateway.test`]) t.equal(await handshake(host), served(pair), host);
  }
});

await t.test('a Secret can hold the key and the chain in one file, or have other line endings', async (t) => {
  const pair = pairs['rsa-pkcs1'];
  const { cert, key } = pair;
  const spellings = {
    'key-first': { cert: key + cert, key: key + cert },
    'key-last': { cert: cert + key, key: cert + key },
    'ca-in-key': { cert, key: root.cert + key },
    crlf: { cert: cert.replaceAll('\n', '\r\n'), key: key.replaceAll('\n', '\r\n') },
    trimmed: { cert: cert.trim(), key: key.trim() },
    'bag-attributes': { cert: cert.replaceAll('-----BEGIN', 'Bag Attributes\n    localKeyID: 01\n$&'), key },
    bom: { cert: `\uFEFF${cert}`, key: `\uFEFF${key}` },
  };
  await expose(spellings);
  for (const name of Object.keys(spellings)) t.equal(await handshake(`${name}.test`), served(pair), name);
});

await t.test('the host of an invalid Secret gets the default certificate, and other hosts keep theirs', async (t) => {
  const { cert, key } = pairs['p256-sec1'];
  const invalid = {
    'other-key': { cert, key: opensslKey({ type: 'P-256', keyName: 'other' }) },
    'other-key-type': { cert, key: opensslKey({ type: 'RSA' }) },
    'no-key': { cert, key: '' },
    'no-certificate': { cert: '', key },
    garbage: { cert: 'garbage', key: 'garbage' },
    'broken-chain': { cert: cert + intermediate.cert.slice(0, 200), key },
    'rsa-1024': issue('rsa-1024', { type: 'RSA-1024' }),
  };
  const names = Object.keys(invalid);
  await expose(invalid);
  for (const name of names) t.equal(await handshake(`${name}.test`), served(defaults.ECDSA), name);
  for (const [name, pair] of Object.entries(pairs)) t.equal(await handshake(`${name}.test`), served(pair), name);
  const lists = [...names.map((name) => [name]), ['rsa-pkcs8', 'p256-sec1']];
  t.same(
    await newGateway('invalid', lists),
    lists.map(() => 'False InvalidCertificateRef'),
    'a Gateway reports them, and a listener with several certificateRefs',
  );
});
