import { certificateSigningRequests } from '@naru/api';
import t from '@naru/testkit/tap';
import { certificateSigning } from '../../src/admission/certificates.ts';
import type { Authorizer } from '../../src/authorization/authorizer.ts';
import { admit, cluster } from '../admission-fixture.ts';

/** Allows only the `sign` verb on this signer name. */
const signerOf = (signer: string): Authorizer => ({
  authorize: ({ verb, resource, name }) => ({
    decision: verb === 'sign' && resource === 'signers' && name === signer ? 'allow' : 'no-opinion',
    reason: '',
  }),
});

await t.test("changing a CSR's certificate or any of its conditions requires the sign verb", async (t) => {
  const csr = (status: object) => ({ metadata: { name: 'csr' }, spec: { signerName: 'example.com/a' }, status });
  const update = async (signer: string, before: object, after: object): Promise<unknown> =>
    await admit([certificateSigning(signerOf(signer))], cluster(), {
      resource: certificateSigningRequests,
      operation: 'UPDATE',
      subresource: 'status',
      object: csr(after),
      oldObject: csr(before),
    });
  const withCondition = (type: string) => ({ conditions: [{ type, status: 'True' }] });
  for (const [change, before, after] of [
    ['a certificate', {}, { certificate: 'abc' }],
    ['a Failed condition', {}, withCondition('Failed')],
    ['a custom condition', {}, withCondition('Queued')],
    ['the removal of a custom condition', withCondition('Queued'), {}],
  ] as const) {
    await t.rejects(
      update('example.com/b', before, after),
      { message: /user not permitted to sign requests with signerName "example\.com\/a"$/u },
      `${change} is rejected for another signer`,
    );
    await t.resolves(update('example.com/a', before, after), `${change} is admitted for the signer`);
    await t.resolves(update('example.com/*', before, after), `${change} is admitted for the signer's domain`);
  }
  await t.resolves(update('', withCondition('Queued'), withCondition('Queued')), 'an unchanged status is admitted');
  await t.resolves(update('', {}, { conditions: [] }), 'an empty list of conditions is no change');
});
