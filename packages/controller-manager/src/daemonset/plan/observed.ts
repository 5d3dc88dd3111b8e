import { parseTime, type DaemonSet, type Node, type Pod, type Stored } from '@naru/api';
import { targetNodeOf } from './placement.ts';

export interface ObservedDaemonSet {
  readonly daemonSet: Stored<DaemonSet>;
  readonly nodes: readonly Stored<Node>[];
  /** All that it controls, those being deleted too. */
  readonly pods: readonly Stored<Pod>[];
  /** Hash of the present template's revision. */
  readonly hash: string;
  readonly nowMs: number;
  /** How long a failed pod on this node is not replaced yet: its kubelet may refuse the next one as well. */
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
