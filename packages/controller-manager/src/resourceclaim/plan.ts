/** The life cycle of the ResourceClaims that pods use (pkg/controller/resourceclaim). */
import {
  controllerOf,
  fnv32a,
  hasFinalizer,
  isControlledBy,
  resolveResourceClaim,
  safeEncodeString,
  wellKnownFinalizers,
  type Pod,
  type ResourceClaim,
  type ResourceClaimTemplate,
  type Stored,
} from '@naru/api';
import { isPodActive, isPodTerminal } from '../pod/plan/pod-state.ts';

/** The scheduler adds it before it allocates a claim. Without it, the allocation is another controller's. */
export const CLAIM_FINALIZER = wellKnownFinalizers.claimProtection;
/** Names the entry of `spec.resourceClaims` that a claim was generated for. */
const ENTRY_ANNOTATION = 'resource.kubernetes.io/pod-claim-name';
const CONSUMERS_MAX = 256;
const PREFIX_LENGTH_MAX = 57;
const SUFFIX_LENGTH = 5;
/** The number of characters that `safeEncodeString` produces. */
const SUFFIX_RADIX = 27;

type Entry = NonNullable<NonNullable<Pod['spec']>['resourceClaims']>[number];
type Consumer = NonNullable<NonNullable<ResourceClaim['status']>['reservedFor']>[number];

const isBound = ({ spec }: Pod): boolean => (spec?.nodeName ?? '') !== '';

/** Whether no container of the pod runs, or will run. */
export function isPodDone(pod: Pod): boolean {
  return isPodTerminal(pod) || (pod.metadata.deletionTimestamp !== undefined && !isBound(pod));
}

/** Undefined until the claim of a template is recorded in the pod's status. */
export function claimNameOf(pod: Pod, entry: Entry): string | undefined {
  return resolveResourceClaim(pod, entry)?.resourceClaimName;
}

export function podConsumersOf({ status }: ResourceClaim): readonly Consumer[] {
  return (status?.reservedFor ?? []).filter(({ apiGroup = '', resource }) => apiGroup === '' && resource === 'pods');
}

/** The pod's entries with a template whose claim is not recorded, was deleted, or no longer belongs to the pod. */
export function entriesWithoutClaim(pod: Pod, claimOf: (name: string) => ResourceClaim | undefined): readonly Entry[] {
  if (!isPodActive(pod)) return [];
  return (pod.spec?.resourceClaims ?? []).filter((entry) => {
    if (entry.resourceClaimTemplateName === undefined) return false;
    const status = resolveResourceClaim(pod, entry);
    if (status === undefined) return true;
    // A status without a name says that the entry needs no claim.
    if (status.resourceClaimName === undefined) return false;
    const claim = claimOf(status.resourceClaimName);
    return claim === undefined || !isControlledBy(claim, pod);
  });
}

export function isGeneratedFor(claim: ResourceClaim, pod: Pod, entryName: string): boolean {
  return isControlledBy(claim, pod) && claim.metadata.annotations?.[ENTRY_ANNOTATION] === entryName;
}

/** If it is too long, both names are shortened in proportion, so that each stays recognizable. */
function namePrefix(podName: string, entryName: string): string {
  const whole = `${podName}-${entryName}-`;
  if (whole.length <= PREFIX_LENGTH_MAX) return whole;
  const shorten = (name: string): string =>
    name.slice(0, Math.max(1, (name.length * PREFIX_LENGTH_MAX) / whole.length)).replace(/\.$/u, '');
  return `${shorten(podName)}-${shorten(entryName)}`;
}

/**
 * The name has the form of a generated name, but its suffix is a hash. A repeated create therefore fails instead of making a
 * second claim, even if the first response was lost.
 * @param collisions how many earlier names were taken by other claims
 */
export function claimFromTemplate(
  { metadata: pod }: Stored<Pod>,
  entryName: string,
  { spec: template }: ResourceClaimTemplate,
  collisions: number,
): ResourceClaim & { metadata: { name: string } } {
  const generateName = namePrefix(pod.name, entryName);
  const hash = fnv32a(`${pod.uid}/${entryName}/${collisions}`);
  const digits = Array.from({ length: SUFFIX_LENGTH }, (_, i) => Math.floor(hash / SUFFIX_RADIX ** i) % SUFFIX_RADIX);
  const { labels, annotations } = template.metadata ?? {};
  return {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'ResourceClaim',
    metadata: {
      name: generateName + safeEncodeString(String.fromCodePoint(...digits)),
      generateName,
      ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name: pod.name, uid: pod.uid, controller: true }],
      annotations: { ...annotations, [ENTRY_ANNOTATION]: entryName },
      ...(labels === undefined ? {} : { labels }),
    },
    spec: template.spec,
  };
}

interface ClaimPlan {
  /** Undefined if the status stays as it is. */
  readonly status: NonNullable<ResourceClaim['status']> | undefined;
  readonly removesFinalizer: boolean;
  readonly deletes: boolean;
}

/**
 * @param users the pods that name the claim
 * @param done the UIDs of the claim's consumers and owner that are known to be done or deleted
 */
export function planClaim(claim: ResourceClaim, users: readonly Stored<Pod>[], done: ReadonlySet<string>): ClaimPlan {
  const { allocation, reservedFor: before = [], ...rest } = claim.status ?? {};
  const isDeleted = claim.metadata.deletionTimestamp !== undefined;
  const kept = before.filter(({ uid }) => !done.has(uid));
  // The scheduler reserves a claim before it binds a pod, so these pods were bound without it.
  const added = (allocation === undefined || isDeleted ? [] : users)
    .filter((pod) => isBound(pod) && isPodActive(pod) && !before.some(({ uid }) => uid === pod.metadata.uid))
    .filter((pod) => isControlledBy(claim, pod) || namesClaimInSpec(pod, claim))
    .map(({ metadata: { name, uid } }) => ({ resource: 'pods', name, uid }))
    .slice(0, CONSUMERS_MAX - kept.length);
  const reservedFor = [...kept, ...added];
  const isUnused = reservedFor.length === 0;
  // A claim that never had a consumer is left alone: the scheduler may be between its two writes.
  const isReleased = isUnused && (before.length > 0 || isDeleted) && hasFinalizer(claim, CLAIM_FINALIZER);
  const hasChanged = kept.length < before.length || added.length > 0 || (isReleased && allocation !== undefined);
  const status = {
    ...rest,
    ...(isReleased || allocation === undefined ? {} : { allocation }),
    ...(isUnused ? {} : { reservedFor }),
  };
  return {
    status: hasChanged ? status : undefined,
    removesFinalizer: isReleased,
    deletes: isUnused && !isDeleted && done.has(controllerOf(claim)?.uid ?? ''),
  };
}

function namesClaimInSpec({ spec }: Pod, { metadata }: ResourceClaim): boolean {
  return (spec?.resourceClaims ?? []).some(({ resourceClaimName }) => resourceClaimName === metadata.name);
}
