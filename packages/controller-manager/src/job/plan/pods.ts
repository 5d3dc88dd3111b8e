/** Decides which pods a Job creates and deletes in one sync. */
import type { Job, Pod, Stored } from '@naru/api';
import { byProgress, byStability } from '../../pod/plan/deletion-order.ts';
import { finishedMs } from '../../pod/plan/pod-state.ts';
import { backoffLeftMs } from './backoff.ts';
import { allFailures, type JobCount, type ObservedJob } from './counting.ts';
import { indexesOf, indexOf } from './indexes.ts';
import { completionsOf, countsPerIndex, isIndexed, isSuspended, replacesFailedOnly } from '../plan.ts';

/** Maximum number of pods created or deleted per sync (upstream's value). */
const PODS_MAX = 500;

interface PodWork {
  /** Completion indexes of pods to be created; undefined for each pod of a Job that is not indexed. */
  readonly create: readonly (number | undefined)[];
  /** Excess pods. Their deletion does not count as a failure. */
  readonly remove: readonly Stored<Pod>[];
  readonly requeueAfterMs?: number;
}

const none: PodWork = { create: [], remove: [] };

export function planPods({ job, nowMs }: ObservedJob, count: JobCount): PodWork {
  const { active } = count;
  if (isSuspended(job)) return { create: [], remove: active };
  const wanted = wantedPods(job, count);
  const remove = surplusPods(job, active, Math.max(0, active.length - wanted)).slice(0, PODS_MAX);
  if (remove.length > 0) return { create: [], remove };
  const waitedFor = replacesFailedOnly(job) ? count.terminating.length : 0;
  const missing = Math.min(wanted - waitedFor - active.length, PODS_MAX);
  if (missing <= 0) return none;
  if (countsPerIndex(job)) return planIndependentIndexes(job, count, missing, nowMs);
  const waitMs = backoffLeftMs(count.backoff, nowMs);
  if (waitMs > 0) return { ...none, requeueAfterMs: waitMs };
  const create = isIndexed(job)
    ? pendingIndexes(job, count, missing)
    : Array.from({ length: missing }, () => undefined);
  return { create, remove: [] };
}

function wantedPods({ spec }: Stored<Job>, { active, succeeded }: JobCount): number {
  const { parallelism = 1, completions } = spec ?? {};
  if (completions !== undefined) return Math.max(0, Math.min(parallelism, completions - succeeded));
  // In a work queue Job, no pods are added after the first success; the running ones finish.
  return succeeded > 0 ? active.length : parallelism;
}

/** Picks at least `count` pods to delete, including all whose index is invalid or duplicated. */
function surplusPods(job: Stored<Job>, active: readonly Stored<Pod>[], count: number): readonly Stored<Pod>[] {
  const ranked = active.toSorted((a, b) => byProgress(a, b) || byStability(a, b));
  if (!isIndexed(job)) return ranked.slice(0, count);
  const kept = new Map<number, Stored<Pod>>();
  for (const pod of ranked) {
    const index = indexOf(pod);
    // Among pods with the same index, keep the one ranked last for deletion.
    if (index !== undefined && index < completionsOf(job)) kept.set(index, pod);
  }
  const useful = new Set(kept.values());
  const surplus = ranked.filter((pod) => !useful.has(pod));
  const more = ranked.filter((pod) => useful.has(pod)).slice(0, Math.max(0, count - surplus.length));
  return [...surplus, ...more];
}

/** The lowest indexes that are unfinished and have no pod, up to `most` of them. */
function pendingIndexes(job: Stored<Job>, count: JobCount, most: number): number[] {
  const pods = replacesFailedOnly(job) ? [...count.active, ...count.terminating] : count.active;
  const taken = indexesOf(pods).union(count.succeededIndexes).union(count.failedIndexes);
  const pending: number[] = [];
  for (let i = taken.nextAbsent(0); i < completionsOf(job) && pending.length < most; i = taken.nextAbsent(i + 1))
    pending.push(i);
  return pending;
}

/** Plans pods for a Job with backoffLimitPerIndex, where each index has its own backoff. */
function planIndependentIndexes(job: Stored<Job>, count: JobCount, most: number, nowMs: number): PodWork {
  const create: number[] = [];
  let requeueAfterMs = Infinity;
  for (const index of pendingIndexes(job, count, most)) {
    const last = count.awaitingReplacement.get(index);
    const backoff = last && { failures: allFailures(last) + 1, lastFailureMs: finishedMs(last) };
    const waitMs = backoff === undefined ? 0 : backoffLeftMs(backoff, nowMs);
    if (waitMs === 0) create.push(index);
    else requeueAfterMs = Math.min(requeueAfterMs, waitMs);
  }
  return { create, remove: [], ...(requeueAfterMs === Infinity ? {} : { requeueAfterMs }) };
}
