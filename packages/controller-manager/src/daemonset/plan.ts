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
  readonly requeueAfterMs: number | undefined;
}

/** The pod creation and deletions planned for one node. */
interface NodePlan {
  readonly create: boolean;
  readonly remove: readonly Stored<Pod>[];
  readonly requeueAfterMs?: number;
}

export function planDaemonSet(observed: ObservedDaemonSet): DaemonSetPlan {
  const { daemonSet, nodes } = observed;
  const create = new Set<string>();
  const remove = new Set<Stored<Pod>>();
  let requeueAfterMs: number | undefined;
  const byNode = byNodeOf(observed.pods);
  const desired = nodes.filter((node) => placementOn(daemonSet, node).shouldRun);
  const surges = maxSurgeOf(daemonSet, desired.length) > 0;
  for (const node of nodes) {
    const name = node.metadata.name;
    const plan = planNode(observed, node, byNode.get(name) ?? [], surges);
    if (plan.create) create.add(name);
    for (const pod of plan.remove) remove.add(pod);
    if (plan.requeueAfterMs !== undefined) requeueAfterMs = Math.min(requeueAfterMs ?? Infinity, plan.requeueAfterMs);
  }
  // Delete unscheduled pods whose target node is gone. No other controller removes them.
  const names = new Set(nodes.map(({ metadata }) => metadata.name));
  for (const [name, pods] of byNode)
    if (!names.has(name))
      for (const pod of pods) if ((pod.spec?.nodeName ?? '') === '' && !isBeingDeleted(pod)) remove.add(pod);
  // Plan the rolling update as if the deletions above had already happened.
  const left = new Map(
    desired.map(({ metadata: { name } }) => [
      name,
      (byNode.get(name) ?? []).filter((pod) => !isBeingDeleted(pod) && !isPodTerminal(pod) && !remove.has(pod)),
    ]),
  );
  const update = planUpdate(observed, left);
  for (const name of update.create) create.add(name);
  for (const pod of update.remove) remove.add(pod);
  return { create: [...create], remove: [...remove], requeueAfterMs };
}

function planNode(
  observed: ObservedDaemonSet,
  node: Stored<Node>,
  present: readonly Stored<Pod>[],
  surges: boolean,
): NodePlan {
  const { shouldRun, shouldContinueRunning } = placementOn(observed.daemonSet, node);
  const alive = present.filter((pod) => !isBeingDeleted(pod));
  if (!shouldContinueRunning) return { create: false, remove: alive };
  if (present.length === 0) return { create: shouldRun, remove: [] };
  const ended = alive.filter(isPodTerminal);
  const running = alive.filter((pod) => !isPodTerminal(pod)).sort(oldestFirst);
  const waitMs = ended.some(({ status }) => status?.phase === 'Failed')
    ? observed.backoffLeftMs(node.metadata.name)
    : 0;
  const remove = waitMs > 0 ? ended.filter(({ status }) => status?.phase === 'Succeeded') : ended;
  const wait = waitMs > 0 ? { requeueAfterMs: waitMs } : {};
  if (!surges) return { create: false, remove: [...remove, ...running.slice(1)], ...wait };
  // With surge, a new pod need not wait for the old one to terminate. The backoff for failed pods still applies.
  const create = running.length === 0 && shouldRun && waitMs <= 0;
  return { create, remove: [...remove, ...surplusOf(observed, running)], ...wait };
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
