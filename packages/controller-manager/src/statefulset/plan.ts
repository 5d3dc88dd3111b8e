/** Plans the ordered creation, deletion and replacement of a StatefulSet's pods. Each ordinal has a stable name and PVCs. */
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

/** Maximum number of actions before planning stops at a missing pod. `replicas` may be two billion; later syncs create the rest. */
export const CREATIONS_MAX = 500;

export interface ObservedStatefulSet {
  readonly statefulSet: Stored<StatefulSet>;
  /** The pods that the StatefulSet controls. */
  readonly pods: readonly Stored<Pod>[];
  readonly currentRevision: Named<ControllerRevision>;
  readonly updateRevision: Named<ControllerRevision>;
  readonly nowMs: number;
}

export type StatefulSetAction =
  | { readonly type: 'create'; readonly pod: Named<Pod> }
  | { readonly type: 'delete'; readonly pod: Stored<Pod> }
  /** Restore the pod's identity labels, with which Services and users select a single pod. */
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
      actions.push(creationOf(observed, ordinal));
      if (ordered || actions.length >= CREATIONS_MAX) return actions;
      continue;
    }
    if (isPodTerminal(pod)) {
      // Delete a terminal pod, so that it can be recreated under the same name.
      if (!isBeingDeleted(pod)) actions.push({ type: 'delete', pod });
      if (ordered) return actions;
      continue;
    }
    const labels = identityLabels(pod.metadata.name, ordinal);
    if (Object.entries(labels).some(([name, value]) => pod.metadata.labels?.[name] !== value))
      actions.push({ type: 'label', pod, labels });
    // With OrderedReady, an unavailable pod blocks all progress, even if it has an outdated template (as upstream).
    if (ordered && !isAvailable(pod)) return actions;
  }
  condemned.sort((a, b) => b.ordinal - a.ordinal);
  const isHealthy = (pod: Stored<Pod>): boolean =>
    pod.status?.phase === 'Running' && !isBeingDeleted(pod) && isPodReady(pod);
  const firstUnhealthy = condemned.findLast(({ pod }) => !isHealthy(pod))?.pod;
  for (const { pod } of condemned) {
    // With OrderedReady, an unavailable pod is not scaled down while a lower condemned pod is also unhealthy (as upstream).
    if (ordered && !isAvailable(pod) && pod !== firstUnhealthy) return actions;
    if (!isBeingDeleted(pod)) actions.push({ type: 'delete', pod });
    if (ordered) return actions;
  }
  return [...actions, ...planUpdate(observed, byOrdinal, isAvailable)];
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
  const budget = maxUnavailable - (total - [...byOrdinal.values()].filter(isAvailable).length);
  const partition = startOf(statefulSet) + (rollingUpdate?.partition ?? 0);
  const outdated = [...byOrdinal]
    .filter(([ordinal, pod]) => ordinal >= partition && revisionOf(pod) !== updateRevision.metadata.name)
    .sort(([a], [b]) => b - a)
    .map(([, pod]) => pod);
  return [
    ...outdated.filter((pod) => !isAvailable(pod) && !isBeingDeleted(pod) && !isPodTerminal(pod)),
    ...outdated.filter(isAvailable).slice(0, Math.max(0, budget)),
  ].map((pod) => ({ type: 'delete', pod }));
}

/** The revision for a new pod: the current revision below the partition, and otherwise the update revision. */
function revisionFor(
  { statefulSet, currentRevision, updateRevision }: ObservedStatefulSet,
  ordinal: number,
): Named<ControllerRevision> {
  const { type, rollingUpdate } = statefulSet.spec?.updateStrategy ?? {};
  if (type === 'OnDelete') return updateRevision;
  // Upstream uses currentReplicas with Parallel too. It then deletes the new pod as unavailable and outdated, in an endless loop.
  const isParallel = statefulSet.spec?.podManagementPolicy === 'Parallel';
  const old = rollingUpdate?.partition ?? (isParallel ? 0 : (statefulSet.status?.currentReplicas ?? 0));
  return ordinal < startOf(statefulSet) + old ? currentRevision : updateRevision;
}
