/**
 * The status of a Job. The end of a pod is counted in three steps: its uid is noted, then its finalizer goes, then the number
 * goes up and the uid is dropped. Whatever is lost in between, each end is counted exactly once.
 */
import { findCondition, isBeingDeleted, type Job, type Pod, type Stored } from '@naru/api';
import { withoutZeros } from '../../without-zeros.ts';
import { hasValidIndex, isPodFailed, uidOf, type JobCount, type ObservedJob } from './counting.ts';
import { formatIndexes, indexOf } from './indexes.ts';
import { isIndexed, isSuspended, type JobCondition, type JobStatus } from '../plan.ts';
import type { Outcome } from './outcome.ts';
import { matchPodFailurePolicy } from './pod-failure-policy.ts';

/** Uids that a status notes at most: upstream's. */
const UNCOUNTED_MAX = 500;

export interface JobProgress {
  readonly startTime: string | undefined;
  /** Pods after what was created and deleted now. */
  readonly active: number;
  readonly ready: number;
  readonly terminating: number;
  readonly outcome: Outcome | undefined;
  /** The outcome is decided and no pod is left that could run on. */
  readonly ended: boolean;
  /** Pods were created and deleted as the Job asks for, so that it is suspended, or resumed. */
  readonly managed: boolean;
}

interface StatusPlan {
  readonly status: JobStatus;
  /** Their end is noted in this status: once it is written they may lose their finalizer. */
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
  // The deadline counts the time since the Job runs without a break.
  const startTime = resumed ? now : progress.startTime;
  const succeeded = isIndexed(job) ? succeededIndexes.size : (stored.succeeded ?? 0);
  return {
    untrack,
    status: {
      ...(startTime === undefined ? {} : { startTime }),
      ...withoutZeros({ active: progress.active, succeeded, failed: stored.failed ?? 0 }),
      ready: progress.ready,
      terminating: progress.terminating,
      uncountedTerminatedPods: uncounted(noted),
      ...(succeededIndexes.size === 0 ? {} : { completedIndexes: formatIndexes(succeededIndexes) }),
      ...(failedIndexes === undefined ? {} : { failedIndexes: formatIndexes(failedIndexes) }),
      ...(conditions.length === 0 ? {} : { conditions }),
    },
  };
}

/** The status once only the pods of `tracked` still have their finalizer; it tells the Job's end when all is counted. */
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

/** Counts the noted ends of pods that have lost their finalizer. */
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

/** Whether the pod's end is known. One that failed is kept until its successor has taken over the count of its index. */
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
  // Indexes are counted themselves.
  if (pod.status?.phase === 'Succeeded') return isIndexed(job) ? undefined : 'succeeded';
  // What still ran when the Job failed has failed with it.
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
