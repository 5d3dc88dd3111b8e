/** The rules of a full cluster: each write has a class, and each class a limit on the size of all objects. */
import { controllerOf, leases, type GroupResource, type ObjectMeta } from '@naru/api';
import { LOOPBACK_USER } from '../request/request-context.ts';

/** Growth up to this size is small. It covers a managedFields entry, a condition or a Lease. */
const SMALL_BYTES_MAX = 2048;
/** The limit of the class `margin`, as a share of the budget. */
const MARGIN_SHARE = 1.2;
/** While Leases use less than this share of the budget, a new one is exempt. Without a bound, a client that leaks them would exhaust the memory. */
const LEASES_SHARE = 0.1;

/** A write that creates or enlarges an object. */
export interface BudgetWrite {
  readonly resource: GroupResource;
  /** The subresource of the request; '' for the main resource. */
  readonly subresource: string;
  readonly metadata: ObjectMeta;
  readonly user: string;
  readonly bytes: number;
  /** The size of the version that the write replaces; undefined for a create. */
  readonly oldBytes: number | undefined;
}

type WriteClass = 'exempt' | 'newLease' | 'margin' | 'growth';

export const isLease = ({ group, resource }: GroupResource): boolean =>
  group === leases.group && resource === leases.resource;

const isControlPlane = (user: string): boolean => /^system:(?!serviceaccount:|anonymous$)/u.test(user);

export function classOf({ resource, subresource, metadata, user, bytes, oldBytes }: BudgetWrite): WriteClass {
  const isSmall = bytes - (oldBytes ?? 0) <= SMALL_BYTES_MAX;
  if (oldBytes === undefined) {
    // An API server cannot start without its bootstrap objects.
    if (user === LOOPBACK_USER) return 'exempt';
    if (isLease(resource) && isSmall) return isControlPlane(user) ? 'exempt' : 'newLease';
    // A drain needs VolumeAttachments, and a kubelet renews its certificate with a request. Neither has an owner.
    const isInfrastructure = metadata.namespace === undefined && isControlPlane(user);
    return isInfrastructure || controllerOf({ metadata }) !== undefined ? 'margin' : 'growth';
  }
  // The control plane reports status in more than the subresource: also in bindings, taints and EndpointSlices.
  if (isControlPlane(user)) return 'exempt';
  if (!isSmall) return 'growth';
  // Graceful deletion, finalizers, evictions and scaling down free memory through updates, which may first add a little.
  const mayFreeMemory =
    metadata.deletionTimestamp !== undefined || subresource === 'eviction' || subresource === 'scale';
  return mayFreeMemory || isLease(resource) ? 'exempt' : 'margin';
}

/** The size that all objects may have after a write of each class. `leaseBytes` is the part of the budget that Leases use. */
export function limitsOf(budgetBytes: number, leaseBytes: number): Readonly<Record<WriteClass, number>> {
  const margin = MARGIN_SHARE * budgetBytes;
  return {
    growth: budgetBytes,
    margin,
    newLease: leaseBytes < LEASES_SHARE * budgetBytes ? Infinity : margin,
    exempt: Infinity,
  };
}
