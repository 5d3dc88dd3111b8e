import { createPrivateKey, X509Certificate } from 'node:crypto';
import { UsageError } from '@naru/component';
import t from '@naru/testkit/tap';
import { ClusterCredentials } from '../src/cluster-credentials.ts';

const credentials = new ClusterCredentials();
const ca = new X509Certificate(credentials.ca.cert);

await t.test('OpenSSL verifies client certificates of every encoded length', async (t) => {
  for (const length of [1, 100, 127, 128, 255, 256, 70_000]) {
    const user = 'é'.repeat(length >> 1) + 'x'.repeat(length % 2);
    const { cert, key } = credentials.issue({ user, groups: ['a', 'b'] });
    const certificate = new X509Certificate(cert);
    t.ok(
      certificate.checkIssued(ca) &&
        certificate.verify(ca.publicKey) &&
        certificate.checkPrivateKey(createPrivateKey(key)),
    );
    t.ok(certificate.subject === `O=a\nO=b\nCN=${user}`, `a name of ${length} bytes`);
    t.same([certificate.ca, certificate.keyUsage], [false, ['1.3.6.1.5.5.7.3.2']]);
  }
});

await t.test('a serving certificate names its hosts, and is valid at any virtual time', async (t) => {
  const certificate = new X509Certificate(credentials.issue({ hosts: ['localhost', '127.0.0.1', '::1'] }).cert);
  t.equal(certificate.subjectAltName, 'DNS:localhost, IP Address:127.0.0.1, IP Address:0:0:0:0:0:0:0:1');
  t.same(certificate.keyUsage, ['1.3.6.1.5.5.7.3.1']);
  for (const each of [certificate, ca])
    t.same([each.validFromDate.getTime(), each.validToDate.getUTCFullYear()], [0, 9999]);
  t.ok(ca.ca && ca.verify(ca.publicKey));
});

await t.test('a subject needs a name, and clusters share no key', async (t) => {
  t.throws(() => credentials.issue({ user: '' }), UsageError);
  t.throws(() => credentials.issue({ hosts: [] }), UsageError);
  const other = new ClusterCredentials();
  t.notOk(new X509Certificate(other.issue({ user: 'jane' }).cert).verify(ca.publicKey));
  t.not(other.serviceAccountKey, credentials.serviceAccountKey);
});
