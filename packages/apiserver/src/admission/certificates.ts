/**
 * Admission plugins for CertificateSigningRequests: CertificateApproval, CertificateSigning and CertificateSubjectRestriction.
 */
import { semanticDeepEqual, signerNames, type CertificateSigningRequest } from '@naru/api';
import { parseCertificateRequest } from '@naru/component';
import type { UserInfo } from '../authentication/authenticator.ts';
import { decide, type Authorizer } from '../authorization/authorizer.ts';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource, refuse } from './refusal.ts';

const GROUP = 'certificates.k8s.io';
const RESOURCE = 'certificatesigningrequests';
const MASTERS = 'system:masters';

async function maySign(authorizer: Authorizer, user: UserInfo, verb: string, signerName: string): Promise<boolean> {
  const [domain = ''] = signerName.split('/');
  for (const name of [signerName, `${domain}/*`]) {
    const { decision } = await decide(authorizer, {
      user,
      verb,
      isResourceRequest: true,
      path: '',
      group: GROUP,
      version: '*',
      resource: 'signers',
      subresource: '',
      namespace: '',
      name,
    });
    if (decision === 'allow') return true;
  }
  return false;
}

/** Requires the `approve` verb on the request's signer to update the approval subresource. */
export function certificateApproval(authorizer: Authorizer | undefined): AdmissionPlugin {
  return {
    name: 'CertificateApproval',
    handles: (operation, resource, subresource) =>
      operation === 'UPDATE' && subresource === 'approval' && isResource(resource, GROUP, RESOURCE),
    async validate(attributes) {
      const signer = (attributes.object as CertificateSigningRequest | undefined)?.spec.signerName ?? '';
      if (authorizer !== undefined && !(await maySign(authorizer, attributes.user, 'approve', signer)))
        throw refuse(attributes, `user not permitted to approve requests with signerName ${JSON.stringify(signer)}`);
    },
  };
}

/** Requires the `sign` verb on the request's signer to change `status.certificate` or `status.conditions`. */
export function certificateSigning(authorizer: Authorizer | undefined): AdmissionPlugin {
  return {
    name: 'CertificateSigning',
    handles: (operation, resource, subresource) =>
      operation === 'UPDATE' && subresource === 'status' && isResource(resource, GROUP, RESOURCE),
    async validate(attributes) {
      const request = attributes.object as CertificateSigningRequest | undefined;
      const old = attributes.oldObject as CertificateSigningRequest | undefined;
      if (request === undefined || old === undefined || authorizer === undefined) return;
      const { certificate, conditions } = request.status ?? {};
      if (certificate === old.status?.certificate && semanticDeepEqual(conditions, old.status?.conditions)) return;
      const { signerName } = old.spec;
      if (!(await maySign(authorizer, attributes.user, 'sign', signerName)))
        throw refuse(attributes, `user not permitted to sign requests with signerName ${JSON.stringify(signerName)}`);
    },
  };
}

/** Rejects requests to the kube-apiserver-client signer for a certificate in the `system:masters` group. */
export const certificateSubjectRestriction: AdmissionPlugin = {
  name: 'CertificateSubjectRestriction',
  handles: (operation, resource, subresource) =>
    operation === 'CREATE' && subresource === '' && isResource(resource, GROUP, RESOURCE),
  async validate(attributes) {
    const request = attributes.object as CertificateSigningRequest | undefined;
    if (request?.spec.signerName !== signerNames.client) return;
    const { requested } = await parseCertificateRequest(request.spec.request).catch((error: unknown) => {
      throw refuse(attributes, `failed to parse CSR: ${(error as Error).message}`);
    });
    if (requested.organizations.includes(MASTERS))
      throw refuse(attributes, `use of ${signerNames.client} signer with ${MASTERS} group is not allowed`);
  },
};
