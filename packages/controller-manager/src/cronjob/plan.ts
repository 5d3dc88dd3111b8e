/** Decides when a CronJob creates Jobs and which finished Jobs it keeps. */
import {
  cronJobs,
  findCondition,
  formatTime,
  jobs,
  keyOf,
  newControllerRef,
  parseTime,
  type CronJob,
  type CronSchedule,
  type Job,
  type Named,
  type Stored,
} from '@naru/api';
import { isFinished } from '../job/plan.ts';

export type CronJobStatus = NonNullable<CronJob['status']>;

const SCHEDULED_TIMESTAMP = 'batch.kubernetes.io/cronjob-scheduled-timestamp';
/** More missed start times than this cause a TooManyMissedTimes warning (upstream's limit). */
const MISSED_MAX = 100;
/** Added to the requeue delay, because a timer may fire slightly early. */
const REQUEUE_DELTA_MS = 100;

interface ObservedCronJob {
  readonly cronJob: Stored<CronJob>;
  readonly schedule: CronSchedule;
  /** When the schedule or time zone was last seen to change. Earlier start times do not count as missed. */
  readonly scheduleChangedMs?: number | undefined;
  /** The Jobs that the CronJob controls. */
  readonly jobs: readonly Stored<Job>[];
  readonly nowMs: number;
}

export interface CronJobPlan {
  readonly create: Named<Job> | undefined;
  readonly remove: readonly Stored<Job>[];
  readonly status: CronJobStatus;
  readonly events: readonly {
    readonly type: 'Normal' | 'Warning';
    readonly reason: string;
    readonly message: string;
  }[];
  readonly requeueAfterMs: number | undefined;
}

const finishedConditionOf = (job: Stored<Job>): 'Complete' | 'Failed' =>
  findCondition(job.status?.conditions, 'Complete')?.status === 'True' ? 'Complete' : 'Failed';

interface DueTimes {
  /** The most recent scheduled time for which no Job was created yet, if any. */
  readonly last: number | undefined;
  /** The number of scheduled times without a Job, estimated from the first interval as upstream does. */
  readonly missed: number;
  readonly next: number | undefined;
}

function dueTimes({ cronJob, schedule, scheduleChangedMs = 0, nowMs }: ObservedCronJob): DueTimes {
  const { metadata, spec, status } = cronJob;
  const deadlineMs = nowMs - (spec?.startingDeadlineSeconds ?? Infinity) * 1000;
  const since = parseTime(status?.lastScheduleTime ?? metadata.creationTimestamp);
  const first = schedule.next(Math.max(since, deadlineMs, scheduleChangedMs));
  if (first === undefined || first > nowMs) return { last: undefined, missed: 0, next: first };
  const second = schedule.next(first);
  if (second === undefined || second > nowMs) return { last: first, missed: 1, next: second };
  const last = schedule.last(first, nowMs);
  return { last, missed: Math.floor((nowMs - first) / (second - first)) + 1, next: schedule.next(last) };
}

export function planCronJob(observed: ObservedCronJob): CronJobPlan {
  const { cronJob, nowMs } = observed;
  const { spec, metadata } = cronJob;
  const events: CronJobPlan['events'][number][] = [];
  const byUid = new Map(observed.jobs.map((job) => [job.metadata.uid, job]));
  let active = (cronJob.status?.active ?? []).filter(({ uid, name }) => {
    const job = byUid.get(uid ?? '');
    if (job !== undefined && !isFinished(job)) return true;
    events.push(
      job === undefined
        ? { type: 'Normal', reason: 'MissingJob', message: `Active job went missing: ${name}` }
        : {
            type: 'Normal',
            reason: 'SawCompletedJob',
            message: `Saw completed job: ${name}, condition: ${finishedConditionOf(job)}`,
          },
    );
    return false;
  });
  const remove: Stored<Job>[] = [...surplus(observed, 'Complete'), ...surplus(observed, 'Failed')];
  let { lastScheduleTime } = cronJob.status ?? {};
  const lastSuccessfulTime = lastSuccess(observed);
  const result = (requeueAfterMs: number | undefined, create?: Named<Job>): CronJobPlan => ({
    create,
    remove,
    events,
    requeueAfterMs,
    status: {
      ...(active.length === 0 ? {} : { active }),
      ...(lastScheduleTime === undefined ? {} : { lastScheduleTime }),
      ...(lastSuccessfulTime === undefined ? {} : { lastSuccessfulTime }),
    },
  });
  if (spec === undefined || metadata.deletionTimestamp !== undefined || spec.suspend === true) return result(undefined);
  const { last, missed, next } = dueTimes(observed);
  const wait = next === undefined ? undefined : Math.max(0, next - nowMs) + REQUEUE_DELTA_MS;
  if (last === undefined) return result(wait);
  if (missed > MISSED_MAX)
    events.push({
      type: 'Warning',
      reason: 'TooManyMissedTimes',
      message: 'too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew',
    });
  if (spec.startingDeadlineSeconds !== undefined && last + spec.startingDeadlineSeconds * 1000 < nowMs) {
    events.push({
      type: 'Warning',
      reason: 'MissSchedule',
      message: `Missed scheduled time to start a job: ${formatTime(last)}`,
    });
    return result(wait);
  }
  if (parseTime(lastScheduleTime) === last) return result(wait);
  if (spec.concurrencyPolicy === 'Forbid' && active.length > 0) {
    const message = 'Not starting job because prior execution is running and concurrency policy is Forbid';
    events.push({ type: 'Normal', reason: 'JobAlreadyActive', message });
    return result(wait);
  }
  if (spec.concurrencyPolicy === 'Replace') {
    const running = active.map(({ uid }) => byUid.get(uid ?? '')).filter((job) => job !== undefined);
    remove.push(...running);
    active = [];
  }
  lastScheduleTime = formatTime(last);
  return result(wait, jobAt(cronJob, last));
}

function jobAt(cronJob: Stored<CronJob>, scheduledMs: number): Named<Job> {
  const { metadata, spec } = cronJob.spec?.jobTemplate ?? {};
  const { name, namespace } = cronJob.metadata;
  const annotations = { ...metadata?.annotations, [SCHEDULED_TIMESTAMP]: formatTime(scheduledMs) };
  return {
    apiVersion: 'batch/v1',
    kind: jobs.kind,
    metadata: {
      // The name is derived from the scheduled time, so two controllers cannot create the same run twice.
      name: `${name}-${Math.floor(scheduledMs / 60_000)}`,
      ...(namespace === undefined ? {} : { namespace }),
      ...(metadata?.labels === undefined ? {} : { labels: metadata.labels }),
      annotations,
      ownerReferences: [newControllerRef(cronJob, cronJobs)],
    },
    ...(spec === undefined ? {} : { spec }),
  };
}

/** Finished Jobs beyond the history limit, the oldest first. */
function surplus({ cronJob, jobs }: ObservedCronJob, end: 'Complete' | 'Failed'): Stored<Job>[] {
  const { successfulJobsHistoryLimit, failedJobsHistoryLimit } = cronJob.spec ?? {};
  const limit = end === 'Complete' ? successfulJobsHistoryLimit : failedJobsHistoryLimit;
  if (limit === undefined) return [];
  const finished = jobs
    .filter(
      (job) => isFinished(job) && finishedConditionOf(job) === end && job.metadata.deletionTimestamp === undefined,
    )
    .sort((a, b) => parseTime(a.status?.startTime) - parseTime(b.status?.startTime) || (keyOf(a) < keyOf(b) ? -1 : 1));
  return finished.slice(0, Math.max(0, finished.length - limit));
}

function lastSuccess({ cronJob, jobs }: ObservedCronJob): string | undefined {
  const times = jobs
    .filter((job) => isFinished(job) && finishedConditionOf(job) === 'Complete')
    .map(({ status }) => status?.completionTime);
  return [cronJob.status?.lastSuccessfulTime, ...times]
    .filter((time) => time !== undefined)
    .sort()
    .at(-1);
}
