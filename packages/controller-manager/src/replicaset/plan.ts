/** Plans the pod creations, deletions and status of a ReplicaSet or ReplicationController. */
import {
  findCondition,
  selectorFromSet,
  type Pod,
  type PodTemplateSpec,
  type ReplicaSet,
  type Selector,
  type Stored,
} from '@naru/api';
import { withoutZeros } from '../without-zeros.ts';
import { byProgress, byStability } from '../pod/plan/deletion-order.ts';
import { isPodAvailable, isPodReady, nextAvailableMs } from '../pod/plan/pod-state.ts';

/** Maximum number of pods created or deleted per sync (upstream's value). */
export const BURST_REPLICAS = 500;

/** Pod changes are batched while at least this many pods are not ready. */
const BATCH_UNREADY_PODS_MIN = 50;
const BATCH_MS_MAX = 500;

export type ReplicaSetStatus = NonNullable<ReplicaSet['status']>;

/** The fields common to ReplicaSets and ReplicationControllers. */
export interface ReplicaOwnerView {
  readonly replicas: number;
  readonly minReadySeconds: number;
  readonly selector: Selector;
  readonly template: PodTemplateSpec;
  readonly generation: number;
  readonly status: Partial<ReplicaSetStatus>;
}

type ReplicaSetPlan =
  | { readonly type: 'create'; readonly count: number }
  | { readonly type: 'delete'; readonly pods: readonly Stored<Pod>[] }
  | { readonly type: 'none' };

/**
 * Decides how many pods to create, or which to delete. `active` are the owner's active pods. `relatedByNode` is called only for
 * ranking; it counts, per node, the active pods of all ReplicaSets with the same controller as this one.
 */
export function planReplicas(
  view: ReplicaOwnerView,
  active: readonly Stored<Pod>[],
  relatedByNode: () => ReadonlyMap<string, number>,
  nowMs: number,
): ReplicaSetPlan {
  const diff = active.length - view.replicas;
  if (diff === 0) return { type: 'none' };
  if (diff < 0) return { type: 'create', count: Math.min(-diff, BURST_REPLICAS) };
  const count = Math.min(diff, BURST_REPLICAS);
  if (count === active.length) return { type: 'delete', pods: active };
  return { type: 'delete', pods: rankForDeletion(active, relatedByNode(), nowMs).slice(0, count) };
}

/** Parses the pod-deletion-cost annotation as an int32. Returns 0 if it is missing or invalid. */
function deletionCost(pod: Stored<Pod>): number {
  const text = pod.metadata.annotations?.['controller.kubernetes.io/pod-deletion-cost'];
  if (text === undefined || !/^[-1-9]\d*$/u.test(text)) return 0;
  const cost = Number(text);
  return cost >= -(2 ** 31) && cost < 2 ** 31 ? cost : 0;
}

/** Buckets ages logarithmically, so that pods of similar age rank equally. */
function logarithmicAge(sinceMs: number, nowMs: number): number {
  const ageNs = (nowMs - sinceMs) * 1e6;
  return ageNs > 0 ? Math.floor(Math.log2(ageNs)) : -1;
}

/**
 * Sorts pods by deletion priority. The criteria, in order: unscheduled, pending, not ready, lower deletion cost, more related
 * pods on the same node, ready for less time, more restarts, newer.
 */
export function rankForDeletion(
  pods: readonly Stored<Pod>[],
  relatedByNode: ReadonlyMap<string, number>,
  nowMs: number,
): readonly Stored<Pod>[] {
  const related = (pod: Stored<Pod>): number => relatedByNode.get(pod.spec?.nodeName ?? '') ?? 0;
  return pods.toSorted(
    (a, b) =>
      byProgress(a, b) ||
      deletionCost(a) - deletionCost(b) ||
      related(b) - related(a) ||
      byStability(
        a,
        b,
        (sinceA, sinceB) =>
          logarithmicAge(sinceA, nowMs) - logarithmicAge(sinceB, nowMs) || (a.metadata.uid < b.metadata.uid ? -1 : 1),
      ),
  );
}

/** Why the last attempt to create or delete pods failed. */
export interface ReplicaFailure {
  readonly reason: 'FailedCreate' | 'FailedDelete';
  readonly message: string;
  readonly error: unknown;
}

/** Computes the status, or returns the same object if it is unchanged. `terminating` is undefined for ReplicationControllers. */
export function planStatus(
  view: ReplicaOwnerView,
  { active, terminating }: { readonly active: readonly Stored<Pod>[]; readonly terminating: number | undefined },
  failure: ReplicaFailure | undefined,
  now: { readonly ms: number; readonly time: string },
): Partial<ReplicaSetStatus> {
  const template = selectorFromSet(view.template.metadata?.labels);
  const ready = active.filter(isPodReady);
  const next = {
    replicas: active.length,
    fullyLabeledReplicas: active.filter(({ metadata }) => template.matches(metadata.labels)).length,
    readyReplicas: ready.length,
    availableReplicas: ready.filter((pod) => isPodAvailable(pod, view.minReadySeconds, now.ms)).length,
    observedGeneration: view.generation,
  };
  const old = view.status;
  const conditions = planConditions(old.conditions ?? [], failure, now.time);
  const changed =
    terminating !== old.terminatingReplicas ||
    (conditions !== old.conditions && !(conditions.length === 0 && old.conditions === undefined))
      ? true
      : Object.entries(next).some(([field, value]) => (old[field as keyof typeof next] ?? 0) !== value);
  if (!changed) return old;
  return {
    replicas: active.length,
    ...withoutZeros(next),
    ...(terminating === undefined ? {} : { terminatingReplicas: terminating }),
    ...(conditions.length === 0 ? {} : { conditions }),
  };
}

type Conditions = NonNullable<ReplicaSetStatus['conditions']>;

function planConditions(old: Conditions, failure: ReplicaFailure | undefined, time: string): Conditions {
  const present = findCondition(old, 'ReplicaFailure');
  if (failure === undefined) return present === undefined ? old : old.filter(({ type }) => type !== 'ReplicaFailure');
  // An ongoing failure keeps its transition time and its first reason and message.
  if (present !== undefined) return old;
  const { reason, message } = failure;
  const condition = { type: 'ReplicaFailure', status: 'True', reason, message, lastTransitionTime: time };
  return [...old, condition];
}

/** Delay until the next ready pod passes minReadySeconds. No watch event signals that. */
export function availabilityRequeueMs(
  view: ReplicaOwnerView,
  pods: readonly Stored<Pod>[],
  nowMs: number,
): number | undefined {
  return view.minReadySeconds === 0 ? undefined : nextAvailableMs(pods, view.minReadySeconds, nowMs);
}

/**
 * How long to collect changes before the next sync, which reads all pods and writes the status. The delay is 1 ms per unready pod,
 * so it shrinks toward the end of a burst. Scaling and rollouts in small steps are not delayed. `newlyReady` counts
 * the pods that have become ready since the last sync.
 */
export function batchDelayMs({ replicas, generation, status }: ReplicaOwnerView, newlyReady = 0): number {
  if (status.observedGeneration !== generation || status.replicas !== replicas) return 0;
  const unready = replicas - (status.readyReplicas ?? 0) - newlyReady;
  return unready < BATCH_UNREADY_PODS_MIN ? 0 : Math.min(unready, BATCH_MS_MAX);
}
