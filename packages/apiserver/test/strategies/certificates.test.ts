import { builtInResources, type UnstructuredObject } from '@naru/api';
import { nameProblems, nameRuleOf } from '@naru/api/rules';
import { signingRequestFor } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { csrStrategy } from '../../src/registry/strategies/certificates/certificate-signing-request.ts';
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
