/** Builds the PVCs of a StatefulSet's pods, and sets the owner references that implement the PVC retention policy. */
import {
  controllerOf,
  equalJson,
  isBeingDeleted,
  namespaceOf,
  newControllerRef,
  pods,
  statefulSets,
  type Named,
  type OwnerReference,
  type PersistentVolumeClaim,
  type Pod,
  type StatefulSet,
  type Stored,
} from '@naru/api';
import { hasOrdinal, parsePodName } from './identity.ts';

type ClaimTemplate = NonNullable<NonNullable<StatefulSet['spec']>['volumeClaimTemplates']>[number];

const templatesOf = ({ spec }: Stored<StatefulSet>): readonly ClaimTemplate[] => spec?.volumeClaimTemplates ?? [];

/** The PVC names of the given pod, by volume name. */
export function claimNames(statefulSet: Stored<StatefulSet>, podName: string): ReadonlyMap<string, string> {
  return new Map(
    templatesOf(statefulSet).map(({ metadata }) => [metadata?.name ?? '', `${metadata?.name}-${podName}`]),
  );
}

/** The claims that a new pod needs. */
export function claimsFor(statefulSet: Stored<StatefulSet>, podName: string): Named<PersistentVolumeClaim>[] {
  const { spec, metadata } = statefulSet;
  return templatesOf(statefulSet).map((template) => ({
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: {
      ...template.metadata,
      name: `${template.metadata?.name}-${podName}`,
      namespace: namespaceOf({ metadata }),
      labels: { ...template.metadata?.labels, ...spec?.selector.matchLabels },
      ...(deletesWith(statefulSet, 'whenDeleted')
        ? { ownerReferences: [newControllerRef(statefulSet, statefulSets)] }
        : {}),
    },
    ...(template.spec === undefined ? {} : { spec: template.spec }),
  }));
}

function deletesWith({ spec }: Stored<StatefulSet>, event: 'whenDeleted' | 'whenScaled'): boolean {
  return spec?.persistentVolumeClaimRetentionPolicy?.[event] === 'Delete';
}

/**
 * Returns the owner references that a pod's PVC should have, or undefined if they are up to date. Under a Delete policy, the PVC
 * is owned by the pod if that is being scaled down, and otherwise by the StatefulSet. A PVC that has another controller gets
 * neither owner.
 */
export function planClaimOwners(
  statefulSet: Stored<StatefulSet>,
  pod: Stored<Pod>,
  { metadata }: PersistentVolumeClaim,
): OwnerReference[] | undefined {
  const present = metadata.ownerReferences ?? [];
  const isOurs = ({ kind, name }: OwnerReference): boolean =>
    (kind === statefulSets.kind && name === statefulSet.metadata.name) ||
    (kind === pods.kind && name === pod.metadata.name);
  const others = present.filter((each) => !isOurs(each));
  const owners = [...others];
  const { ordinal = -1 } = parsePodName(pod.metadata.name) ?? {};
  if (!others.some(({ controller }) => controller === true)) {
    const scaledAway = !hasOrdinal(statefulSet, ordinal);
    if (scaledAway && deletesWith(statefulSet, 'whenScaled')) owners.push(newControllerRef(pod, pods));
    else if (deletesWith(statefulSet, 'whenDeleted')) owners.push(newControllerRef(statefulSet, statefulSets));
  }
  return equalJson(owners, present) ? undefined : owners;
}

/** Whether the PVC is being deleted or is owned by a scaled-down pod. A new pod of that name must wait for a fresh PVC. */
export function isStale(claim: PersistentVolumeClaim): boolean {
  return isBeingDeleted(claim) || controllerOf(claim)?.kind === pods.kind;
}
