/** The pods of a StatefulSet: each ordinal has one, of a name and claims of its own, made and replaced in order. */
import {
  isBeingDeleted,
  scaledValueFromIntOrPercent,
  type ControllerRevision,
  type Named,
  type Pod,
  type StatefulSet,
  type Stored,
} from '@naru/api';
import { isPodAvailable, isPodReady, isPodTerminal } from '../pod/plan/pod-state.ts';
import { hasOrdinal, identityLabels, ordinalOf, replicasOf, revisionOf, startOf } from './plan/identity.ts';
import { podOf } from './plan/pod.ts';

export interface ObservedStatefulSet {
  readonly statefulSet: Stored<StatefulSet>;
  /** Those that it controls. */
  readonly pods: readonly Stored<Pod>[];
  readonly currentRevision: Named<ControllerRevision>;
  readonly updateRevision: Named<ControllerRevision>;
  readonly nowMs: number;
}

export type StatefulSetAction =
  | { readonly type: 'create'; readonly pod: Named<Pod> }
  | { readonly type: 'delete'; readonly pod: Stored<Pod> }
  /** By its labels Services and people find the one pod that they mean. */
  | { readonly type: 'label'; readonly pod: Stored<Pod>; readonly labels: Readonly<Record<string, string>> };

export function planActions(observed: ObservedStatefulSet): StatefulSetAction[] {
  const { statefulSet, pods, nowMs } = observed;
  const start = startOf(statefulSet);
  const end = start + replicasOf(statefulSet);
  const minReadySeconds = statefulSet.spec?.minReadySeconds ?? 0;
  const isAvailable = (pod: Stored<Pod>): boolean =>
    pod.status?.phase === 'Running' && !isBeingDeleted(pod) && isPodAvailable(pod, minReadySeconds, nowMs);
  const ordered = statefulSet.spec?.podManagementPolicy !== 'Parallel';
  const byOrdinal = new Map<number, Stored<Pod>>();
  const condemned: { readonly ordinal: number; readonly pod: Stored<Pod> }[] = [];
  for (const pod of pods) {
    const ordinal = ordinalOf(statefulSet, pod);
    if (ordinal === undefined) continue;
    if (hasOrdinal(statefulSet, ordinal)) byOrdinal.set(ordinal, pod);
    else condemned.push({ ordinal, pod });
  }
  const actions: StatefulSetAction[] = [];
  for (let ordinal = start; ordinal < end; ordinal++) {
    const pod = byOrdinal.get(ordinal);
    if (pod === undefined) {
      actions.push({ type: 'create', pod: podOf(statefulSet, ordinal, revisionFor(observed, ordinal)) });
      if (ordered) return actions;
      continue;
    }
    if (isPodTerminal(pod)) {
      // An ended pod makes room for its successor of the same name.
      if (!isBeingDeleted(pod)) actions.push({ type: 'delete', pod });
      if (ordered) return actions;
      continue;
    }
    const labels = identityLabels(pod.metadata.name, ordinal);
    if (Object.entries(labels).some(([name, value]) => pod.metadata.labels?.[name] !== value))
      actions.push({ type: 'label', pod, labels });
    // In order, a pod that is not available holds all others up, even one of an outdated template: upstream's rule.
    if (ordered && !isAvailable(pod)) return actions;
  }
  condemned.sort((a, b) => b.ordinal - a.ordinal);
  const isHealthy = (pod: Stored<Pod>): boolean =>
    pod.status?.phase === 'Running' && !isBeingDeleted(pod) && isPodReady(pod);
  const firstUnhealthy = condemned.findLast(({ pod }) => !isHealthy(pod))?.pod;
  for (const { pod } of condemned) {
    // In order, scaling down halts while a pod below this one is broken too: upstream's rule.
    if (ordered && !isAvailable(pod) && pod !== firstUnhealthy) return actions;
    if (!isBeingDeleted(pod)) actions.push({ type: 'delete', pod });
    if (ordered) return actions;
  }
  return [...actions, ...planUpdate(observed, byOrdinal, isAvailable)];
}

/** Outdated pods from the last ordinal down to the partition, as many as may be missing; broken ones are missing already. */
function planUpdate(
  { statefulSet, updateRevision }: ObservedStatefulSet,
  byOrdinal: ReadonlyMap<number, Stored<Pod>>,
  isAvailable: (pod: Stored<Pod>) => boolean,
): StatefulSetAction[] {
  const { type, rollingUpdate } = statefulSet.spec?.updateStrategy ?? {};
  if (type === 'OnDelete') return [];
  const total = replicasOf(statefulSet);
  const maxUnavailable = Math.max(
    1,
    scaledValueFromIntOrPercent(rollingUpdate?.maxUnavailable ?? 1, { total, roundUp: false }),
  );
  let left = maxUnavailable - (total - [...byOrdinal.values()].filter(isAvailable).length);
  const actions: StatefulSetAction[] = [];
  const start = startOf(statefulSet);
  for (let ordinal = start + total - 1; ordinal >= start + (rollingUpdate?.partition ?? 0); ordinal--) {
    const pod = byOrdinal.get(ordinal);
    if (pod === undefined || isBeingDeleted(pod) || revisionOf(pod) === updateRevision.metadata.name) continue;
    if (isAvailable(pod) && left-- <= 0) break;
    actions.push({ type: 'delete', pod });
  }
  return actions;
}

/** Below the partition, pods are of the revision that was there before the update. */
function revisionFor(
  { statefulSet, currentRevision, updateRevision }: ObservedStatefulSet,
  ordinal: number,
): Named<ControllerRevision> {
  const { type, rollingUpdate } = statefulSet.spec?.updateStrategy ?? {};
  if (type === 'OnDelete') return updateRevision;
  const old = rollingUpdate?.partition ?? statefulSet.status?.currentReplicas ?? 0;
  return ordinal < startOf(statefulSet) + old ? currentRevision : updateRevision;
}
