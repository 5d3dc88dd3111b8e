/** Plans the ordered creation, deletion and replacement of a StatefulSet's pods. Each ordinal has a stable name and PVCs. */
import {
  isBeingDeleted,
  scaledValueFromIntOrPercent,
  type ControllerRevision,
  type Named,
  type PersistentVolumeClaim,
  type Pod,
  type StatefulSet,
  type Stored,
} from '@naru/api';
import { isPodAvailable, isPodTerminal } from '../pod/plan/pod-state.ts';
import { claimNames, isStale, planClaimOwners, storageMatches } from './plan/claims.ts';
import { hasOrdinal, identityMatches, ordinalOf, replicasOf, revisionOf, startOf } from './plan/identity.ts';
import { podOf } from './plan/pod.ts';

/** Maximum number of actions before planning stops at a missing pod. `replicas` may be two billion; later syncs create the rest. */
export const CREATIONS_MAX = 500;
/** Maximum number of pods that a Parallel StatefulSet writes concurrently (upstream's value). */
const BATCH_PODS_MAX = 500;

export interface ObservedStatefulSet {
  readonly statefulSet: Stored<StatefulSet>;
  /** The pods that the StatefulSet controls. */
  readonly pods: readonly Stored<Pod>[];
  /** Looks up a PVC in the StatefulSet's namespace. */
  readonly claimOf: (name: string) => PersistentVolumeClaim | undefined;
  readonly currentRevision: Named<ControllerRevision>;
  readonly updateRevision: Named<ControllerRevision>;
  readonly nowMs: number;
}

export type StatefulSetAction =
  /** Create the pod after its PVCs. */
  | { readonly type: 'create'; readonly pod: Named<Pod> }
  | { readonly type: 'delete'; readonly pod: Stored<Pod>; readonly isForUpdate?: true }
  /** Create the missing PVCs of a Pending pod, and set their owners. */
  | { readonly type: 'createClaims'; readonly pod: Stored<Pod> }
  /** Set the owners of a condemned pod's PVCs. */
  | { readonly type: 'ownClaims'; readonly pod: Stored<Pod> }
  /** Restore the pod's identity labels and volumes, and the owners of its PVCs. */
  | { readonly type: 'update'; readonly pod: Stored<Pod> };

/** Actions that run concurrently. If one fails, the later batches do not run. */
export type Batch = readonly StatefulSetAction[];

export function planActions(observed: ObservedStatefulSet): Batch[] {
  const { statefulSet, pods } = observed;
  const members = pods
    .map((pod) => [ordinalOf(statefulSet, pod) ?? -1, pod] as const)
    .filter(([ordinal]) => ordinal >= 0)
    .sort(([a], [b]) => b - a);
  // Both are in descending order.
  const replicas = new Map(members.filter(([ordinal]) => hasOrdinal(statefulSet, ordinal)));
  const condemned = members.filter(([ordinal]) => !hasOrdinal(statefulSet, ordinal)).map(([, pod]) => pod);
  const { steps, isComplete } = planReplicas(observed, replicas);
  // The owners come before the deletions, because a PVC may have to be garbage collected with its pod.
  const owners = condemned.map((pod): Batch => (ownersMatch(observed, pod) ? [] : [{ type: 'ownClaims', pod }]));
  const update = isComplete ? planUpdate(observed, replicas) : [];
  // The scale-down comes first, since it may free the quota for a missing pod. Upstream has this order after 1.37.
  if (isParallel(statefulSet)) return [...[owners, condemned.map(planDeletion), steps].flatMap(slowStart), ...update];
  const next = condemned.length === 0 ? update : [...owners, planOrderedScaleDown(observed, condemned)];
  return [...steps, ...(isComplete ? next : [])].filter((batch) => batch.length > 0);
}

function isParallel({ spec }: Stored<StatefulSet>): boolean {
  return spec?.podManagementPolicy === 'Parallel';
}

/** The actions for each ordinal, up to the first that blocks the others. */
function planReplicas(
  observed: ObservedStatefulSet,
  replicas: ReadonlyMap<number, Stored<Pod>>,
): { readonly steps: readonly Batch[]; readonly isComplete: boolean } {
  const { statefulSet } = observed;
  const steps: Batch[] = [];
  let count = 0;
  for (let ordinal = startOf(statefulSet); hasOrdinal(statefulSet, ordinal); ordinal++) {
    const pod = replicas.get(ordinal);
    // With OrderedReady, an unavailable pod blocks all progress, even if it has an outdated template.
    const blocks = !isParallel(statefulSet) && (pod?.status?.phase !== 'Running' || !isAvailable(observed, pod));
    const actions = pod === undefined ? planCreation(observed, ordinal) : planReplica(observed, pod, { blocks });
    steps.push(actions);
    count += actions.length;
    if (blocks || (pod === undefined && count >= CREATIONS_MAX)) return { steps, isComplete: false };
  }
  return { steps, isComplete: true };
}

/** Deletes the highest condemned pod, unless both it and a lower one are unavailable. */
function planOrderedScaleDown(observed: ObservedStatefulSet, condemned: readonly Stored<Pod>[]): Batch {
  const [highest] = condemned;
  if (highest === undefined) return [];
  const isHealthy = highest.status?.phase === 'Running' && isAvailable(observed, highest);
  return isHealthy || highest === condemned.findLast((pod) => !isAvailable(observed, pod)) ? planDeletion(highest) : [];
}

/** Merges the actions of 1, 2, 4… pods. Pods without an action count too, which decides the ordinals that a failure holds up. */
function slowStart(steps: readonly Batch[]): Batch[] {
  const batches: Batch[] = [];
  for (let from = 0, size = 1; from < steps.length; from += size, size = Math.min(2 * size, BATCH_PODS_MAX))
    batches.push(steps.slice(from, from + size).flat());
  return batches.filter((batch) => batch.length > 0);
}

function isAvailable({ statefulSet, nowMs }: ObservedStatefulSet, pod: Stored<Pod>): boolean {
  return !isBeingDeleted(pod) && isPodAvailable(pod, statefulSet.spec?.minReadySeconds ?? 0, nowMs);
}

/** The PVCs of a pod, with undefined for each missing one. */
function claimsOf(
  { statefulSet, claimOf }: ObservedStatefulSet,
  podName: string,
): (PersistentVolumeClaim | undefined)[] {
  return [...claimNames(statefulSet, podName).values()].map(claimOf);
}

function ownersMatch(observed: ObservedStatefulSet, pod: Stored<Pod>): boolean {
  return claimsOf(observed, pod.metadata.name).every(
    (claim) => claim === undefined || planClaimOwners(observed.statefulSet, pod, claim) === undefined,
  );
}

function planDeletion(pod: Stored<Pod>): Batch {
  return isBeingDeleted(pod) ? [] : [{ type: 'delete', pod }];
}

function planReplica(observed: ObservedStatefulSet, pod: Stored<Pod>, { blocks }: { readonly blocks: boolean }): Batch {
  // Delete a terminal pod, so that it can be recreated under the same name.
  if (isPodTerminal(pod)) return planDeletion(pod);
  const hasOwners = ownersMatch(observed, pod);
  const needsClaims =
    pod.status?.phase === 'Pending' &&
    (!hasOwners || claimsOf(observed, pod.metadata.name).some((claim) => claim === undefined || isBeingDeleted(claim)));
  if (needsClaims) return [{ type: 'createClaims', pod }];
  const isConsistent = identityMatches(pod) && storageMatches(observed.statefulSet, pod) && hasOwners;
  return blocks || isConsistent ? [] : [{ type: 'update', pod }];
}

function planCreation(observed: ObservedStatefulSet, ordinal: number): Batch {
  const { statefulSet } = observed;
  const name = `${statefulSet.metadata.name}-${ordinal}`;
  const waits = claimsOf(observed, name).some((claim) => claim !== undefined && isStale(statefulSet, name, claim));
  return waits ? [] : [creationOf(observed, ordinal)];
}

/** The pod is built on first use. Hundreds of copies of a large template take seconds, and slow start may need only one. */
function creationOf(observed: ObservedStatefulSet, ordinal: number): StatefulSetAction {
  let pod: Named<Pod> | undefined;
  return {
    type: 'create',
    get pod() {
      return (pod ??= podOf(observed.statefulSet, ordinal, revisionFor(observed, ordinal)));
    },
  };
}

/**
 * Deletes outdated pods from the highest ordinal down to the partition: first all that are unavailable, which cost no
 * availability, and then available ones within maxUnavailable.
 */
function planUpdate(observed: ObservedStatefulSet, replicas: ReadonlyMap<number, Stored<Pod>>): Batch[] {
  const { statefulSet, updateRevision } = observed;
  const { type, rollingUpdate } = statefulSet.spec?.updateStrategy ?? {};
  if (type === 'OnDelete') return [];
  const total = replicasOf(statefulSet);
  const maxUnavailable = Math.max(
    1,
    scaledValueFromIntOrPercent(rollingUpdate?.maxUnavailable ?? 1, { total, roundUp: false }),
  );
  const available = new Set([...replicas.values()].filter((pod) => isAvailable(observed, pod)));
  const budget = Math.max(0, maxUnavailable - (total - available.size));
  const partition = startOf(statefulSet) + (rollingUpdate?.partition ?? 0);
  const outdated = [...replicas]
    .filter(([ordinal, pod]) => ordinal >= partition && revisionOf(pod) !== updateRevision.metadata.name)
    .map(([, pod]) => pod);
  return [
    ...outdated.filter((pod) => !available.has(pod)),
    ...outdated.filter((pod) => available.has(pod)).slice(0, budget),
  ]
    .filter((pod) => !isBeingDeleted(pod) && !isPodTerminal(pod))
    .map((pod) => [{ type: 'delete', pod, isForUpdate: true }]);
}

/** The revision for a new pod: the current revision below the partition, and otherwise the update revision. */
function revisionFor(
  { statefulSet, currentRevision, updateRevision }: ObservedStatefulSet,
  ordinal: number,
): Named<ControllerRevision> {
  const { type, rollingUpdate } = statefulSet.spec?.updateStrategy ?? {};
  if (type === 'OnDelete') return updateRevision;
  // Upstream uses currentReplicas with Parallel too. It then deletes the new pod as unavailable and outdated, in an endless loop.
  const old = rollingUpdate?.partition ?? (isParallel(statefulSet) ? 0 : (statefulSet.status?.currentReplicas ?? 0));
  return ordinal < startOf(statefulSet) + old ? currentRevision : updateRevision;
}
