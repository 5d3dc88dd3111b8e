/** Builds the PVCs of a StatefulSet's pods, and sets the owner references that implement the PVC retention policy. */
import {
  apiVersionOf,
  namespaceOf,
  newControllerRef,
  pods,
  statefulSets,
  type Named,
  type OwnerReference,
  type PersistentVolumeClaim,
  type Pod,
  type Resource,
  type StatefulSet,
  type Stored,
  type Volume,
} from '@naru/api';
import { hasOrdinal, parsePodName } from './identity.ts';

type ClaimTemplate = NonNullable<NonNullable<StatefulSet['spec']>['volumeClaimTemplates']>[number];
type ClaimMetadata = Pick<PersistentVolumeClaim, 'metadata'>;

const templatesOf = ({ spec }: Stored<StatefulSet>): readonly ClaimTemplate[] => spec?.volumeClaimTemplates ?? [];

/** The PVC names of the given pod, by volume name. */
export function claimNames(statefulSet: Stored<StatefulSet>, podName: string): ReadonlyMap<string, string> {
  return new Map(
    templatesOf(statefulSet).map(({ metadata }) => [metadata?.name ?? '', `${metadata?.name}-${podName}`]),
  );
}

/** The claims that a pod needs. */
export function claimsFor(statefulSet: Stored<StatefulSet>, pod: Named<Pod>): Named<PersistentVolumeClaim>[] {
  return templatesOf(statefulSet).map((template) => {
    const metadata = {
      ...template.metadata,
      name: `${template.metadata?.name}-${pod.metadata.name}`,
      namespace: namespaceOf(statefulSet),
      labels: { ...template.metadata?.labels, ...statefulSet.spec?.selector.matchLabels },
    };
    const ownerReferences = planClaimOwners(statefulSet, pod, { metadata });
    return {
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: { ...metadata, ...(ownerReferences === undefined ? {} : { ownerReferences }) },
      ...(template.spec === undefined ? {} : { spec: template.spec }),
    };
  });
}

/** A pod's volumes: one for each claim template, and those of `volumes` that have another name. */
export function volumesFor(
  statefulSet: Stored<StatefulSet>,
  podName: string,
  volumes: readonly Volume[] = [],
): Volume[] {
  const claims = claimNames(statefulSet, podName);
  return [
    ...[...claims].map(([name, claimName]) => ({ name, persistentVolumeClaim: { claimName } })),
    ...volumes.filter(({ name }) => !claims.has(name)),
  ];
}

/** Whether the pod has a volume for each claim template. An adopted pod may not. */
export function storageMatches(statefulSet: Stored<StatefulSet>, { metadata, spec }: Named<Pod>): boolean {
  const mounted = new Map(spec?.volumes?.map((volume) => [volume.name, volume.persistentVolumeClaim?.claimName]));
  return [...claimNames(statefulSet, metadata.name)].every(([name, claimName]) => mounted.get(name) === claimName);
}

function deletesWith({ spec }: Stored<StatefulSet>, event: 'whenDeleted' | 'whenScaled'): boolean {
  return spec?.persistentVolumeClaimRetentionPolicy?.[event] === 'Delete';
}

function refersTo(reference: OwnerReference, resource: Resource, name: string): boolean {
  return reference.apiVersion === apiVersionOf(resource) && reference.kind === resource.kind && reference.name === name;
}

/** Splits a PVC's owners into the StatefulSet and the pod, their predecessors of the same names, and all others. */
function ownersOf(statefulSet: Stored<StatefulSet>, pod: Named<Pod>, { metadata }: ClaimMetadata) {
  const groups = Object.groupBy(metadata.ownerReferences ?? [], (reference) => {
    if (refersTo(reference, statefulSets, statefulSet.metadata.name))
      return reference.uid === statefulSet.metadata.uid ? 'ours' : 'stale';
    if (refersTo(reference, pods, pod.metadata.name)) return reference.uid === pod.metadata.uid ? 'ours' : 'stale';
    return 'others';
  });
  return { ours: groups.ours ?? [], stale: groups.stale ?? [], others: groups.others ?? [] };
}

/** Whether a Delete policy cannot apply to the PVC, because it belongs to a predecessor or has another controller. */
export function hasUnexpectedController(
  statefulSet: Stored<StatefulSet>,
  pod: Named<Pod>,
  claim: ClaimMetadata,
): boolean {
  if (!deletesWith(statefulSet, 'whenScaled') && !deletesWith(statefulSet, 'whenDeleted')) return false;
  const { stale, others } = ownersOf(statefulSet, pod, claim);
  return stale.length > 0 || others.some(({ controller }) => controller === true);
}

/**
 * Returns the owner references that a pod's PVC should have, or undefined if they are up to date. Under a Delete policy, the PVC
 * is owned by the pod if that is being scaled down, and otherwise by the StatefulSet. A PVC that has another controller gets
 * neither owner, and that of a predecessor is left to the garbage collector.
 */
export function planClaimOwners(
  statefulSet: Stored<StatefulSet>,
  pod: Named<Pod>,
  claim: ClaimMetadata,
): OwnerReference[] | undefined {
  const { ours, stale, others } = ownersOf(statefulSet, pod, claim);
  if (stale.length > 0) return undefined;
  const wanted = hasUnexpectedController(statefulSet, pod, claim) ? undefined : retentionOwner(statefulSet, pod);
  if (wanted === undefined) return ours.length === 0 ? undefined : others;
  const isUpToDate = ours.length > 0 && ours.every(({ uid, controller }) => uid === wanted.uid && controller === true);
  return isUpToDate ? undefined : [...others, wanted];
}

function retentionOwner(statefulSet: Stored<StatefulSet>, pod: Named<Pod>): OwnerReference | undefined {
  const isCondemned = !hasOrdinal(statefulSet, parsePodName(pod.metadata.name)?.ordinal ?? -1);
  if (isCondemned && deletesWith(statefulSet, 'whenScaled')) return newControllerRef(pod, pods);
  return deletesWith(statefulSet, 'whenDeleted') ? newControllerRef(statefulSet, statefulSets) : undefined;
}

/** Whether the PVC is about to be garbage collected with a scaled-down pod. A new pod of that name must wait for a fresh PVC. */
export function isStale(statefulSet: Stored<StatefulSet>, podName: string, { metadata }: ClaimMetadata): boolean {
  const owners = metadata.ownerReferences ?? [];
  return deletesWith(statefulSet, 'whenScaled') && owners.some((reference) => refersTo(reference, pods, podName));
}
