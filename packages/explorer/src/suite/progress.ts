/** The line that shows how far an exploration is. Pure. */
import type { ExploreProgress } from '@naru/testing-core';

export function formatDuration(ms: number): string {
  const seconds = Math.max(Math.round(ms / 1000), 1);
  return seconds < 60 ? `${seconds}s` : `${Math.floor(seconds / 60)}m${seconds % 60}s`;
}

export interface Pace {
  /** The time since the first trial began. */
  readonly trialsMs: number;
  readonly budgetLeftMs: number;
  readonly trialsMax: number;
}

export function describeProgress(
  { done, planned, failed }: ExploreProgress,
  { trialsMs, budgetLeftMs, trialsMax }: Pace,
): string {
  const total = Math.min(planned, trialsMax);
  const leftMs = Math.min(done === 0 ? Infinity : (trialsMs / done) * (total - done), budgetLeftMs);
  return `${done} of ${total} trials, ${failed} failed${leftMs === Infinity ? '' : `, about ${formatDuration(leftMs)} left`}`;
}
