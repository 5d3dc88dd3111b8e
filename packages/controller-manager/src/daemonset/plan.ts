/** Plans one daemon pod per eligible node, or temporarily two during a surge update. */
import { isBeingDeleted, type Node, type Pod, type Stored } from '@naru/api';
import { HASH_LABEL } from '../history/plan.ts';
import { isPodAvailable, isPodReady, isPodTerminal } from '../pod/plan/pod-state.ts';
import { byNodeOf, type ObservedDaemonSet, oldestFirst } from './plan/observed.ts';
import { placementOn } from './plan/placement.ts';
import { maxSurgeOf, planUpdate } from './plan/update.ts';

export interface DaemonSetPlan {
  /** Names of the nodes on which to create a pod. */
  readonly create: readonly string[];
  readonly remove: readonly Stored<Pod>[];
  /** The pods of `remove` that are deleted because they have failed or succeeded. */
  readonly terminal: readonly Stored<Pod>[];
  readonly requeueAfterMs: number | undefined;
}

/** The pod creation and deletions planned for one node. */
interface NodePlan {
  readonly create: boolean;
  readonly remove: readonly Stored<Pod>[];
  /** Further pods to delete, because they have failed or succeeded. */
  readonly terminal?: readonly Stored<Pod>[];
  readonly requeueAfterMs?: number;
}

export function planDaemonSet(observed: ObservedDaemonSet): DaemonSetPlan {
  const { nodes } = observed;
  const create: string[] = [];
  const remove: Stored<Pod>[] = [];
  const terminal: Stored<Pod>[] = [];
  let requeueAfterMs: number | undefined;
  const byNode = byNodeOf(observed.pods);
  for (const node of nodes) {
    const name = node.metadata.name;
    const plan = planNode(observed, node, byNode.get(name) ?? []);
    if (plan.create) create.push(name);
    remove.push(...plan.remove);
    terminal.push(...(plan.terminal ?? []));
    if (plan.requeueAfterMs !== undefined) requeueAfterMs = Math.min(requeueAfterMs ?? Infinity, plan.requeueAfterMs);
  }
  // Delete unscheduled pods whose target node is gone. No other controller removes them.
  const names = new Set(nodes.map(({ metadata }) => metadata.name));
  for (const [name, pods] of byNode)
    if (!names.has(name))
      for (const pod of pods) if ((pod.spec?.nodeName ?? '') === '' && !isBeingDeleted(pod)) remove.push(pod);
  if (create.length + remove.length + terminal.length > 0)
    return { create, remove: [...terminal, ...remove], terminal, requeueAfterMs };
  // The rolling update goes on only when nothing else is left to do, and thus not while new pods are refused.
  return { ...planUpdate(observed), terminal, requeueAfterMs };
}

function planNode(observed: ObservedDaemonSet, node: Stored<Node>, present: readonly Stored<Pod>[]): NodePlan {
  const { shouldRun, shouldContinueRunning } = placementOn(observed.daemonSet, node);
  const alive = present.filter((pod) => !isBeingDeleted(pod)).sort(oldestFirst);
  if (!shouldContinueRunning) return { create: false, remove: alive };
  if (present.length === 0) return { create: shouldRun, remove: [] };
  const running = alive.filter((pod) => !isPodTerminal(pod));
  // Each step of the backoff deletes one failed pod.
  const failed = alive.find(({ status }) => status?.phase === 'Failed');
  const waitMs = failed === undefined ? 0 : observed.backoffLeftMs(node.metadata.name);
  const terminal = alive.filter((pod) => pod.status?.phase === 'Succeeded' || (pod === failed && waitMs <= 0));
  const wait = waitMs > 0 ? { requeueAfterMs: waitMs } : {};
  if (maxSurgeOf(observed.daemonSet, 1) === 0) return { create: false, remove: running.slice(1), terminal, ...wait };
  // With surge, a new pod need not wait for the old one to terminate. Unlike upstream, it waits for the backoff, since a kubelet
  // that rejects every pod would otherwise cause an unbounded number of them.
  const create = running.length === 0 && shouldRun && waitMs <= 0;
  return { create, remove: surplusOf(observed, running), terminal, ...wait };
}

/** Returns a node's excess pods. Two may run only while the old one is ready and the new one is not yet available. */
function surplusOf(
  { daemonSet, hash, nowMs }: ObservedDaemonSet,
  running: readonly Stored<Pod>[],
): readonly Stored<Pod>[] {
  if (running.length <= 1) return [];
  const updated = running.find(({ metadata }) => metadata.labels?.[HASH_LABEL] === hash);
  const old = running.find(({ metadata }) => metadata.labels?.[HASH_LABEL] !== hash);
  const replaced =
    updated !== undefined &&
    old !== undefined &&
    (!isPodReady(old) || isPodAvailable(updated, daemonSet.spec?.minReadySeconds ?? 0, nowMs));
  return running.filter((pod) => pod !== updated && (pod !== old || replaced));
}
