import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { parseFlags } from '@naru/component';
import { selfSignedCertificate } from '@naru/testkit';
import { apiserverFlags, toOptions } from '../src/flags.ts';

async function certificateOf(dir: string): Promise<string> {
  const argv = [
    '--etcd-servers=http://127.0.0.1:1',
    '--advertise-address=192.0.2.1',
    '--service-cluster-ip-range=10.0.0.0/24',
  ];
  const { tls } = await toOptions(parseFlags(apiserverFlags, [...argv, `--cert-dir=${dir}`]));
  return (tls?.certificate as { readonly current: { readonly cert: string } } | undefined)?.current.cert ?? '';
}

await t.test('--cert-dir gets a self-signed certificate once', async (t) => {
  const dir = join(t.testdir(), 'new');
  const cert = await certificateOf(dir);
  t.match(
    new X509Certificate(cert).subjectAltName,
    /kubernetes\.default\.svc.*192\.0\.2\.1.*127\.0\.0\.1.*10\.0\.0\.1/u,
  );
  t.equal(await certificateOf(dir), cert);
});

await t.test("the user's files are used, and never replaced", async (t) => {
  const { cert, key } = await selfSignedCertificate('own');
  const dir = t.testdir({ whole: { 'apiserver.crt': cert, 'apiserver.key': key }, half: { 'apiserver.key': key } });
  t.equal(await certificateOf(join(dir, 'whole')), cert);
  await t.rejects(certificateOf(join(dir, 'half')), { name: 'UsageError', message: /--cert-dir.*apiserver\.crt/u });
  t.equal(await readFile(join(dir, 'half', 'apiserver.key'), 'utf8'), key);
});
