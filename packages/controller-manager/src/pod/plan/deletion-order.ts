/** Comparators that sort active pods so that the one to delete first comes first. */
import { parseTime, type Pod } from '@naru/api';
import { isPodReady, readySinceMs, sidecarStatuses } from './pod-state.ts';

const phaseRank: Readonly<Record<string, number>> = { Pending: 0, Unknown: 1, Running: 2 };

/** Unscheduled pods first, then pending ones, then those that are not ready. */
export function byProgress(a: Pod, b: Pod): number {
  const scheduled = ({ spec }: Pod): number => Number((spec?.nodeName ?? '') !== '');
  const phase = ({ status }: Pod): number => phaseRank[status?.phase ?? ''] ?? 0;
  return scheduled(a) - scheduled(b) || phase(a) - phase(b) || Number(isPodReady(a)) - Number(isPodReady(b));
}

/**
 * Of equally ready pods, the one that is ready for less time first, then the one with more restarts, then the newer one.
 * `newerFirst` compares two different times. A missing time counts as the newest.
 */
export function byStability(a: Pod, b: Pod, newerFirst = (aMs: number, bMs: number): number => bMs - aMs): number {
  const byTime = (timeOf: (pod: Pod) => number | undefined): number => {
    const [aMs, bMs] = [timeOf(a) || 0, timeOf(b) || 0];
    if (aMs === bMs) return 0;
    return aMs === 0 || bMs === 0 ? aMs - bMs : newerFirst(aMs, bMs);
  };
  return (
    byTime(readySinceMs) ||
    maxRestarts(b.status?.containerStatuses) - maxRestarts(a.status?.containerStatuses) ||
    maxRestarts(sidecarStatuses(b)) - maxRestarts(sidecarStatuses(a)) ||
    byTime(({ metadata }) => parseTime(metadata.creationTimestamp))
  );
}

function maxRestarts(statuses: readonly { readonly restartCount: number }[] = []): number {
  return Math.max(0, ...statuses.map(({ restartCount }) => restartCount));
}
