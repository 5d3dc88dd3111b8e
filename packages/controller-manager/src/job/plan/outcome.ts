/** Decides whether a Job completes or fails, and with which reason. */
import { findCondition, parseTime, type Job, type Pod, type Stored } from '@naru/api';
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

/** The outcome that failure limits or the success policy dictate, even if pods still run. Undefined if there is none yet. */
export function outcomeOf(observed: ObservedJob, count: JobCount, startTime: string | undefined): Outcome | undefined {
  const { job, pods, nowMs } = observed;
  // An outcome recorded in an interim condition is final, even if the pods that caused it change.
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

/** Returns Complete once the Job has reached its completions and has no active pods. */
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

/** With restartPolicy OnFailure, containers fail without failing the pod, so restarts count against the backoff limit. */
function restartsExceed({ spec }: Stored<Job>, pods: readonly Stored<Pod>[], backoffLimit: number): boolean {
  if (spec?.template.spec?.restartPolicy !== 'OnFailure') return false;
  const running = pods.filter(({ status }) => status?.phase === 'Running' || status?.phase === 'Pending');
  const restarts = running.reduce((sum, pod) => sum + restartsOf(pod), 0);
  return restarts > 0 && restarts >= backoffLimit;
}

function restartsOf({ status }: Stored<Pod>): number {
  const all = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  return all.reduce((sum, { restartCount }) => sum + restartCount, 0);
}

/** Time left until activeDeadlineSeconds. Undefined if the Job has no deadline, has not started or is suspended. */
export function deadlineLeftMs(job: Stored<Job>, startTime: string | undefined, nowMs: number): number | undefined {
  const seconds = job.spec?.activeDeadlineSeconds;
  if (seconds === undefined || startTime === undefined || isSuspended(job)) return undefined;
  return parseTime(startTime) + seconds * 1000 - nowMs;
}
