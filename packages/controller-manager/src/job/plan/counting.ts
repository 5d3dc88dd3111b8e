/** Counts a Job's active, succeeded and failed pods, including those that its status does not count yet. */
import { hasFinalizer, isBeingDeleted, type Job, type Pod, type Stored } from '@naru/api';
import { finishedMs, isPodActive, isPodReady, isPodTerminating } from '../../pod/plan/pod-state.ts';
import { nextBackoff, type Backoff } from './backoff.ts';
import { indexesOf, indexOf, IndexSet, parseIndexes } from './indexes.ts';
import { completionsOf, countsPerIndex, isIndexed, replacesFailedOnly, TRACKING_FINALIZER } from '../plan.ts';
import { matchPodFailurePolicy } from './pod-failure-policy.ts';

/** Pod annotation with the number of earlier failures of the pod's index. */
export const INDEX_FAILURES = 'batch.kubernetes.io/job-index-failure-count';
export const IGNORED_INDEX_FAILURES = 'batch.kubernetes.io/job-index-ignored-failure-count';

export interface ObservedJob {
  readonly job: Stored<Job>;
  /** All pods that the Job controls. */
  readonly pods: readonly Stored<Pod>[];
  /** UIDs of pods whose tracking finalizer was already removed, even if the cache still shows it. */
  readonly untracked: ReadonlySet<string>;
  readonly backoff: Backoff;
  readonly nowMs: number;
  readonly now: string;
}

export interface JobCount {
  readonly active: readonly Stored<Pod>[];
  readonly ready: number;
  /** Pods that are being deleted but have not reached a terminal phase. */
  readonly terminating: readonly Stored<Pod>[];
  /** Pods that still have the tracking finalizer, and so are not in the status counters yet. */
  readonly tracked: readonly Stored<Pod>[];
  readonly succeeded: number;
  readonly failed: number;
  readonly succeededIndexes: IndexSet;
  /** Undefined unless the Job sets backoffLimitPerIndex. */
  readonly failedIndexes: IndexSet | undefined;
  /** The last failed pod of each index that has no replacement yet. The replacement inherits its failure count. */
  readonly awaitingReplacement: ReadonlyMap<number, Stored<Pod>>;
  readonly backoff: Backoff;
}

export const uidOf = ({ metadata }: Stored<Pod>): string => metadata.uid;

/** Deleted pods count as failed, because some never reach the Failed phase, unless the Job replaces only Failed pods. */
export function isPodFailed(job: Stored<Job>, pod: Stored<Pod>): boolean {
  if (pod.status?.phase === 'Failed') return true;
  return !replacesFailedOnly(job) && isBeingDeleted(pod) && pod.status?.phase !== 'Succeeded';
}

/** False if the Job is Indexed and the pod's index is missing or out of range. Such pods are not counted. */
export function hasValidIndex(job: Stored<Job>, pod: Stored<Pod>): boolean {
  return !isIndexed(job) || (indexOf(pod) ?? Infinity) < completionsOf(job);
}

/** Parses a failure count annotation. Any client can write it, so an invalid value counts as 0. */
export function annotatedFailures(pod: Stored<Pod>, annotation: string): number {
  const text = pod.metadata.annotations?.[annotation] ?? '';
  return /^\d{1,10}$/u.test(text) && Number(text) < 2 ** 31 ? Number(text) : 0;
}

export function countPods({ job, pods, untracked, backoff }: ObservedJob): JobCount {
  const { status = {} } = job;
  const active = pods.filter(isPodActive);
  const tracked = pods.filter((pod) => hasFinalizer(pod, TRACKING_FINALIZER) && !untracked.has(uidOf(pod)));
  const noted = {
    succeeded: status.uncountedTerminatedPods?.succeeded,
    failed: status.uncountedTerminatedPods?.failed,
  };
  const fresh = (kind: 'succeeded' | 'failed', ended: (pod: Stored<Pod>) => boolean): Stored<Pod>[] => {
    const known = new Set(noted[kind]);
    return tracked.filter((pod) => !known.has(uidOf(pod)) && hasValidIndex(job, pod) && ended(pod));
  };
  const succeeded = fresh('succeeded', ({ status }) => status?.phase === 'Succeeded');
  const failed = fresh('failed', (pod) => isPodFailed(job, pod));
  const counted = failed.filter((pod) => matchPodFailurePolicy(job, pod).counts);
  const succeededIndexes = isIndexed(job)
    ? parseIndexes(status.completedIndexes, completionsOf(job)).union(indexesOf(succeeded))
    : new IndexSet();
  const failedIndexes = countsPerIndex(job) ? failedIndexesOf(job, failed) : undefined;
  return {
    active,
    ready: active.filter(isPodReady).length,
    terminating: pods.filter(isPodTerminating),
    tracked,
    succeeded: isIndexed(job)
      ? succeededIndexes.size
      : (status.succeeded ?? 0) + succeeded.length + (noted.succeeded?.length ?? 0),
    failed: (status.failed ?? 0) + counted.length + (noted.failed?.length ?? 0),
    succeededIndexes,
    failedIndexes,
    awaitingReplacement:
      failedIndexes === undefined
        ? new Map()
        : awaitingReplacement(
            tracked.filter((pod) => hasValidIndex(job, pod) && isPodFailed(job, pod)),
            succeededIndexes.union(failedIndexes).union(indexesOf(active)),
          ),
    backoff: nextBackoff(backoff, succeeded, failed),
  };
}

function failedIndexesOf(job: Stored<Job>, failed: readonly Stored<Pod>[]): IndexSet {
  const limit = job.spec?.backoffLimitPerIndex ?? 0;
  const final = failed.filter((pod) => {
    const { action, counts } = matchPodFailurePolicy(job, pod);
    return action === 'FailIndex' || (counts && annotatedFailures(pod, INDEX_FAILURES) >= limit);
  });
  return parseIndexes(job.status?.failedIndexes, completionsOf(job)).union(indexesOf(final));
}

function awaitingReplacement(failed: readonly Stored<Pod>[], settled: IndexSet): ReadonlyMap<number, Stored<Pod>> {
  const last = new Map<number, Stored<Pod>>();
  for (const pod of failed.toSorted((a, b) => finishedMs(a) - finishedMs(b))) {
    const index = indexOf(pod) ?? 0;
    const before = last.get(index);
    if (settled.has(index) || (before !== undefined && allFailures(before) > allFailures(pod))) continue;
    last.set(index, pod);
  }
  return last;
}

/** The number of earlier failures of the pod's index, including ignored ones. */
export function allFailures(pod: Stored<Pod>): number {
  return annotatedFailures(pod, INDEX_FAILURES) + annotatedFailures(pod, IGNORED_INDEX_FAILURES);
}
