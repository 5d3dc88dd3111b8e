import { findCondition, isSidecar, isTerminalPhase, parseTime, type Pod } from '@naru/api';

/** Whether the pod's phase is Succeeded or Failed. */
export function isPodTerminal(pod: Pod): boolean {
  return isTerminalPhase(pod.status?.phase);
}

/** Whether none of the pod's containers runs or will run again. */
export function isPodTerminated({ metadata, status = {} }: Pod): boolean {
  const { initContainerStatuses = [], containerStatuses = [], ephemeralContainerStatuses = [] } = status;
  const containers = [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses];
  const isStopped = containers.every(({ state }) => (state?.terminated ?? state?.waiting) !== undefined);
  return isTerminalPhase(status.phase) || (metadata.deletionTimestamp !== undefined && isStopped);
}

/** Whether the pod is neither terminal nor being deleted. */
export function isPodActive(pod: Pod): boolean {
  return !isPodTerminal(pod) && pod.metadata.deletionTimestamp === undefined;
}

/** Whether the pod is being deleted but has not reached a terminal phase. */
export function isPodTerminating(pod: Pod): boolean {
  return !isPodTerminal(pod) && pod.metadata.deletionTimestamp !== undefined;
}

export function isPodReady(pod: Pod): boolean {
  return findCondition(pod.status?.conditions, 'Ready')?.status === 'True';
}

/** When the pod became ready, in milliseconds since the epoch; undefined while it is not. */
export function readySinceMs(pod: Pod): number | undefined {
  const condition = findCondition(pod.status?.conditions, 'Ready');
  if (condition?.status !== 'True') return undefined;
  const ms = parseTime(condition.lastTransitionTime);
  return Number.isNaN(ms) ? 0 : ms;
}

/** Whether the pod has been ready for at least `minReadySeconds`. */
export function isPodAvailable(pod: Pod, minReadySeconds: number, nowMs: number): boolean {
  const sinceMs = readySinceMs(pod);
  if (sinceMs === undefined) return false;
  return minReadySeconds === 0 || (sinceMs !== 0 && sinceMs + minReadySeconds * 1000 <= nowMs);
}

/**
 * Milliseconds until the next ready pod becomes available, or undefined if none is waiting. Pass the same `nowMs` as for the
 * status; otherwise a pod that becomes available in between is never counted.
 */
export function nextAvailableMs(pods: readonly Pod[], minReadySeconds: number, nowMs: number): number | undefined {
  let next: number | undefined;
  for (const pod of pods) {
    const sinceMs = readySinceMs(pod);
    // Without a transition time, a pod never becomes available.
    if (sinceMs === undefined || sinceMs === 0 || isPodAvailable(pod, minReadySeconds, nowMs)) continue;
    const waitMs = Math.max(0, sinceMs + minReadySeconds * 1000 - nowMs);
    if (next === undefined || waitMs < next) next = waitMs;
  }
  return next;
}

type ContainerStatus = NonNullable<NonNullable<Pod['status']>['containerStatuses']>[number];

export function sidecarStatuses({ spec, status }: Pod): readonly ContainerStatus[] {
  const names = new Set(spec?.initContainers?.filter(isSidecar).map(({ name }) => name));
  return (status?.initContainerStatuses ?? []).filter(({ name }) => names.has(name));
}

/** The pod's finish time: from its containers and sidecars, else from when it became unready, else from its deletion. */
export function finishedMs(pod: Pod): number {
  const { metadata, status } = pod;
  const containers = [...(status?.containerStatuses ?? []), ...sidecarStatuses(pod)];
  const ends = containers.map(({ state }) => parseTime(state?.terminated?.finishedAt));
  if (ends.length > 0 && ends.every((ms) => !Number.isNaN(ms))) return Math.max(...ends);
  const ready = findCondition(status?.conditions, 'Ready');
  const notReadyMs = ready?.status === 'False' ? parseTime(ready.lastTransitionTime) : Number.NaN;
  if (!Number.isNaN(notReadyMs)) return notReadyMs;
  const deletionMs = parseTime(metadata.deletionTimestamp) - (metadata.deletionGracePeriodSeconds ?? 0) * 1000;
  return Number.isNaN(deletionMs) ? parseTime(metadata.creationTimestamp) || 0 : deletionMs;
}
