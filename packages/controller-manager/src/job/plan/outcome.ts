/** How a Job ends, and why. */
import { findCondition, parseTime, type Job, type Pod, type Stored } from '@naru/api';
import { isPodActive } from '../../pod/plan/pod-state.ts';
import { isPodFailed, type JobCount, type ObservedJob } from './counting.ts';
import { completionsOf, isIndexed, isSuspended } from '../plan.ts';
import { matchPodFailurePolicy } from './pod-failure-policy.ts';
import { metSuccessRule } from './success-policy.ts';

export interface Outcome {
  readonly type: 'Complete' | 'Failed';
  readonly reason: string;
  readonly message: string;
}

const failed = (reason: string, message: string): Outcome => ({ type: 'Failed', reason, message });

/** The end that is decided, though pods may still run; undefined while the Job goes on. */
export function outcomeOf(observed: ObservedJob, count: JobCount, startTime: string | undefined): Outcome | undefined {
  const { job, pods, nowMs } = observed;
  // What was decided once stays, whatever becomes of the pods by which it was.
  for (const [target, type] of [
    ['SuccessCriteriaMet', 'Complete'],
    ['FailureTarget', 'Failed'],
  ] as const) {
    const decided = findCondition(job.status?.conditions, target);
    if (decided?.status === 'True') return { type, reason: decided.reason ?? '', message: decided.message ?? '' };
  }
  const failsJob = job.spec?.podFailurePolicy === undefined ? undefined : failureByPolicy(job, pods);
  if (failsJob !== undefined) return failed('PodFailurePolicy', failsJob);
  const { backoffLimit = job.spec?.backoffLimitPerIndex === undefined ? 6 : Infinity, maxFailedIndexes } =
    job.spec ?? {};
  if (count.failed > backoffLimit || restartsExceed(job, pods, backoffLimit))
    return failed('BackoffLimitExceeded', 'Job has reached the specified backoff limit');
  if ((deadlineLeftMs(job, startTime, nowMs) ?? 1) <= 0)
    return failed('DeadlineExceeded', 'Job was active longer than specified deadline');
  if (!isIndexed(job)) return undefined;
  const failedIndexes = count.failedIndexes?.size ?? 0;
  if (failedIndexes > (maxFailedIndexes ?? Infinity))
    return failed('MaxFailedIndexesExceeded', 'Job has exceeded the specified maximal number of failed indexes');
  if (failedIndexes > 0 && failedIndexes + count.succeededIndexes.size >= completionsOf(job))
    return failed('FailedIndexes', 'Job has failed indexes');
  const rule = metSuccessRule(job, count.succeededIndexes);
  if (rule === undefined) return undefined;
  return { type: 'Complete', reason: 'SuccessPolicy', message: `Matched rules at index ${rule}` };
}

/** The end of a Job that has done what it was asked for, when no pod runs any more. */
export function completionOf({ spec }: Stored<Job>, { succeeded }: JobCount, active: number): Outcome | undefined {
  const enough = spec?.completions === undefined ? succeeded > 0 : succeeded >= spec.completions;
  if (!enough || active > 0) return undefined;
  return { type: 'Complete', reason: 'CompletionsReached', message: 'Reached expected number of succeeded pods' };
}

function failureByPolicy(job: Stored<Job>, pods: readonly Stored<Pod>[]): string | undefined {
  for (const pod of pods) {
    const failsJob = isPodFailed(job, pod) ? matchPodFailurePolicy(job, pod).failsJob : undefined;
    if (failsJob !== undefined) return failsJob;
  }
  return undefined;
}

/** Containers that are restarted in place fail without their pod's failing. */
function restartsExceed({ spec }: Stored<Job>, pods: readonly Stored<Pod>[], backoffLimit: number): boolean {
  if (spec?.template.spec?.restartPolicy !== 'OnFailure') return false;
  const restarts = pods.filter(isPodActive).reduce((sum, pod) => sum + restartsOf(pod), 0);
  return restarts > 0 && restarts >= backoffLimit;
}

function restartsOf({ status }: Stored<Pod>): number {
  const all = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  return all.reduce((sum, { restartCount }) => sum + restartCount, 0);
}

/** Until the Job's deadline; undefined when it has none, or does not run. */
export function deadlineLeftMs(job: Stored<Job>, startTime: string | undefined, nowMs: number): number | undefined {
  const seconds = job.spec?.activeDeadlineSeconds;
  if (seconds === undefined || startTime === undefined || isSuspended(job)) return undefined;
  return parseTime(startTime) + seconds * 1000 - nowMs;
}
