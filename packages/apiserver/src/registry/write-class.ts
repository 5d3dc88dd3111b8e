/** The rules of a full cluster: each write has a class, and each class a limit on the size of all objects. */
import {
  controllerOf,
  endpoints,
  endpointSlices,
  equalJson,
  leases,
  type Endpoints,
  type EndpointSlice,
  type GroupResource,
  type KubeObject,
} from '@naru/api';
import { LOOPBACK_USER } from '../request/request-context.ts';

/** Growth up to this size is small. It covers a managedFields entry, a condition or a Lease. */
const SMALL_BYTES_MAX = 2048;
/** The limit of the class `margin`, as a share of the budget. */
const MARGIN_SHARE = 1.2;
/** The limit of the class `terminating`. */
const TERMINATING_SHARE = 1.5;
/** While Leases use less than this share of the budget, a new one is exempt. Without a bound, a client that leaks them would exhaust the memory. */
const LEASES_SHARE = 0.1;

/** A write that creates or enlarges an object. */
export interface BudgetWrite {
  readonly resource: GroupResource;
  /** The subresource of the request; '' for the main resource. */
  readonly subresource: string;
  readonly object: Pick<KubeObject, 'metadata'>;
  /** The version that the write replaces. */
  readonly old?: Pick<KubeObject, 'metadata'> | undefined;
  readonly user: string;
  readonly bytes: number;
  /** The size of the version that the write replaces; undefined for a create. */
  readonly oldBytes: number | undefined;
}

type WriteClass = 'exempt' | 'newLease' | 'terminating' | 'margin' | 'growth';

const isSame = (a: GroupResource, b: GroupResource): boolean => a.group === b.group && a.resource === b.resource;

export const isLease = (resource: GroupResource): boolean => isSame(resource, leases);

const isControlPlane = (user: string): boolean => /^system:(?!serviceaccount:|anonymous$)/u.test(user);

/** The number of addresses in Endpoints or an EndpointSlice. */
function addressCount(object: Pick<KubeObject, 'metadata'>): number {
  const { subsets = [] } = object as Endpoints;
  return (
    (object as EndpointSlice).endpoints?.length ??
    subsets.reduce(
      (sum, { addresses = [], notReadyAddresses = [] }) => sum + addresses.length + notReadyAddresses.length,
      0,
    )
  );
}

export function classOf(write: BudgetWrite): WriteClass {
  const { resource, subresource, object, old = object, user, bytes, oldBytes } = write;
  const { metadata } = object;
  // An API server cannot start without its bootstrap objects.
  if (user === LOOPBACK_USER) return 'exempt';
  const isSmall = bytes - (oldBytes ?? 0) <= SMALL_BYTES_MAX;
  if (oldBytes === undefined) {
    if (isLease(resource) && isSmall) return isControlPlane(user) ? 'exempt' : 'newLease';
    // A drain needs VolumeAttachments, and a kubelet renews its certificate with a request. Neither has an owner.
    const isInfrastructure = metadata.namespace === undefined && isControlPlane(user);
    return isInfrastructure || controllerOf({ metadata }) !== undefined ? 'margin' : 'growth';
  }
  if (isControlPlane(user)) {
    // Addresses grow with Services times pods, in small steps. Those that are listed must always follow their pods.
    if (isSame(resource, endpoints) || isSame(resource, endpointSlices))
      return addressCount(object) > addressCount(old) ? 'margin' : 'exempt';
    // Status is also reported outside its subresource, as in taints. A large update there is a copy, such as aggregated rules.
    return isSmall || subresource !== '' ? 'exempt' : 'margin';
  }
  if (!isSmall) return 'growth';
  // An exempt write must not be one that a client can repeat, and add a little each time.
  if (subresource === 'eviction' || subresource === 'scale') return 'exempt';
  if (metadata.deletionTimestamp !== undefined) {
    const before = old.metadata;
    const advances =
      metadata.deletionTimestamp !== before.deletionTimestamp || !equalJson(metadata.finalizers, before.finalizers);
    // An operator may insist on reporting a status before it removes its finalizer.
    return advances ? 'exempt' : 'terminating';
  }
  return isLease(resource) && equalJson(metadata.annotations, old.metadata.annotations) ? 'exempt' : 'margin';
}

/** The size that all objects may have after a write of each class. `leaseBytes` is the part of the budget that Leases use. */
export function limitsOf(budgetBytes: number, leaseBytes: number): Readonly<Record<WriteClass, number>> {
  const margin = MARGIN_SHARE * budgetBytes;
  return {
    growth: budgetBytes,
    margin,
    terminating: TERMINATING_SHARE * budgetBytes,
    newLease: leaseBytes < LEASES_SHARE * budgetBytes ? Infinity : margin,
    exempt: Infinity,
  };
}
