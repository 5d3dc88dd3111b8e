/** Computes a StatefulSet's status and detects the completion of an update. */
import { isBeingDeleted, type Pod, type StatefulSet } from '@naru/api';
import { isPodAvailable, isPodReady } from '../../pod/plan/pod-state.ts';
import { withoutZeros } from '../../without-zeros.ts';
import { ordinalOf, replicasOf, revisionOf } from './identity.ts';
import type { ObservedStatefulSet } from '../plan.ts';

type StatefulSetStatus = NonNullable<StatefulSet['status']>;

/** `replaced` has the pods that this sync has deleted for an update. */
export function planStatus(
  { statefulSet, pods, currentRevision, updateRevision, nowMs }: ObservedStatefulSet,
  replaced: ReadonlySet<Pod> = new Set(),
): StatefulSetStatus {
  const minReadySeconds = statefulSet.spec?.minReadySeconds ?? 0;
  const current = currentRevision.metadata.name;
  const update = updateRevision.metadata.name;
  const ours = pods.filter((pod) => ordinalOf(statefulSet, pod) !== undefined);
  const ready = ours.filter((pod) => pod.status?.phase === 'Running' && isPodReady(pod));
  const of = (revision: string): number =>
    ours.filter((pod) => !isBeingDeleted(pod) && !replaced.has(pod) && revisionOf(pod) === revision).length;
  const counts = {
    readyReplicas: ready.length,
    availableReplicas: ready.filter((pod) => isPodAvailable(pod, minReadySeconds, nowMs)).length,
    currentReplicas: of(current),
    updatedReplicas: of(update),
  };
  const count = replicasOf(statefulSet);
  const complete = counts.updatedReplicas === count && ours.length === count && ready.length === count;
  const { collisionCount, conditions } = statefulSet.status ?? {};
  return {
    replicas: ours.length,
    ...withoutZeros({
      ...counts,
      currentReplicas: complete ? counts.updatedReplicas : counts.currentReplicas,
      observedGeneration: statefulSet.metadata.generation ?? 0,
    }),
    // Set even when zero, because kubectl expects the field.
    availableReplicas: counts.availableReplicas,
    currentRevision: complete ? update : current,
    updateRevision: update,
    collisionCount: collisionCount ?? 0,
    ...(conditions === undefined ? {} : { conditions }),
  };
}
