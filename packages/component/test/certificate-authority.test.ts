import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import t from '@naru/testkit/tap';
import { selfSignedCertificate } from '@naru/testkit';
import { CertificateAuthority, CertificateSigner, DynamicTls, type KeyPairPem } from '../src/index.ts';

const cluster = await selfSignedCertificate('cluster-ca');
const frontProxy = await selfSignedCertificate('front-proxy-ca');
const serving = await selfSignedCertificate('server', ['127.0.0.1']);

async function issue(issuer: KeyPairPem, name: string, { isCa = false } = {}): Promise<KeyPairPem> {
  const signer = await CertificateSigner.load(issuer);
  const validity = { notBeforeMs: Date.now() - 60_000, notAfterMs: Date.now() + 3_600_000 };
  return await signer.issue({ subject: [{ CN: [name] }], isCa, ...validity });
}

/** The client certificate as a server sees it that trusts both CAs, as the API server does. */
async function presented(client: KeyPairPem, chain: readonly KeyPairPem[]): Promise<X509Certificate> {
  await using server = createServer({ ...serving, ca: [cluster.cert, frontProxy.cert], requestCert: true });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const accepted = once(server, 'secureConnection');
  const socket = connect({
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
    ca: serving.cert,
    key: client.key,
    cert: [client, ...chain].map(({ cert }) => cert).join('\n'),
  });
  await once(socket, 'secureConnect');
  const [peer] = (await accepted) as [TLSSocket];
  const certificate = peer.getPeerX509Certificate();
  peer.destroy();
  socket.destroy();
  if (certificate === undefined) throw new Error('no client certificate');
  return certificate;
}

/** Whether the cluster CA and the front proxy CA accept the client. */
async function acceptedBy(client: KeyPairPem, ...chain: readonly KeyPairPem[]): Promise<readonly boolean[]> {
  const certificate = await presented(client, chain);
  return [cluster, frontProxy].map(({ cert }) =>
    new CertificateAuthority(new DynamicTls({ ca: cert })).signed(certificate),
  );
}

await t.test('a client belongs to the CA that its chain leads to, in whatever order it is presented', async (t) => {
  t.strictSame(await acceptedBy(await issue(cluster, 'alice')), [true, false]);
  const upper = await issue(frontProxy, 'upper', { isCa: true });
  const lower = await issue(upper, 'lower', { isCa: true });
  const client = await issue(lower, 'proxy');
  t.strictSame(await acceptedBy(client, lower, upper), [false, true]);
  t.strictSame(await acceptedBy(client, upper, lower), [false, true]);
});

await t.test("appending another CA's public certificates does not make a client belong to it", async (t) => {
  const client = await issue(cluster, 'front-proxy-client');
  t.strictSame(await acceptedBy(client, frontProxy), [true, false], 'the CA certificate');
  t.strictSame(await acceptedBy(client, await issue(frontProxy, 'proxy')), [true, false], 'a leaf certificate');
  const namesake = await issue(frontProxy, 'cluster-ca', { isCa: true });
  t.strictSame(await acceptedBy(await issue(cluster, 'bob'), cluster, namesake), [true, false], "its issuer's name");
});

await t.test('only a CA certificate can be an intermediate of a chain', async (t) => {
  const authority = new CertificateAuthority(new DynamicTls({ ca: frontProxy.cert }));
  for (const isCa of [true, false]) {
    const intermediate = await issue(frontProxy, 'intermediate', { isCa });
    const { cert } = await issue(intermediate, 'proxy');
    // The chain is built directly, because a handshake would reject it first.
    const value = new X509Certificate(intermediate.cert);
    t.equal(authority.signed(Object.defineProperty(new X509Certificate(cert), 'issuerCertificate', { value })), isCa);
  }
});
