import { builtInResources, type UnstructuredObject } from '@naru/api';
import { nameProblems, nameRuleOf } from '@naru/api/rules';
import { encodePem, pemBlocks } from '@naru/component';
import { selfSignedCertificate, signingRequestFor } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { csrStrategy } from '../../src/registry/strategies/certificates/certificate-signing-request.ts';
import { validateSigning } from '../../src/registry/strategies/certificates/request-status.ts';
import { checkDefaults, checkErrors, context, objectOf, spec, strategyOf } from './strategy-fixture.ts';

const request = await signingRequestFor([{ CN: ['alice'] }]);

await t.test("a CSR records the requester's identity, not the one in its spec", (t) => {
  checkDefaults(t, [
    [
      'CertificateSigningRequest',
      { spec: { username: 'mallory', groups: ['system:masters'], signerName: 'a.io/b' } },
      spec,
      { username: 'alice', groups: ['devs'], signerName: 'a.io/b' },
    ],
  ]);
  t.end();
});

await t.test('the usages of a CSR must be unique', (t) => {
  checkErrors(t, [
    [
      'CertificateSigningRequest',
      { spec: { request, signerName: 'a.io/b', usages: ['signing', 'client auth', 'signing'] } },
      ['spec.usages[2]: Duplicate value: "signing"'],
    ],
  ]);
  t.end();
});

await t.test('the certificate of a CSR must parse', async (t) => {
  const { cert } = await selfSignedCertificate('alice');
  const der = pemBlocks(cert)[0]?.bytes ?? Buffer.alloc(0);
  const block = (...parts: Buffer[]): string => encodePem({ type: 'CERTIFICATE', bytes: Buffer.concat(parts) });
  for (const [pem, problem] of [
    [cert, undefined],
    [`before\n${cert}\nbetween\n${block(der, der)}after`, undefined],
    [cert.slice(0, 100), 'must contain at least one CERTIFICATE PEM block'],
    [block(der.subarray(0, -1)), 'x509: malformed certificate'],
    [block(der) + block(der, Buffer.of(0)), 'x509: malformed certificate'],
    [block(Buffer.from(cert)), 'x509: malformed certificate'],
    [block(), 'found CERTIFICATE PEM block containing 0 certificates'],
    [cert.replace('\n', '\nName: value\n\n'), 'no PEM block headers are permitted'],
    [cert.replaceAll('CERTIFICATE', 'KEY'), 'only CERTIFICATE PEM blocks are allowed, found "KEY"'],
  ] as const) {
    const old = objectOf('CertificateSigningRequest', {});
    const errors = validateSigning({ ...old, status: { certificate: btoa(pem) } }, old);
    t.strictSame(
      errors.map(({ detail }) => detail),
      problem === undefined ? [] : [problem],
    );
  }
});

await t.test('the name of a CSR may be any path segment', (t) => {
  const csr = builtInResources.find(({ resource }) => resource === 'certificatesigningrequests');
  if (csr === undefined) throw new Error('no such resource');
  t.strictSame(nameProblems('Bad_Name', nameRuleOf(csr)), []);
  t.strictSame(nameProblems('a.io/b', nameRuleOf(csr)), ["may not contain '/'"]);
  t.end();
});

await t.test('the conditions of a CSR get update and transition times', (t) => {
  const requestWith = (...conditions: object[]): UnstructuredObject => ({
    apiVersion: 'certificates.k8s.io/v1',
    kind: 'CertificateSigningRequest',
    metadata: { name: 'a' },
    status: { conditions },
  });
  const approved = { type: 'Approved', status: 'True' };
  const since = { lastTransitionTime: 'before', lastUpdateTime: 'before' };
  const object = requestWith({ ...approved, lastUpdateTime: 'given' }, { type: 'Failed', status: 'True' });
  csrStrategy.subresources?.['approval']?.prepareForUpdate(object, requestWith({ ...approved, ...since }), {
    now: 'now',
  });
  t.strictSame(object['status'], {
    conditions: [
      { ...approved, lastUpdateTime: 'given', lastTransitionTime: 'before' },
      { type: 'Failed', status: 'True', lastUpdateTime: 'now', lastTransitionTime: 'now' },
    ],
  });
  t.end();
});

await t.test(
  "a new CSR records the authenticated user's identity in place of the one that the client sent",
  async (t) => {
    const kind = 'CertificateSigningRequest';
    const identityFor = (user: typeof context.user): unknown => {
      const object = objectOf(kind, { spec: { username: 'x', uid: 'x', groups: ['x'], extra: { x: ['x'] } } });
      strategyOf(kind).prepareForCreate?.(object, { ...context, user });
      return spec(object);
    };
    t.same(identityFor(context.user), { username: 'alice', groups: ['devs'] });
    const details = { uid: '7', extra: { scopes: ['a'] } };
    t.same(identityFor({ ...context.user, ...details }), { username: 'alice', groups: ['devs'], ...details });
  },
);
