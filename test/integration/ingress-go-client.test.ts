// Go prefers other signature algorithms than OpenSSL does, and has its own verification of chains.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { opensslAuthority, opensslCertificate } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { IngressFixture, rule } from '../../packages/ingress/test/ingress-fixture.ts';
import { ensureKubectl } from '../../scripts/programs.ts';

const run = promisify(execFile);
const kubectl = await ensureKubectl();

await t.test('kubectl verifies hosts of the ingress that have RSA, ECDSA and Ed25519 keys', slow, async (t) => {
  const root = opensslAuthority({ name: 'root', type: 'RSA' });
  const intermediate = opensslAuthority({ name: 'intermediate', type: 'P-384' }, root);
  const dir = t.testdir({ 'ca.crt': root.cert, kubeconfig: '' });
  await using fixture = await IngressFixture.start();
  await fixture.service('web');
  const hosts: string[] = [];
  for (const type of ['RSA', 'P-384', 'Ed25519'] as const) {
    const host = `${type.toLowerCase()}.test`;
    const { chain, key } = opensslCertificate({ type, subject: `/CN=${host}`, hosts: [host] }, intermediate);
    await fixture.secret(host, { 'tls.crt': chain, 'tls.key': key }, 'kubernetes.io/tls');
    hosts.push(host);
  }
  const tls = hosts.map((host) => ({ hosts: [host], secretName: host }));
  await fixture.apply('web', { tls, rules: [rule(undefined, { '/': 'web' })] });
  await fixture.ingress.configured();
  for (const host of hosts) {
    const { stdout } = await run(kubectl, [
      `--kubeconfig=${join(dir, 'kubeconfig')}`,
      `--server=https://127.0.0.1:${fixture.ingress.httpsPort}`,
      `--tls-server-name=${host}`,
      `--certificate-authority=${join(dir, 'ca.crt')}`,
      // Without credentials, kubectl asks for a password.
      '--token=none',
      'get',
      '--raw=/',
    ]);
    t.match(JSON.parse(stdout), { service: 'web' }, host);
  }
});
