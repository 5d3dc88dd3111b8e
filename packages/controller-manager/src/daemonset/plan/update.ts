/** Plans the rolling update of a DaemonSet. */
import { isBeingDeleted, scaledValueFromIntOrPercent, type DaemonSet, type Pod, type Stored } from '@naru/api';
import { isPodAvailable } from '../../pod/plan/pod-state.ts';
import { byNodeOf, isPodUpdated, type ObservedDaemonSet } from './observed.ts';
import { placementOn } from './placement.ts';

interface UpdatePlan {
  /** Nodes on which to create a surge pod next to the old one. */
  readonly create: readonly string[];
  readonly remove: readonly Stored<Pod>[];
}

/** A node that has a daemon pod or should have one. Terminating pods are left out. */
interface NodePods {
  readonly name: string;
  /** Undefined if the node no longer exists. */
  readonly shouldRun: boolean | undefined;
  readonly updated: readonly Stored<Pod>[];
  readonly old: readonly Stored<Pod>[];
}

type Availability = (pod: Stored<Pod>) => boolean;

/** Maximum number of nodes that may run a new pod before the old one is deleted. */
export function maxSurgeOf({ spec }: Stored<DaemonSet>, total: number): number {
  const { type, rollingUpdate } = spec?.updateStrategy ?? {};
  if (type === 'OnDelete') return 0;
  return scaledValueFromIntOrPercent(rollingUpdate?.maxSurge ?? 0, { total, roundUp: true });
}

function maxUnavailableOf({ spec }: Stored<DaemonSet>, total: number): number {
  const max = spec?.updateStrategy?.rollingUpdate?.maxUnavailable ?? 0;
  // If both maxSurge and maxUnavailable were 0, the update could not progress.
  return Math.max(Math.min(1, total), scaledValueFromIntOrPercent(max, { total, roundUp: true }));
}

export function planUpdate(observed: ObservedDaemonSet): UpdatePlan {
  const { daemonSet, nowMs } = observed;
  if (daemonSet.spec?.updateStrategy?.type === 'OnDelete') return { create: [], remove: [] };
  const shouldRun = new Map(observed.nodes.map((node) => [node.metadata.name, placementOn(daemonSet, node).shouldRun]));
  const desired = [...shouldRun.keys()].filter((name) => shouldRun.get(name) === true);
  const byNode = byNodeOf(observed.pods);
  const nodes = [...new Set([...desired, ...byNode.keys()])].map((name) => {
    const alive = (byNode.get(name) ?? []).filter((pod) => !isBeingDeleted(pod));
    const { updated = [], old = [] } = Object.groupBy(alive, (pod) =>
      isPodUpdated(observed, pod) ? 'updated' : 'old',
    );
    return { name, shouldRun: shouldRun.get(name), updated, old };
  });
  const isAvailable: Availability = (pod) => isPodAvailable(pod, daemonSet.spec?.minReadySeconds ?? 0, nowMs);
  const maxSurge = maxSurgeOf(daemonSet, desired.length);
  return maxSurge > 0
    ? planSurge(nodes, maxSurge, isAvailable)
    : { create: [], remove: planReplacement(nodes, maxUnavailableOf(daemonSet, desired.length), isAvailable) };
}

/** Deletes all unavailable old pods, and available ones within maxUnavailable. */
function planReplacement(nodes: readonly NodePods[], maxUnavailable: number, isAvailable: Availability): Stored<Pod>[] {
  let left = maxUnavailable;
  const broken: Stored<Pod>[] = [];
  const candidates: Stored<Pod>[] = [];
  for (const { updated, old } of nodes) {
    const [pod, excess] = [...updated, ...old];
    if (pod === undefined || excess !== undefined || !isAvailable(pod)) left--;
    if (pod !== undefined && excess === undefined && old.length > 0) (isAvailable(pod) ? candidates : broken).push(pod);
  }
  return [...broken, ...candidates.slice(0, Math.max(0, left))];
}

/** Adds a new pod beside each unavailable old pod, and beside available ones within maxSurge. */
function planSurge(nodes: readonly NodePods[], maxSurge: number, isAvailable: Availability): UpdatePlan {
  let left = maxSurge;
  /** The number of available pods beyond the desired number. */
  let spare = -nodes.filter(({ shouldRun }) => shouldRun === true).length;
  const broken: string[] = [];
  const candidates: string[] = [];
  const remove: Stored<Pod>[] = [];
  /** Available old pods on nodes that get no new pod. Each stays until a pod elsewhere makes up for it. */
  const misscheduled: Stored<Pod>[] = [];
  for (const { name, shouldRun, updated, old } of nodes) {
    if (updated.length > 1 || old.length > 1) {
      left--;
      continue;
    }
    const [[newPod], [oldPod]] = [updated, old];
    const serving = oldPod ?? newPod;
    if (serving !== undefined && isAvailable(serving)) spare++;
    if (oldPod === undefined) continue;
    if (newPod !== undefined) {
      if (isAvailable(newPod)) remove.push(oldPod);
      else left--;
      continue;
    }
    // The update waits until the pod garbage collector has removed the pod of a deleted node.
    if (shouldRun === undefined) return { create: [], remove: [] };
    if (shouldRun) (isAvailable(oldPod) ? candidates : broken).push(name);
    else (isAvailable(oldPod) ? misscheduled : remove).push(oldPod);
  }
  return {
    create: [...broken, ...candidates.slice(0, Math.max(0, left))],
    remove: [...remove, ...misscheduled.slice(0, Math.max(0, spare))],
  };
}
