/** Computes when a finished Job's TTL expires. */
import { parseTime, type Job } from '@naru/api';

/**
 * Milliseconds until the Job's TTL expires, or at most 0 if it has. Undefined if it has no TTL, is unfinished or is being
 * deleted.
 */
export function ttlLeftMs({ metadata, spec, status }: Job, nowMs: number): number | undefined {
  const seconds = spec?.ttlSecondsAfterFinished;
  if (seconds === undefined || metadata.deletionTimestamp !== undefined) return undefined;
  const end = (status?.conditions ?? []).find(
    ({ type, status }) => (type === 'Complete' || type === 'Failed') && status === 'True',
  );
  const endMs = parseTime(end?.lastTransitionTime);
  return Number.isNaN(endMs) ? undefined : endMs + seconds * 1000 - nowMs;
}
