/**
 * Computes a Job's status. A finished pod is counted in three steps: its UID is added to uncountedTerminatedPods, its finalizer
 * is removed, and then the UID is replaced by a counter increment. Each pod is counted exactly once, even if the controller is
 * interrupted between steps.
 */
import { findCondition, isBeingDeleted, type Job, type Pod, type Stored } from '@naru/api';
import { withoutZeros } from '../../without-zeros.ts';
import { hasValidIndex, isPodFailed, uidOf, type JobCount, type ObservedJob } from './counting.ts';
import { indexOf } from './indexes.ts';
import { isIndexed, isSuspended, type JobCondition, type JobStatus } from '../plan.ts';
import type { Outcome } from './outcome.ts';
import { matchPodFailurePolicy } from './pod-failure-policy.ts';

/** Maximum number of finished pods processed per status update (upstream's value). */
const UNCOUNTED_MAX = 500;

export interface JobProgress {
  readonly startTime: string | undefined;
  /** The number of active pods after this sync's creations and deletions. */
  readonly active: number;
  readonly ready: number;
  readonly terminating: number;
  readonly outcome: Outcome | undefined;
  /** The outcome is decided and no active pods remain. */
  readonly ended: boolean;
  /** This sync managed the Job's pods, so the Suspended condition may be updated. */
  readonly managed: boolean;
}

interface StatusPlan {
  readonly status: JobStatus;
  /** Pods whose finalizer may be removed once `status` is written. */
  readonly untrack: readonly Stored<Pod>[];
}

export function planStatus(observed: ObservedJob, count: JobCount, progress: JobProgress): StatusPlan {
  const { job, now } = observed;
  const tracked = new Set(count.tracked.map(uidOf));
  const stored = settle(job, job.status ?? {}, tracked);
  const noted = {
    succeeded: [...(stored.uncountedTerminatedPods?.succeeded ?? [])],
    failed: [...(stored.uncountedTerminatedPods?.failed ?? [])],
  };
  const known = new Set([...noted.succeeded, ...noted.failed]);
  const untrack: Stored<Pod>[] = [];
  for (const pod of count.tracked) {
    if (untrack.length >= UNCOUNTED_MAX) break;
    if (!canRemoveFinalizer(job, pod, count, progress)) continue;
    untrack.push(pod);
    const kind = known.has(uidOf(pod)) ? undefined : countedAs(job, pod, progress);
    if (kind !== undefined) noted[kind].push(uidOf(pod));
  }
  const { failedIndexes, succeededIndexes } = count;
  let conditions = stored.conditions ?? [];
  const { outcome } = progress;
  if (outcome !== undefined) {
    const type = outcome.type === 'Failed' ? 'FailureTarget' : 'SuccessCriteriaMet';
    conditions = withCondition(conditions, { ...outcome, type, status: 'True' }, now);
  } else if (progress.managed) conditions = withSuspension(job, conditions, now);
  const resumed =
    findCondition(stored.conditions, 'Suspended')?.status === 'True' &&
    findCondition(conditions, 'Suspended')?.status === 'False';
  // Suspending a Job clears its start time, so resuming it restarts activeDeadlineSeconds. The API requires a start time on a
  // finished Job, unless it had nothing to run.
  let { startTime } = progress;
  if (resumed) startTime = now;
  else if (outcome !== undefined) startTime ??= job.spec?.completions === 0 ? undefined : now;
  else if (isSuspended(job) && findCondition(conditions, 'Suspended')?.status === 'True') startTime = undefined;
  const succeeded = isIndexed(job) ? succeededIndexes.size : (stored.succeeded ?? 0);
  return {
    untrack,
    status: {
      ...(startTime === undefined ? {} : { startTime }),
      ...withoutZeros({ active: progress.active, succeeded, failed: stored.failed ?? 0 }),
      ready: progress.ready,
      terminating: progress.terminating,
      uncountedTerminatedPods: uncounted(noted),
      ...(succeededIndexes.size === 0 ? {} : { completedIndexes: succeededIndexes.toString() }),
      ...(failedIndexes === undefined ? {} : { failedIndexes: failedIndexes.toString() }),
      ...(conditions.length === 0 ? {} : { conditions }),
    },
  };
}

/**
 * The status after finalizer removal, when only the `tracked` pods still have one. Adds the Complete or Failed condition once all
 * pods are counted.
 */
export function planSettled(
  { job, now }: ObservedJob,
  status: JobStatus,
  tracked: ReadonlySet<string>,
  { outcome, ended, terminating }: JobProgress,
): JobStatus {
  const settled = settle(job, status, tracked);
  const { succeeded = [], failed = [] } = settled.uncountedTerminatedPods ?? {};
  const open = tracked.size + terminating + succeeded.length + failed.length;
  if (outcome === undefined || !ended || open > 0) return settled;
  return {
    ...settled,
    conditions: withCondition(settled.conditions ?? [], { ...outcome, status: 'True' }, now),
    ...(outcome.type === 'Complete' ? { completionTime: now } : {}),
  };
}

/** Moves pods that have lost their finalizer from uncountedTerminatedPods into the counters. */
function settle(job: Stored<Job>, status: JobStatus, tracked: ReadonlySet<string>): JobStatus {
  const { succeeded = [], failed = [] } = status.uncountedTerminatedPods ?? {};
  const left = {
    succeeded: succeeded.filter((uid) => tracked.has(uid)),
    failed: failed.filter((uid) => tracked.has(uid)),
  };
  const counted = { succeeded: succeeded.length - left.succeeded.length, failed: failed.length - left.failed.length };
  if (counted.succeeded + counted.failed === 0) return status;
  return {
    ...status,
    ...withoutZeros({
      succeeded: (status.succeeded ?? 0) + (isIndexed(job) ? 0 : counted.succeeded),
      failed: (status.failed ?? 0) + counted.failed,
    }),
    uncountedTerminatedPods: uncounted(left),
  };
}

function uncounted({ succeeded, failed }: { readonly succeeded: string[]; readonly failed: string[] }): {
  succeeded?: string[];
  failed?: string[];
} {
  return { ...(succeeded.length === 0 ? {} : { succeeded }), ...(failed.length === 0 ? {} : { failed }) };
}

/** Whether the pod is ready to be counted. A failed pod stays until its replacement inherits the index's failure count. */
function canRemoveFinalizer(
  job: Stored<Job>,
  pod: Stored<Pod>,
  { awaitingReplacement }: JobCount,
  { ended }: JobProgress,
): boolean {
  if (isBeingDeleted(job) || ended || pod.status?.phase === 'Succeeded') return true;
  const index = indexOf(pod);
  const kept = index !== undefined && awaitingReplacement.get(index) === pod;
  return isPodFailed(job, pod) && !kept;
}

function countedAs(
  job: Stored<Job>,
  pod: Stored<Pod>,
  { outcome, ended }: JobProgress,
): 'succeeded' | 'failed' | undefined {
  // Indexed Jobs count successes through completedIndexes instead.
  if (pod.status?.phase === 'Succeeded') return isIndexed(job) ? undefined : 'succeeded';
  // Pods that were still running when the Job failed count as failed.
  const failed = isPodFailed(job, pod) || (ended && outcome?.type === 'Failed');
  return failed && hasValidIndex(job, pod) && matchPodFailurePolicy(job, pod).counts ? 'failed' : undefined;
}

function withSuspension(job: Stored<Job>, conditions: JobCondition[], now: string): JobCondition[] {
  if (isSuspended(job)) {
    const suspended = { type: 'Suspended', status: 'True', reason: 'JobSuspended', message: 'Job suspended' };
    return withCondition(conditions, suspended, now);
  }
  if (findCondition(conditions, 'Suspended')?.status !== 'True') return conditions;
  const resumed = { type: 'Suspended', status: 'False', reason: 'JobResumed', message: 'Job resumed' };
  return withCondition(conditions, resumed, now);
}

function withCondition(conditions: JobCondition[], condition: JobCondition, now: string): JobCondition[] {
  const present = findCondition(conditions, condition.type);
  if (present?.status === condition.status && present.reason === condition.reason) return conditions;
  const next = { ...condition, lastProbeTime: now, lastTransitionTime: now };
  return present === undefined ? [...conditions, next] : conditions.map((each) => (each === present ? next : each));
}
