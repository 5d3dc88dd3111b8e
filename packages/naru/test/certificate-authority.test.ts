import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import t from '@naru/testkit/tap';
import { selfSign } from '@naru/component';
import { CertificateAuthority } from '../src/pki/certificate-authority.ts';

/** Made by `openssl req -x509` for this test. The subject is in UTF8String, and the key identifier is not a hash of the key. */
const opensslCa = {
  cert: `-----BEGIN CERTIFICATE-----
MIIBaTCCAQ6gAwIBAgIUdiW/zm/R+MvUEFPIAdvj6pmwxEcwCgYIKoZIzj0EAwIw
HzEQMA4GA1UECgwHZXhhbXBsZTELMAkGA1UEAwwCY2EwIBcNMjYxMjI2MDkwMTQ3
WhgPMjEyNjEyMDIwOTAxNDdaMB8xEDAOBgNVBAoMB2V4YW1wbGUxCzAJBgNVBAMM
AmNhMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEn+BXMhsJKeiMF5gApoFHOqZl
cDhhT8jljkd7Tb4xE/5WHTqDnBia/uJFxXhgqymgLIejWmxIY18+pe9CfVMOZaMm
MCQwDwYDVR0TAQH/BAUwAwEB/zARBgNVHQ4ECgQIAQIDBAUGBwgwCgYIKoZIzj0E
AwIDSQAwRgIhANAM/Gq2c4L5GSWeYeFrSSLOd2noUnVxlR/DrrlP4zzwAiEA7BRC
XU9ENnhfu1HFgUBwbl5P5kbBfZrPRR2lDyw57JM=
-----END CERTIFICATE-----`,
  key: `-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg3IGXARNNWu85x0YF
ai+/nSw+YzGq2QpDEY4gfgyGl0mhRANCAASf4FcyGwkp6IwXmACmgUc6pmVwOGFP
yOWOR3tNvjET/lYdOoOcGJr+4kXFeGCrKaAsh6NabEhjXz6l70J9Uw5l
-----END PRIVATE KEY-----`,
};
/** The DER encoding of its subject, O=example,CN=ca. */
const subject = Buffer.from('301f3110300e060355040a0c076578616d706c65310b300906035504030c026361', 'hex');

const request = { commonName: 'jane', usages: ['client'] } as const;

function isIssuedBy(cert: string, ca: string): boolean {
  const [leaf, issuer] = [new X509Certificate(cert), new X509Certificate(ca)];
  return leaf.checkIssued(issuer) && leaf.verify(issuer.publicKey);
}

await t.test("an imported CA's name encoding and key identifier are preserved, also by renewal", async (t) => {
  const ca = await CertificateAuthority.load(opensslCa);
  const { cert } = await ca.issue(request);
  const renewed = (await ca.renewed(Date.now())).pem.cert;
  // Go, and so kubectl, compares names byte for byte.
  for (const each of [opensslCa.cert, cert, renewed]) t.ok(new X509Certificate(each).raw.includes(subject));
  t.ok(isIssuedBy(cert, opensslCa.cert));
  t.ok(isIssuedBy(cert, renewed));
});

await t.test('an imported CA may have an RSA key, as upstream allows', async (t) => {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const template = { subject: [{ CN: ['ca'] }], notBeforeMs: 0, notAfterMs: Date.now() + 60_000, isCa: true };
  const pem = await selfSign(template, privateKey.export({ type: 'pkcs1', format: 'pem' }).toString());
  const ca = await CertificateAuthority.load(pem);
  t.ok(isIssuedBy((await ca.issue(request)).cert, pem.cert));
});

await t.test('PEM texts end with a newline, so that files can be concatenated', async (t) => {
  const ca = await CertificateAuthority.create('ca');
  for (const { cert, key } of [ca.pem, await ca.issue(request)])
    for (const text of [cert, key]) t.match(text, /-----\n$/u);
});
