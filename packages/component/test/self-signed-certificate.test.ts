import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { alternativeNames, newCertificate } from '@naru/component';
import { storedServingCertificate } from '@naru/component/self-signed-certificate';
import { selfSignedCertificate } from '@naru/testkit';
import t from '@naru/testkit/tap';

const DAY_MS = 86_400_000;
const subject = { commonName: 'localhost', dnsNames: ['localhost'], nowMs: Date.UTC(2026, 0, 1) };

await t.test('a generated certificate in a directory is kept until it expires, and then renewed', async (t) => {
  const dir = t.testdir();
  let { nowMs } = subject;
  const tls = await storedServingCertificate({ dir, name: 'a' }, subject, () => nowMs);
  for (let year = 0; year < 2; year++) {
    nowMs += 364 * DAY_MS;
    t.equal(await tls.refresh(), false);
    nowMs += 2 * DAY_MS;
    t.equal(await tls.refresh(), true);
    const stored = await readFile(join(dir, 'a.crt'), 'utf8');
    t.equal(stored, tls.current.cert);
    t.ok(new X509Certificate(stored).validToDate.getTime() > nowMs);
  }
});

await t.test("a user's expired certificate is not replaced", async (t) => {
  const like = {
    subject: [{ CN: ['localhost'] }],
    names: alternativeNames(['localhost']),
    usages: ['server auth'],
    notBeforeMs: 0,
    notAfterMs: 1000,
  };
  for (const { cert, key } of [
    newCertificate(like, await selfSignedCertificate('ca')),
    newCertificate({ ...like, names: alternativeNames(['own.test']) }),
    newCertificate({ ...like, usages: [] }),
  ]) {
    const dir = t.testdir({ 'a.crt': cert, 'a.key': key });
    await (await storedServingCertificate({ dir, name: 'a' }, subject)).refresh();
    t.equal(await readFile(join(dir, 'a.crt'), 'utf8'), cert);
  }
});
