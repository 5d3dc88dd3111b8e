import { isBeingDeleted, parseTime, type DaemonSet, type Node, type Pod, type Stored } from '@naru/api';
import { HASH_LABEL } from '../../history/plan.ts';
import { isPodTerminal } from '../../pod/plan/pod-state.ts';
import { GENERATION_LABEL, targetNodeOf, templateGenerationOf } from './placement.ts';

export interface ObservedDaemonSet {
  readonly daemonSet: Stored<DaemonSet>;
  readonly nodes: readonly Stored<Node>[];
  /** All pods that the DaemonSet controls, including terminating ones. */
  readonly pods: readonly Stored<Pod>[];
  /** Revision hash of the current template. */
  readonly hash: string;
  readonly nowMs: number;
  /** Remaining backoff before a failed pod on this node is replaced. The kubelet may reject the next pod too. */
  readonly backoffLeftMs: (node: string) => number;
}

/** Groups the pods by node. A terminal pod that only awaits its removal no longer occupies the node. */
export function byNodeOf(pods: readonly Stored<Pod>[]): Map<string, Stored<Pod>[]> {
  return Map.groupBy(
    pods.filter((pod) => targetNodeOf(pod) !== undefined && !(isPodTerminal(pod) && isBeingDeleted(pod))),
    (pod) => targetNodeOf(pod) ?? '',
  );
}

export function oldestFirst(a: Stored<Pod>, b: Stored<Pod>): number {
  const scheduled = Number((b.spec?.nodeName ?? '') !== '') - Number((a.spec?.nodeName ?? '') !== '');
  const older = parseTime(a.metadata.creationTimestamp) - parseTime(b.metadata.creationTimestamp);
  return scheduled || older || (a.metadata.name < b.metadata.name ? -1 : 1);
}

/** Whether the pod has the hash or the generation of the current template. */
export function isPodUpdated({ daemonSet, hash }: ObservedDaemonSet, { metadata: { labels } }: Stored<Pod>): boolean {
  const generation = templateGenerationOf(daemonSet);
  return labels?.[HASH_LABEL] === hash || (generation !== undefined && labels?.[GENERATION_LABEL] === generation);
}
