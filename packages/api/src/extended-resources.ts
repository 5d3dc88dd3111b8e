/** Extended resources that a DeviceClass provides instead of a device plugin (KEP-5004). */
import { controllerOf } from './object-meta.ts';
import type { DeviceClass, Pod, ResourceClaim } from './object.ts';
import { isExtendedResource } from './pod-resources.ts';
import { wellKnownAnnotations } from './well-known-names.ts';

const IMPLICIT_PREFIX = 'deviceclass.resource.kubernetes.io/';

/** Whether a DeviceClass could provide the resource. */
export const isDeviceResource = (name: string): boolean => isExtendedResource(name) || name.startsWith(IMPLICIT_PREFIX);

/** The resources that a class provides: an implicit one, and its `extendedResourceName`. */
export function resourceNamesOfClass(className: string, spec: DeviceClass['spec'] | undefined): readonly string[] {
  return [IMPLICIT_PREFIX + className, spec?.extendedResourceName].filter((name) => name !== undefined);
}

/** The pod for whose extended resources the claim was created, if any. */
export function extendedClaimOwner(claim: ResourceClaim): { readonly name: string; readonly uid: string } | undefined {
  if (claim.metadata.annotations?.[wellKnownAnnotations.extendedResourceClaim] !== 'true') return undefined;
  const owner = controllerOf(claim);
  return owner?.apiVersion === 'v1' && owner.kind === 'Pod' ? owner : undefined;
}

/** Whether the pod gets the resource through a ResourceClaim, and not from the node's allocatable. */
export function isBackedByClaim({ status }: Pod, resource: string): boolean {
  return status?.extendedResourceClaimStatus?.requestMappings.some((each) => each.resourceName === resource) ?? false;
}
