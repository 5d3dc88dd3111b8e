/** The certificate writer, with OpenSSL and @peculiar/x509 as independent readers. */
import 'reflect-metadata';
import { generateKeyPairSync, X509Certificate, type KeyObject } from 'node:crypto';
import * as x509 from '@peculiar/x509';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import {
  alternativeNames,
  CertificateSigner,
  newCertificate,
  newCertificateRequest,
  parseCertificateRequest,
  requestProblem,
  selfSign,
  type AlternativeName,
} from '../src/index.ts';

const template = { subject: [{ CN: ['a'] }], notBeforeMs: 0, notAfterMs: 1e12, hasKeyIdentifier: true };
const hex = (bytes: ArrayBuffer | undefined): string => Buffer.from(bytes ?? new ArrayBuffer(0)).toString('hex');
const extensionOf = (cert: string, type: string): string =>
  hex(new x509.X509Certificate(cert).getExtension(type)?.rawData);
const pemOf = (key: KeyObject): string => key.export({ type: 'pkcs8', format: 'pem' }).toString();

await t.test('a CA of each key type issues certificates that still verify after its renewal', async (t) => {
  const keys = [
    generateKeyPairSync('rsa', { modulusLength: 2048 }),
    generateKeyPairSync('ed25519'),
    ...['P-256', 'P-384', 'P-521'].map((namedCurve) => generateKeyPairSync('ec', { namedCurve })),
  ];
  for (const { privateKey } of keys) {
    const ca = await selfSign({ ...template, isCa: true }, pemOf(privateKey));
    const signer = await CertificateSigner.load(ca);
    const issued = new X509Certificate((await signer.issue({ ...template, subject: [{ CN: ['b'] }] })).cert);
    for (const cert of [ca.cert, await signer.renew({ ...template, isCa: true })]) {
      const issuer = new X509Certificate(cert);
      t.ok(issuer.ca && issued.checkIssued(issuer) && issued.verify(issuer.publicKey));
      const expected = await x509.SubjectKeyIdentifierExtension.create(new x509.X509Certificate(cert).publicKey);
      t.equal(extensionOf(cert, expected.type), hex(expected.rawData));
    }
  }
  await t.rejects(selfSign(template, pemOf(generateKeyPairSync('ed448').privateKey)), /unsupported key type ed448/u);
});

await t.test("a certificate repeats the name and key identifier of another tool's CA", async (t) => {
  const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
  const keys = await crypto.subtle.generateKey(algorithm, true, ['sign']);
  const ca = await x509.X509CertificateGenerator.createSelfSigned({
    name: new x509.Name([{ CN: [{ bmpString: 'ca' }] }]),
    keys,
    signingAlgorithm: algorithm,
    extensions: [new x509.BasicConstraintsExtension(true), new x509.SubjectKeyIdentifierExtension('0102')],
  });
  const key = x509.PemConverter.encode(await crypto.subtle.exportKey('pkcs8', keys.privateKey), 'PRIVATE KEY');
  const issued = new x509.X509Certificate(newCertificate(template, { cert: ca.toString('pem'), key }).cert);
  t.equal(hex(issued.issuerName.toArrayBuffer()), hex(ca.subjectName.toArrayBuffer()));
  t.equal(issued.getExtension(x509.AuthorityKeyIdentifierExtension)?.keyId, '0102');
});

await t.test('a subject is written literally', async (t) => {
  for (const name of [String.raw`CORP\jane`, '#0c0161', 'a "b" c']) {
    const { cert } = await selfSign({ ...template, subject: [{ CN: [name] }] });
    t.equal(new X509Certificate(cert).toLegacyObject().subject?.CN, name);
  }
});

await t.test('times on both sides of 2050 are read back', async (t) => {
  for (const time of ['1970-01-01T00:00:00Z', '2049-12-31T23:59:59Z', '2050-01-01T00:00:00Z']) {
    const { cert } = newCertificate({ ...template, notAfterMs: Date.parse(time) + 999 });
    t.same(new X509Certificate(cert).validToDate, new Date(time));
  }
});

await t.test('key usages are encoded as the library does', async (t) => {
  const { digitalSignature, keyEncipherment, keyCertSign, cRLSign, keyAgreement, decipherOnly } = x509.KeyUsageFlags;
  for (const [usages, flags] of [
    [['signing'], [digitalSignature]],
    [
      ['key encipherment', 'digital signature', 'server auth'],
      [keyEncipherment, digitalSignature],
    ],
    [
      ['cert sign', 'crl sign'],
      [keyCertSign, cRLSign],
    ],
    [
      ['key agreement', 'decipher only'],
      [keyAgreement, decipherOnly],
    ],
  ] as const) {
    const expected = new x509.KeyUsagesExtension(
      [...flags].reduce((all, each) => all | each),
      true,
    );
    t.equal(extensionOf(newCertificate({ ...template, usages }).cert, expected.type), hex(expected.rawData));
  }
});

await t.test('alternative names pass through a request into its certificate', async (t) => {
  const signer = await CertificateSigner.load(await selfSign({ ...template, isCa: true }));
  const addresses = ['::', '::1', '1::', '::ffff:1.2.3.4', ...fc.sample(fc.ipV6(), propertyRuns(20))];
  const { cert } = newCertificate({ ...template, names: alternativeNames(addresses) });
  for (const address of addresses) t.equal(new X509Certificate(cert).checkIP(address), address);
  const lists: AlternativeName[][] = [
    alternativeNames(['example.com', '10.0.0.1', 'fd00::1']),
    [
      { type: 'email', value: 'a@example.com' },
      { type: 'url', value: 'spiffe://a/b' },
    ],
  ];
  for (const names of lists) {
    const field = btoa((await newCertificateRequest([], names)).request);
    t.equal(requestProblem(field), undefined);
    const request = parseCertificateRequest(field);
    const expected = new x509.SubjectAlternativeNameExtension(names);
    t.equal(extensionOf(await signer.sign(request, template), expected.type), hex(expected.rawData));
  }
});
