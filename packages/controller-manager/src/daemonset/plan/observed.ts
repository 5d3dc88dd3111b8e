import { parseTime, type DaemonSet, type Node, type Pod, type Stored } from '@naru/api';
import { targetNodeOf } from './placement.ts';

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

export function byNodeOf(pods: readonly Stored<Pod>[]): Map<string, Stored<Pod>[]> {
  return Map.groupBy(
    pods.filter((pod) => targetNodeOf(pod) !== undefined),
    (pod) => targetNodeOf(pod) ?? '',
  );
}

export function oldestFirst(a: Stored<Pod>, b: Stored<Pod>): number {
  const scheduled = Number((b.spec?.nodeName ?? '') !== '') - Number((a.spec?.nodeName ?? '') !== '');
  return scheduled || parseTime(a.metadata.creationTimestamp) - parseTime(b.metadata.creationTimestamp);
}
