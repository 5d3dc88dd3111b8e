/** Accessors for a Job's spec and status, with upstream's defaults. */
import { findCondition, type Job } from '@naru/api';

export type JobSpec = NonNullable<Job['spec']>;
export type JobStatus = NonNullable<Job['status']>;
export type JobCondition = NonNullable<JobStatus['conditions']>[number];

/** Blocks a pod's removal until the Job's status has counted it. */
export const TRACKING_FINALIZER = 'batch.kubernetes.io/job-tracking';
const CONTROLLER_NAME = 'kubernetes.io/job-controller';

export const isIndexed = ({ spec }: Job): boolean => spec?.completionMode === 'Indexed';
export const isSuspended = ({ spec }: Job): boolean => spec?.suspend === true;
export const countsPerIndex = (job: Job): boolean => isIndexed(job) && job.spec?.backoffLimitPerIndex !== undefined;
/** The number of completions. An Indexed Job's indexes run from 0 to this number minus one. */
export const completionsOf = ({ spec }: Job): number => spec?.completions ?? 1;

/** The external controller named by `spec.managedBy`, or undefined if this controller manages the Job. */
export function externalManagerOf({ spec }: Job): string | undefined {
  return spec?.managedBy === CONTROLLER_NAME ? undefined : spec?.managedBy;
}

/** Whether terminating pods are replaced only once they reach a terminal phase. */
export function replacesFailedOnly({ spec }: Job): boolean {
  return spec?.podReplacementPolicy === 'Failed' || spec?.podFailurePolicy !== undefined;
}

export function isFinished({ status }: Job): boolean {
  return (['Complete', 'Failed'] as const).some((type) => findCondition(status?.conditions, type)?.status === 'True');
}
