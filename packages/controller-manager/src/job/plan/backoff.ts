/** Exponential backoff for replacing a Job's failed pods. A successful pod resets it. */
import { findCondition, parseTime, type Pod } from '@naru/api';

/** Delay after the first failure, doubled for each further one (upstream's value). */
const BACKOFF_MS = 10_000;
const BACKOFF_MS_MAX = 600_000;

/** Failures since the last success. */
export interface Backoff {
  readonly failures: number;
  readonly lastFailureMs: number;
}

export const noBackoff: Backoff = { failures: 0, lastFailureMs: 0 };

/** Updates the backoff with newly finished pods. */
export function nextBackoff(backoff: Backoff, succeeded: readonly Pod[], failed: readonly Pod[]): Backoff {
  const lastSuccessMs = Math.max(-Infinity, ...succeeded.map(finishedMs));
  const failures = failed.map(finishedMs).filter((ms) => ms > lastSuccessMs);
  const before = succeeded.length > 0 ? noBackoff : backoff;
  if (failures.length === 0) return before;
  return { failures: before.failures + failures.length, lastFailureMs: Math.max(...failures) };
}

/** Remaining delay before the next pod may be created. */
export function backoffLeftMs({ failures, lastFailureMs }: Backoff, nowMs: number): number {
  if (failures === 0) return 0;
  return Math.max(0, lastFailureMs + Math.min(BACKOFF_MS_MAX, BACKOFF_MS * 2 ** (failures - 1)) - nowMs);
}

/** The pod's finish time: from its container statuses, else from when it became unready, else from its deletion. */
export function finishedMs({ metadata, status }: Pod): number {
  const ends = (status?.containerStatuses ?? []).map(({ state }) => parseTime(state?.terminated?.finishedAt));
  if (ends.length > 0 && ends.every((ms) => !Number.isNaN(ms))) return Math.max(...ends);
  const ready = findCondition(status?.conditions, 'Ready');
  const notReadyMs = ready?.status === 'False' ? parseTime(ready.lastTransitionTime) : Number.NaN;
  if (!Number.isNaN(notReadyMs)) return notReadyMs;
  const deletionMs = parseTime(metadata.deletionTimestamp) - (metadata.deletionGracePeriodSeconds ?? 0) * 1000;
  return Number.isNaN(deletionMs) ? parseTime(metadata.creationTimestamp) || 0 : deletionMs;
}
