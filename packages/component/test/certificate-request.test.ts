import { createPublicKey, generateKeyPairSync, sign, X509Certificate } from 'node:crypto';
import { opensslRequest } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { CertificateSigner, encodePem, parseCertificateRequest, requestProblem, selfSign } from '../src/index.ts';
import { der, oid } from '../src/pki/der.ts';

const { privateKey } = generateKeyPairSync('ed25519');
const publicKey = createPublicKey(privateKey).export({ type: 'spki', format: 'der' });
const template = { subject: [{ CN: ['ca'] }], notBeforeMs: 0, notAfterMs: 1e12 };
const signer = await CertificateSigner.load(await selfSign(template));

/** A `spec.request` with a valid signature, one attribute in its subject, and a list of alternative names for each extension. */
function requestOf(attribute: readonly Buffer[], lists: readonly Buffer[] = [], trailer = ''): string {
  const subject = der('sequence', der('set', der('sequence', ...attribute)));
  const extensions = lists.map((each) => der('sequence', oid('2.5.29.17'), der('octetString', der('sequence', each))));
  const request = der('sequence', oid('1.2.840.113549.1.9.14'), der('set', der('sequence', ...extensions)));
  const content = der('sequence', der('integer', [0]), subject, publicKey, der(0xa0, request));
  const signature = der('bitString', [0], sign(null, content, privateKey));
  const bytes = Buffer.concat([
    der('sequence', content, der('sequence', oid('1.3.101.112')), signature),
    Buffer.from(trailer),
  ]);
  return btoa(encodePem({ type: 'CERTIFICATE REQUEST', bytes }));
}

const organization = oid('2.5.4.10');
const devs = [organization, der('utf8String', 'devs')];

await t.test(
  "OpenSSL's request is read, and its certificate has only the types of name that Kubernetes signs",
  async (t) => {
    const names =
      'DNS:a.example,RID:1.2.3,IP:10.0.0.1,IP:fd00:0:0:1::1,email:a@example.com,URI:spiffe://a/b,otherName:1.2.3;UTF8:x';
    const args = [
      '-utf8',
      '-addext',
      'keyUsage=critical,digitalSignature',
      '-addext',
      `subjectAltName=critical,${names}`,
    ];
    const field = btoa(opensslRequest({ type: 'P-256', args, subject: '/O=a/O=b/OU=c/CN=é' }).request);
    t.equal(requestProblem(field), undefined);
    const request = parseCertificateRequest(field);
    t.strictSame(request.requested, {
      commonName: 'é',
      organizations: ['a', 'b'],
      dnsNames: ['a.example'],
      ipAddresses: ['10.0.0.1', 'fd00:0:0:1::1'],
      emailAddresses: ['a@example.com'],
      uris: ['spiffe://a/b'],
    });
    t.equal(
      new X509Certificate(await signer.sign(request, template)).subjectAltName,
      'DNS:a.example, IP Address:10.0.0.1, IP Address:FD00:0:0:1:0:0:0:1, email:a@example.com, URI:spiffe://a/b',
    );
  },
);

await t.test('a T61String is read as Latin-1', async (t) => {
  const { requested } = parseCertificateRequest(requestOf([organization, der('t61String', [0x61, 0xe9])]));
  t.strictSame(requested.organizations, ['aé']);
});

await t.test('a name in BER does not reach the certificate unseen', async (t) => {
  const request = parseCertificateRequest(requestOf(devs, [der(0xa2, der('octetString', 'hidden.example'))]));
  t.equal(new X509Certificate(await signer.sign(request, template)).subjectAltName, undefined);
});

await t.test('a request is refused if its subject or names are not well-formed DER', async (t) => {
  const dns = der(0x82, 'a.example');
  t.equal(requestProblem(requestOf(devs, [dns])), undefined);
  const masters = der('utf8String', 'system:masters');
  const malformed = {
    'a constructed string': requestOf([organization, der(0x2c, masters)]),
    'a length that is not minimal': requestOf([Buffer.from('06810355040a', 'hex'), masters]),
    'a tag that is not minimal': requestOf([Buffer.from('1f060355040a', 'hex'), masters]),
    'a length beyond the end': requestOf([organization, masters.subarray(0, -1)]),
    'a value that is no string': requestOf([organization, der('bitString', [0], 'system:masters')]),
    'no value': requestOf([organization]),
    'invalid UTF-8': requestOf([organization, der('utf8String', [0xff])]),
    'half a character': requestOf([organization, der('bmpString', [0, 0x61, 0])]),
    'a DNS name that is not ASCII': requestOf(devs, [der(0x82, 'é.example')]),
    'trailing data': requestOf(devs, [], 'x'),
  };
  for (const [why, field] of Object.entries(malformed))
    t.equal(requestProblem(field), 'x509: malformed certificate request', why);
  t.equal(requestProblem(requestOf(devs, [der(0x87, [1, 2, 3])])), 'x509: cannot parse IP address of length 3');
  t.equal(
    requestProblem(requestOf(devs, [dns, dns])),
    'x509: certificate request contains duplicate requested extensions',
  );
});
