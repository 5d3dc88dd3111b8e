/** A user's own CAs and service account key in the data directory. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { certificatesOf, readTlsFiles } from '@naru/component';
import { opensslAuthority, opensslKey } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { HealthProbe } from '../src/health/health-probe.ts';

const DAY_MS = 86_400_000;

const root = opensslAuthority({ name: 'root', type: 'RSA', format: 'PKCS#1' });
const intermediate = opensslAuthority({ name: 'cluster', type: 'P-384', format: 'SEC1 with parameters' }, root);
const ed25519 = opensslAuthority({ name: 'store', type: 'Ed25519' });

const pki = {
  'ca.crt': intermediate.cert + root.cert,
  'ca.key': intermediate.key,
  etcd: { 'ca.crt': ed25519.cert + root.cert, 'ca.key': ed25519.key },
  'front-proxy-ca.crt': root.cert,
  'front-proxy-ca.key': root.key,
  'sa.key': opensslKey({ type: 'P-521', format: 'SEC1' }),
};

async function ensure(dir: string, days: number): Promise<void> {
  await ensureClusterPki({
    dir: join(dir, 'pki'),
    kubeconfigDir: dir,
    server: 'https://127.0.0.1:6443',
    apiserverHosts: ['127.0.0.1'],
    storeMembers: [{ name: 'kv-1', hosts: ['127.0.0.1'] }],
    nodes: [],
    nowMs: Date.now() + days * DAY_MS,
  });
}

await t.test('RSA, ECDSA and Ed25519 CAs issue the certificates, and only root CAs are renewed', async (t) => {
  const dir = t.testdir({ pki });
  const read = async (name: string): Promise<string> => await readFile(join(dir, 'pki', name), 'utf8');
  await ensure(dir, 0);
  for (const [name, ca] of [
    ['apiserver', intermediate],
    ['apiserver-etcd-client', ed25519],
    ['front-proxy-client', root],
  ] as const) {
    const [issued, issuer] = [new X509Certificate(await read(`${name}.crt`)), new X509Certificate(ca.cert)];
    t.ok(issued.checkIssued(issuer) && issued.verify(issuer.publicKey), name);
  }

  await ensure(dir, 25);
  t.equal(await read('ca.crt'), pki['ca.crt']);
  const [renewed, ...others] = certificatesOf(await read('etcd/ca.crt'));
  t.ok(renewed?.verify(new X509Certificate(ed25519.cert).publicKey));
  t.ok(Number(renewed?.validToDate) > Date.now() + 365 * DAY_MS);
  t.same(others.map(String), [root.cert], 'the rest of the bundle stays');

  await t.rejects(ensure(dir, 31), /ca\.crt expired on .* have its issuer renew it/u);
});

await t.test('the health checks trust an intermediate CA without its root', async (t) => {
  const own = { 'ca.crt': intermediate.cert, 'ca.key': intermediate.key };
  const dir = t.testdir({ pki: { ...pki, ...own, etcd: own } });
  await ensure(dir, 0);
  const path = join(dir, 'pki', 'apiserver');
  const serving = await readTlsFiles({ cert: `${path}.crt`, key: `${path}.key` });
  await using server = createServer(serving, (_request, response) => response.end('ok'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const healthUrl = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await using probe = await HealthProbe.open({ server: healthUrl, storeEndpoints: [], pki: join(dir, 'pki') });
  for (const role of ['kv', 'apiserver'] as const) t.equal(await probe.healthStatus({ role, healthUrl }), 200, role);
});

await t.test('an Ed25519 service account key is refused', async (t) => {
  const dir = t.testdir({ pki: { ...pki, 'sa.key': ed25519.key } });
  await t.rejects(ensure(dir, 0), /sa\.key: a service account key must be RSA or EC/u);
});
