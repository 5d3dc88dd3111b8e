import { fieldForbidden, namespaces, newInvalid, type UnstructuredObject } from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import type { ClaimSpec } from '../registry/strategies/resource/claim-spec.ts';
import type { ClaimStatus } from '../registry/strategies/resource/claim-status.ts';
import { specOf, statusOf } from '../registry/strategies/spec-of.ts';

const LABEL = 'resource.kubernetes.io/admin-access';

/** The path of the first field in the spec that asks for admin access. */
function requestedAt(object: UnstructuredObject | undefined): string | undefined {
  if (object === undefined) return undefined;
  const { spec: ofTemplate, ...ofClaim } = specOf<ClaimSpec & { spec: ClaimSpec }>(object);
  const i = (ofTemplate ?? ofClaim).devices?.requests?.findIndex(({ exactly }) => exactly?.adminAccess === true) ?? -1;
  return i < 0 ? undefined : `spec.devices.requests[${i}].adminAccess`;
}

/** The path of the first field in the status that grants admin access. */
function grantedAt(object: UnstructuredObject | undefined): string | undefined {
  if (object === undefined) return undefined;
  const i = statusOf<ClaimStatus>(object).allocation?.devices?.results?.findIndex((each) => each.adminAccess) ?? -1;
  return i < 0 ? undefined : `status.allocation.devices.results[${i}].adminAccess`;
}

/**
 * Allows admin access to devices only in namespaces that an administrator has labelled for it. Upstream checks this in the
 * strategies of claims and claim templates, so it cannot be disabled.
 */
export const deviceAdminAccess: AdmissionPlugin = {
  name: 'DeviceAdminAccess',
  handles: (operation, { group, resource }, subresource) =>
    group === 'resource.k8s.io' &&
    (resource === 'resourceclaims' || resource === 'resourceclaimtemplates') &&
    (operation === 'CREATE' || (operation === 'UPDATE' && subresource === 'status')),
  async validate({ operation, resource, namespace, name, object, oldObject }, store) {
    // The spec and an allocation are immutable, so each is checked once, when it is first written.
    const path = operation === 'CREATE' ? requestedAt(object) : grantedAt(object);
    if (path === undefined || grantedAt(oldObject) !== undefined) return;
    const found = await store.getConsistent(namespaces, '', namespace);
    if (found?.metadata.labels?.[LABEL] === 'true') return;
    const detail = `admin access to devices requires the \`${LABEL}: true\` label on the containing namespace`;
    throw newInvalid(resource, name, [fieldForbidden(path, detail)]);
  },
};
