/** Exponential backoff for replacing a Job's failed pods. A successful pod resets it. */
import type { Pod } from '@naru/api';
import { finishedMs } from '../../pod/plan/pod-state.ts';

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
