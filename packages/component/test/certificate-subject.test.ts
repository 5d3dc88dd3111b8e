import { X509Certificate } from 'node:crypto';
import { signingRequestFor, TestAuthority, type SubjectFields } from '@naru/testkit';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { parseCertificateRequest, readSubject, type CertificateSubject } from '../src/index.ts';

const authority = await TestAuthority.create('ca');

async function readBoth(
  subject: SubjectFields,
): Promise<{ readonly certified: CertificateSubject; readonly requested: CertificateSubject }> {
  const { cert } = await authority.issue({ subject });
  const { requested } = parseCertificateRequest(await signingRequestFor(subject));
  return {
    certified: readSubject(new X509Certificate(cert).toLegacyObject().subject),
    requested: { commonName: requested.commonName, organizations: requested.organizations },
  };
}

await t.test('the last of several common names is used, in a certificate and in a CSR', async (t) => {
  const subject = [{ CN: ['system:node:a'] }, { O: ['x'] }, { CN: ['system:node:b'] }, { O: ['y'] }];
  const { certified, requested } = await readBoth(subject);
  t.same(certified, { commonName: 'system:node:b', organizations: ['x', 'y'] });
  t.same(requested, certified);
  t.same(readSubject(undefined), { commonName: '', organizations: [] });
});

await t.test('a CSR and its certificate yield the same subject in every string encoding', async (t) => {
  const text = fc.string({ unit: 'binary', minLength: 1, maxLength: 30 });
  const ascii = fc.stringMatching(/^[a-z:]{1,30}$/u);
  const value = fc.oneof(
    text,
    text.map((utf8String) => ({ utf8String })),
    ascii.map((bmpString) => ({ bmpString })),
    ascii.map((universalString) => ({ universalString })),
    ascii.map((printableString) => ({ printableString })),
    ascii.map((ia5String) => ({ ia5String })),
  );
  const field = fc.oneof(
    value.map((each) => ({ CN: [each] })),
    value.map((each) => ({ O: [each] })),
    ascii.map((each) => ({ OU: [each] })),
  );
  const property = fc.asyncProperty(fc.array(field, { minLength: 1, maxLength: 5 }), async (subject) => {
    const { certified, requested } = await readBoth(subject);
    t.same(requested, certified);
  });
  await fc.assert(property, propertyRuns(60));
});

await t.test('a malformed CSR is refused', async (t) => {
  const { cert } = await authority.issue({ subject: [{ CN: ['x'] }] });
  t.throws(() => parseCertificateRequest(''), /PEM block type must be CERTIFICATE REQUEST/u);
  t.throws(() => parseCertificateRequest(btoa(cert)), /PEM block type must be CERTIFICATE REQUEST/u);
  const pem = '-----BEGIN CERTIFICATE REQUEST-----\nMAA=\n-----END CERTIFICATE REQUEST-----\n';
  t.throws(() => parseCertificateRequest(btoa(pem)), /malformed certificate request/u);
});

await t.test("a certificate's subject may carry the user's UID", async (t) => {
  const { certified } = await readBoth([{ CN: ['a'] }, { '1.3.6.1.4.1.57683.2': ['uid-1'] }]);
  t.same(certified, { commonName: 'a', organizations: [], uids: ['uid-1'] });
});
