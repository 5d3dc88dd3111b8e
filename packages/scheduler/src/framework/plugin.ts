import type {
  CSIDriver,
  CSINode,
  CSIStorageCapacity,
  DeviceClass,
  LabelRequirement,
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  ResourceClaim,
  StorageClass,
  Stored,
  VolumeAttachment,
} from '@naru/api';
import type { DeviceResult } from '../devices/allocation-result.ts';
import type { Pool, PoolDevice } from '../devices/pool.ts';
import type { SelectorResult } from '../devices/selectors.ts';
import type { ClusterEvent, EventKind } from './cluster-event.ts';
import type { NodeInfo } from './node-info.ts';
import type { AffinityTerm, PodInfo } from './pod-info.ts';
import type { LabelMatcher, Labels } from './selector.ts';

/**
 * Why a pod does not fit a node. `UnschedulableAndUnresolvable`: removing pods from the node would not help.
 */
export interface Rejection {
  readonly code: 'Unschedulable' | 'UnschedulableAndUnresolvable';
  readonly reasons: readonly string[];
  /** The filter gave up, so the pod may fit after all. If no other node fits, the attempt is an error and is retried. */
  readonly isTimeout?: true;
}

export const unschedulable = (...reasons: readonly string[]): Rejection => ({ code: 'Unschedulable', reasons });
export const unresolvable = (...reasons: readonly string[]): Rejection => ({
  code: 'UnschedulableAndUnresolvable',
  reasons,
});

/** Selects the pods to count. Queries with the same `key` share a counter, so they must match the same pods. */
export interface PodQuery {
  readonly key: string;
  /** Set if only pods in this one namespace can match. */
  readonly namespace?: string;
  /** The labels of every matching pod meet these. They serve to narrow the search within `namespace`. */
  readonly requirements?: readonly LabelRequirement[];
  /** Whether the result depends on namespace labels. */
  readonly usesNamespaceLabels?: boolean;
  matches(pod: PodInfo): boolean;
}

/** An affinity term, with the number of assigned pods on each node that have it. */
export interface TermUsage {
  readonly term: AffinityTerm;
  readonly weight: number;
  readonly podsByNode: ReadonlyMap<string, number>;
}

export type TermKind = 'requiredAffinity' | 'requiredAntiAffinity' | 'preferredAffinity' | 'preferredAntiAffinity';

/** Read access to the storage objects that the volume plugins need. */
export interface VolumeSnapshot {
  claim(namespace: string, name: string): PersistentVolumeClaim | undefined;
  volume(name: string): PersistentVolume | undefined;
  /** The volumes that the claim could bind to: those pre-bound to it, and the unbound ones of its storage class. */
  candidates(claim: PersistentVolumeClaim): readonly PersistentVolume[];
  storageClass(name: string): Stored<StorageClass> | undefined;
  csiNode(name: string): CSINode | undefined;
  csiDriver(name: string): CSIDriver | undefined;
  /** The CSIStorageCapacity objects of a storage class. */
  capacities(storageClassName: string): readonly CSIStorageCapacity[];
  attachments(nodeName: string): readonly VolumeAttachment[];
}

/** Read access to the objects of dynamic resource allocation. */
export interface DeviceSnapshot {
  /** False until all objects are listed, because devices that are in use might look free. */
  readonly isReady: boolean;
  claim(namespace: string, name: string): Stored<ResourceClaim> | undefined;
  /** Whether the scheduler is writing an allocation for the claim. */
  isBeingAllocated(claim: Stored<ResourceClaim>): boolean;
  deviceClass(name: string): DeviceClass | undefined;
  /** The class that provides an extended resource. */
  providerOf(resourceName: string): Stored<DeviceClass> | undefined;
  /** The pools with a slice that the node can reach, in the order of allocation. */
  poolsOf(node: Node): readonly Pool[];
  /** The allocations of a device, including those being written, but not those with admin access. */
  usersOf(deviceId: string): readonly DeviceResult[];
  evaluate(selector: string, device: PoolDevice): SelectorResult;
  now(): number;
}

/** The domains of one topology key, that is, the values of that node label. */
export interface Topology {
  /** Each node's domain, in the order of `Snapshot.nodes`; undefined for a node without the label. */
  readonly domainAt: readonly (string | undefined)[];
  readonly domainCount: number;
  readonly coversAllNodes: boolean;
}

/**
 * A plugin's guarantee that its filter rejects every node outside the admitted domains. The search skips those nodes, and runs
 * filters on them only to diagnose an unschedulable pod.
 */
export interface DomainLimit {
  readonly topologyKey: string;
  admits(domain: string): boolean;
}

/** The plugins' view of the cluster. It does not change during a scheduling cycle. */
export interface Snapshot {
  /** All existing nodes, interleaved by zone. */
  readonly nodes: readonly NodeInfo[];
  node(name: string): NodeInfo | undefined;
  topology(topologyKey: string): Topology;
  /** The number of matching pods per node, updated incrementally. Nodes without a match are omitted. */
  podCounts(query: PodQuery): ReadonlyMap<string, number>;
  /** The number of matching pods per topology domain. Nodes without the label are omitted. */
  podCountsByDomain(query: PodQuery, topologyKey: string): ReadonlyMap<string, number>;
  /** The distinct affinity terms of this kind among all assigned pods. */
  termUsages(kind: TermKind): Iterable<TermUsage>;
  namespaceLabels(namespace: string): Labels | undefined;
  /** The combined selector of the pod's Services and owning controller, for default spreading; undefined if it has none. */
  defaultSelector(pod: PodInfo): LabelMatcher | undefined;
  readonly volumes: VolumeSnapshot;
  readonly devices: DeviceSnapshot;
  /** The number of nodes that have the image. */
  nodesWithImage(image: string): number;
}

type PreFilterResult<S> =
  /** The plugin does not apply to this pod, so its filter is skipped. */
  | { readonly kind: 'skip' }
  /** Run the filter with `state`. If `nodeNames` is set, only those nodes are considered. */
  | {
      readonly kind: 'filter';
      readonly state: S;
      readonly nodeNames?: ReadonlySet<string>;
      readonly limits?: readonly DomainLimit[];
    }
  | { readonly kind: 'rejected'; readonly rejection: Rejection };

/**
 * Whether an event could make a pod schedulable after this plugin rejected it. It must be true whenever the plugin now accepts a
 * node that is new or that it rejected before.
 */
export type QueueingHint = (pod: PodInfo, event: ClusterEvent) => boolean;

export interface EventRegistration {
  readonly kind: EventKind;
  /** Without a hint, every event of this kind requeues the pod. */
  readonly hint?: QueueingHint;
}

/**
 * A scheduling plugin: pure functions of the pod, the snapshot and the plugin's per-pod state. Filters run in plugin order and
 * stop at the first rejection.
 */
export interface Plugin<S = unknown, T = unknown> {
  readonly name: string;
  /** The events that could make a pod schedulable after this plugin rejected it. */
  readonly events: readonly EventRegistration[];
  /** Whether the pod may enter the active queue. If not, it waits for the plugin's events, and no failure is reported. */
  preEnqueue?(pod: PodInfo, snapshot: Snapshot): boolean;
  /** Runs once per scheduling cycle. Without this method, the filter always runs, with an undefined state. */
  preFilter?(pod: PodInfo, snapshot: Snapshot): PreFilterResult<S>;
  /**
   * Updates `state` as if another pod had been added to the node (1) or removed from it (-1), like upstream's AddPod and
   * RemovePod. The caller undoes every change.
   */
  podChanged?(pod: PodInfo, change: { readonly other: PodInfo; readonly by: 1 | -1 }, node: NodeInfo, state: S): void;
  /** Returns undefined if the pod fits on the node. */
  filter?(pod: PodInfo, node: NodeInfo, state: S): Rejection | undefined;
  /** Runs once per scheduling cycle with the feasible nodes. Returning undefined skips this plugin's scoring. */
  preScore?(pod: PodInfo, nodes: readonly NodeInfo[], snapshot: Snapshot): T | undefined;
  score?(pod: PodInfo, node: NodeInfo, state: T): number;
  /** Scales the scores to 0..MAX_NODE_SCORE, in place. */
  normalizeScores?(scores: number[], nodes: readonly NodeInfo[], state: T): void;
}

export const MAX_NODE_SCORE = 100;

/** Scales scores so that the highest is MAX_NODE_SCORE; `reverse` makes the highest the worst. */
export function normalizeScores(scores: number[], options: { readonly reverse?: boolean } = {}): void {
  let max = 0;
  for (const score of scores) if (score > max) max = score;
  for (let i = 0; i < scores.length; i++) {
    const scaled = max === 0 ? 0 : Math.trunc((MAX_NODE_SCORE * (scores[i] ?? 0)) / max);
    scores[i] = options.reverse === true ? MAX_NODE_SCORE - scaled : scaled;
  }
}
