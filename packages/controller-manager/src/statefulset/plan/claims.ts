/** The claims of a StatefulSet's pods, and who owns them: that decides what becomes of them, by the retention policy. */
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

/** The claims of the set's pod of this name, by the names of its volumes. */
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
 * The owner references that a claim of the pod is to have; undefined when it has them. A claim goes with its owner: the pod
 * when that is scaled away, else the set. One that somebody else controls is theirs.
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

/** A claim that goes with a pod that was scaled away, or is going: a new pod of that name waits for a new claim. */
export function isStale(claim: PersistentVolumeClaim): boolean {
  return isBeingDeleted(claim) || controllerOf(claim)?.kind === pods.kind;
}
