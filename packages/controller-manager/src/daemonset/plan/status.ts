import type { DaemonSet } from '@naru/api';
import { isPodAvailable, isPodReady } from '../../pod/plan/pod-state.ts';
import { withoutZeros } from '../../without-zeros.ts';
import { byNodeOf, isPodUpdated, type ObservedDaemonSet, oldestFirst } from './observed.ts';
import { placementOn } from './placement.ts';

type DaemonSetStatus = NonNullable<DaemonSet['status']>;

/** Computes the DaemonSet's status from its pods and the nodes. */
export function planStatus(observed: ObservedDaemonSet, observedGeneration: number | undefined): DaemonSetStatus {
  const { daemonSet, nodes, pods, nowMs } = observed;
  const byNode = byNodeOf(pods);
  const minReadySeconds = daemonSet.spec?.minReadySeconds ?? 0;
  const counts = { desired: 0, current: 0, misscheduled: 0, ready: 0, updated: 0, available: 0 };
  for (const node of nodes) {
    const { shouldRun } = placementOn(daemonSet, node);
    const [oldest] = (byNode.get(node.metadata.name) ?? []).toSorted(oldestFirst);
    if (!shouldRun) {
      if (oldest !== undefined) counts.misscheduled++;
      continue;
    }
    counts.desired++;
    if (oldest === undefined) continue;
    counts.current++;
    if (isPodReady(oldest)) counts.ready++;
    if (isPodAvailable(oldest, minReadySeconds, nowMs)) counts.available++;
    if (isPodUpdated(observed, oldest)) counts.updated++;
  }
  const { collisionCount, conditions } = daemonSet.status ?? {};
  return {
    desiredNumberScheduled: counts.desired,
    currentNumberScheduled: counts.current,
    numberMisscheduled: counts.misscheduled,
    numberReady: counts.ready,
    ...withoutZeros({
      updatedNumberScheduled: counts.updated,
      numberAvailable: counts.available,
      numberUnavailable: counts.desired - counts.available,
      observedGeneration: observedGeneration ?? 0,
    }),
    ...(collisionCount === undefined ? {} : { collisionCount }),
    ...(conditions === undefined ? {} : { conditions }),
  };
}
