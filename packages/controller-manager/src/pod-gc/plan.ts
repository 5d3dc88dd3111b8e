/** Selects the pods to garbage collect. */
import { controllerOf, parseTime, wellKnownTaints, type Node, type Pod, type Stored } from '@naru/api';
import { finishedMs, isPodTerminal } from '../pod/plan/pod-state.ts';

/** How long a full cluster keeps a terminated pod, so that a client that polls can read its result. */
const TERMINATED_KEPT_MS = 10_000;

type PodGcReason = 'terminated' | 'orphaned' | 'unscheduled-terminating' | 'out-of-service' | 'memory-budget';

export interface GcCandidate {
  readonly pod: Stored<Pod>;
  readonly reason: PodGcReason;
}

/** `nodes` is keyed by name. Pods on other nodes are returned as orphaned; the caller must confirm that with the API server. */
export function planPodGc(
  pods: readonly Stored<Pod>[],
  nodes: ReadonlyMap<string, Node>,
  terminatedThreshold: number,
): readonly GcCandidate[] {
  const doomed = new Map<Stored<Pod>, PodGcReason>();
  for (const pod of pods) {
    const nodeName = pod.spec?.nodeName ?? '';
    const node = nodes.get(nodeName);
    const deleting = pod.metadata.deletionTimestamp !== undefined;
    if (nodeName === '') {
      if (deleting) doomed.set(pod, 'unscheduled-terminating');
    } else if (node === undefined) doomed.set(pod, 'orphaned');
    else if (deleting && isOutOfService(node)) doomed.set(pod, 'out-of-service');
  }
  if (terminatedThreshold > 0) {
    const terminated = pods.filter(isPodTerminal);
    const excess = terminated.length - terminatedThreshold;
    if (excess > 0)
      for (const pod of terminated.toSorted(evictedThenOldest).slice(0, excess)) doomed.set(pod, 'terminated');
  }
  return [...doomed].map(([pod, reason]) => ({ pod, reason }));
}

/**
 * The pods to delete if the cluster is above its memory budget: those that their controller replaces and leaves behind. Any other
 * terminated pod, such as a Job's, may have the only record of a result.
 */
export function planFullClusterGc(pods: readonly Stored<Pod>[], nowMs: number): readonly GcCandidate[] {
  return pods
    .filter((pod) => isPodTerminal(pod) && isReplica(pod) && pod.metadata.deletionTimestamp === undefined)
    .filter((pod) => nowMs - finishedMs(pod) >= TERMINATED_KEPT_MS)
    .map((pod) => ({ pod, reason: 'memory-budget' }));
}

/** StatefulSets and DaemonSets delete their terminated pods themselves. */
function isReplica(pod: Pod): boolean {
  const owner = controllerOf(pod);
  return ['apps/v1/ReplicaSet', 'v1/ReplicationController'].includes(`${owner?.apiVersion}/${owner?.kind}`);
}

function isOutOfService({ spec, status }: Node): boolean {
  const ready = status?.conditions?.find(({ type }) => type === 'Ready')?.status === 'True';
  return !ready && spec?.taints?.some(({ key }) => key === wellKnownTaints.outOfService) === true;
}

function evictedThenOldest(a: Stored<Pod>, b: Stored<Pod>): number {
  const evicted = Number(b.status?.reason === 'Evicted') - Number(a.status?.reason === 'Evicted');
  if (evicted !== 0) return evicted;
  const age = parseTime(a.metadata.creationTimestamp) - parseTime(b.metadata.creationTimestamp);
  return age || (a.metadata.name < b.metadata.name ? -1 : 1);
}
