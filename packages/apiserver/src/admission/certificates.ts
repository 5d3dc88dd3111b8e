/**
 * Admission for the certificates group: who may approve, sign and attest for a signer, and CertificateSubjectRestriction.
 */
import {
  fieldForbidden,
  newInvalid,
  semanticDeepEqual,
  signerNames,
  type CertificateSigningRequest,
  type ClusterTrustBundle,
  type PodCertificateRequest,
} from '@naru/api';
import { parseCertificateRequest } from '@naru/component';
import type { UserInfo } from '../authentication/authenticator.ts';
import { decide, type Authorizer } from '../authorization/authorizer.ts';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { changesOnlyGcFields } from './gc-fields.ts';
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

/** Requires the `sign` verb on a PodCertificateRequest's signer to change its status. Upstream has this check in the kind's strategy. */
export function podCertificateSigning(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: 'PodCertificateSigning',
    handles: (operation, resource, subresource) =>
      operation === 'UPDATE' && subresource === 'status' && isResource(resource, GROUP, 'podcertificaterequests'),
    async validate({ object, oldObject, user, resource, name }) {
      const { spec, status } = oldObject as PodCertificateRequest;
      if (semanticDeepEqual(object?.['status'], status) || (await maySign(authorizer, user, 'sign', spec.signerName)))
        return;
      const [who, signer] = [user.name, spec.signerName].map((each) => JSON.stringify(each));
      throw newInvalid(resource, name, [
        fieldForbidden('spec.signerName', `User ${who} is not permitted to "sign" for signer ${signer}`),
      ]);
    },
  };
}

/** Requires the `attest` verb on a ClusterTrustBundle's signer to write it, except to the fields of the garbage collector. */
export function clusterTrustBundleAttest(authorizer: Authorizer | undefined): AdmissionPlugin {
  return {
    name: 'ClusterTrustBundleAttest',
    handles: (operation, resource) =>
      (operation === 'CREATE' || operation === 'UPDATE') && isResource(resource, GROUP, 'clustertrustbundles'),
    async validate(attributes) {
      const { object, oldObject, user } = attributes;
      const { signerName = '' } = (object as ClusterTrustBundle).spec;
      if (signerName === '' || authorizer === undefined || changesOnlyGcFields(object, oldObject)) return;
      if (!(await maySign(authorizer, user, 'attest', signerName)))
        throw refuse(attributes, `user not permitted to attest for signerName ${JSON.stringify(signerName)}`);
    },
  };
}

/** Rejects requests to the kube-apiserver-client signer for a certificate in the `system:masters` group. */
export const certificateSubjectRestriction: AdmissionPlugin = {
  name: 'CertificateSubjectRestriction',
  handles: (operation, resource, subresource) =>
    operation === 'CREATE' && subresource === '' && isResource(resource, GROUP, RESOURCE),
  validate(attributes) {
    const request = attributes.object as CertificateSigningRequest | undefined;
    if (request?.spec.signerName !== signerNames.client) return;
    let requested;
    try {
      ({ requested } = parseCertificateRequest(request.spec.request));
    } catch (error) {
      throw refuse(attributes, `failed to parse CSR: ${(error as Error).message}`);
    }
    if (requested.organizations.includes(MASTERS))
      throw refuse(attributes, `use of ${signerNames.client} signer with ${MASTERS} group is not allowed`);
  },
};
