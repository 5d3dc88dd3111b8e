/** Plans the rolling update of a DaemonSet. */
import { scaledValueFromIntOrPercent, type DaemonSet, type Pod, type Stored } from '@naru/api';
import { HASH_LABEL } from '../../history/plan.ts';
import { isPodAvailable } from '../../pod/plan/pod-state.ts';
import type { ObservedDaemonSet } from './observed.ts';

interface UpdatePlan {
  /** Nodes on which to create a surge pod next to the old one. */
  readonly create: readonly string[];
  readonly remove: readonly Stored<Pod>[];
}

/** Maximum number of nodes that may run a new pod before the old one is deleted. */
export function maxSurgeOf({ spec }: Stored<DaemonSet>, total: number): number {
  const { type, rollingUpdate } = spec?.updateStrategy ?? {};
  if (type === 'OnDelete') return 0;
  return scaledValueFromIntOrPercent(rollingUpdate?.maxSurge ?? 0, { total, roundUp: true });
}

function maxUnavailableOf({ spec }: Stored<DaemonSet>, total: number): number {
  const max = spec?.updateStrategy?.rollingUpdate?.maxUnavailable ?? 1;
  // At least 1: if both maxSurge and maxUnavailable were 0, the update could not progress.
  return Math.max(1, scaledValueFromIntOrPercent(max, { total, roundUp: true }));
}

/** `running` maps each node that should run a pod to its pods that are neither terminal nor terminating. */
export function planUpdate(
  { daemonSet, hash, nowMs }: ObservedDaemonSet,
  running: ReadonlyMap<string, readonly Stored<Pod>[]>,
): UpdatePlan {
  if (daemonSet.spec?.updateStrategy?.type === 'OnDelete') return { create: [], remove: [] };
  const minReadySeconds = daemonSet.spec?.minReadySeconds ?? 0;
  const maxSurge = maxSurgeOf(daemonSet, running.size);
  let left = maxSurge > 0 ? maxSurge : maxUnavailableOf(daemonSet, running.size);
  /** Old pods that are already unavailable. They are replaced immediately, regardless of the limit. */
  const broken: [string, Stored<Pod>][] = [];
  const candidates: [string, Stored<Pod>][] = [];
  for (const [node, pods] of running) {
    const updated = pods.find(({ metadata }) => metadata.labels?.[HASH_LABEL] === hash);
    const old = pods.find((pod) => pod !== updated);
    if (updated !== undefined) {
      if (!isPodAvailable(updated, minReadySeconds, nowMs) && (maxSurge === 0 || old !== undefined)) left--;
    } else if (old === undefined) {
      if (maxSurge === 0) left--;
    } else if (isPodAvailable(old, minReadySeconds, nowMs)) candidates.push([node, old]);
    else {
      broken.push([node, old]);
      if (maxSurge === 0) left--;
    }
  }
  const chosen = [...broken, ...candidates.slice(0, Math.max(0, left))];
  return maxSurge > 0
    ? { create: chosen.map(([node]) => node), remove: [] }
    : { create: [], remove: chosen.map(([, pod]) => pod) };
}
