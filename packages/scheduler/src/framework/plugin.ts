import type {
  CSIDriver,
  CSINode,
  CSIStorageCapacity,
  PersistentVolume,
  PersistentVolumeClaim,
  StorageClass,
  Stored,
} from '@naru/api';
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
}

export const unschedulable = (...reasons: readonly string[]): Rejection => ({ code: 'Unschedulable', reasons });
export const unresolvable = (...reasons: readonly string[]): Rejection => ({
  code: 'UnschedulableAndUnresolvable',
  reasons,
});

/** Which pods a counter counts. Pods that are being deleted count only with `terminating`. */
export interface PodQuery {
  readonly key: string;
  /** The only namespace whose pods can match, if there is just one. */
  readonly namespace?: string;
  /** The answer depends on the labels of namespaces. */
  readonly usesNamespaceLabels?: boolean;
  matches(pod: PodInfo): boolean;
}

/** A term that pods on nodes have, and on which nodes how many of them do. */
export interface TermUsage {
  readonly term: AffinityTerm;
  readonly weight: number;
  readonly podsByNode: ReadonlyMap<string, number>;
}

export type TermKind = 'requiredAffinity' | 'requiredAntiAffinity' | 'preferredAffinity' | 'preferredAntiAffinity';

/** Claims, volumes and what decides about them. */
export interface VolumeSnapshot {
  claim(namespace: string, name: string): PersistentVolumeClaim | undefined;
  volume(name: string): PersistentVolume | undefined;
  /** Volumes that the claim may get: those that name it, and those of its class that name nobody. */
  candidates(claim: PersistentVolumeClaim): readonly PersistentVolume[];
  storageClass(name: string): Stored<StorageClass> | undefined;
  csiNode(name: string): CSINode | undefined;
  csiDriver(name: string): CSIDriver | undefined;
  /** How much room there is for volumes of a class. */
  capacities(storageClassName: string): readonly CSIStorageCapacity[];
}

/** The values of one label of the nodes. */
export interface Topology {
  /** In the order of `Snapshot.nodes`; undefined for a node without the label. */
  readonly domainAt: readonly (string | undefined)[];
  readonly domainCount: number;
  readonly coversAllNodes: boolean;
}

/**
 * A plugin's promise that its filter rejects every node outside the admitted domains. The search passes over these nodes, and runs
 * filters on them only to say why a pod fits nowhere.
 */
export interface DomainLimit {
  readonly topologyKey: string;
  admits(domain: string): boolean;
}

/** What plugins see of the cluster: one state, that does not change while a pod is scheduled. */
export interface Snapshot {
  /** Nodes that exist, taken from the zones in turn. */
  readonly nodes: readonly NodeInfo[];
  node(name: string): NodeInfo | undefined;
  topology(topologyKey: string): Topology;
  /** How many matching pods each node has; nodes without any are left out. Kept up to date per pod event. */
  podCounts(query: PodQuery): ReadonlyMap<string, number>;
  /** The same by the value of a label of the nodes; nodes without the label are left out. */
  podCountsByDomain(query: PodQuery, topologyKey: string): ReadonlyMap<string, number>;
  /** The distinct terms of this kind of all pods on nodes. */
  termUsages(kind: TermKind): Iterable<TermUsage>;
  namespaceLabels(namespace: string): Labels | undefined;
  /** Selects the pods of the Services, ReplicaSets and so on that the pod belongs to; undefined if it belongs to none. */
  defaultSelector(pod: PodInfo): LabelMatcher | undefined;
  readonly volumes: VolumeSnapshot;
  /** On how many nodes the image is. */
  nodesWithImage(image: string): number;
}

type PreFilterResult<S> =
  /** The plugin has nothing to say about this pod: its filter is not called. */
  | { readonly kind: 'skip' }
  /** `nodeNames`: only these can fit. */
  | {
      readonly kind: 'filter';
      readonly state: S;
      readonly nodeNames?: ReadonlySet<string>;
      readonly limits?: readonly DomainLimit[];
    }
  | { readonly kind: 'rejected'; readonly rejection: Rejection };

/** Whether an event could make a pod fit that the plugin rejected. */
export type QueueingHint = (pod: PodInfo, event: ClusterEvent) => boolean;

export interface EventRegistration {
  readonly kind: EventKind;
  /** Without a hint every such event counts. */
  readonly hint?: QueueingHint;
}

/**
 * A scheduling plugin: pure functions of the pod, the snapshot and the state that it computed for this pod. Filters run in
 * the order of the plugins, and the first that rejects a node decides.
 */
export interface Plugin<S = unknown, T = unknown> {
  readonly name: string;
  /** Which events could make a pod fit that this plugin rejected. */
  readonly events: readonly EventRegistration[];
  /** Once per pod. A plugin with a filter but without this method always filters, with an undefined state. */
  preFilter?(pod: PodInfo, snapshot: Snapshot): PreFilterResult<S>;
  /**
   * Another pod has come onto the node (1) or left it (-1), for the length of a question: the state is to be as if it had been so
   * when it was made. Every change is taken back.
   */
  podChanged?(pod: PodInfo, change: { readonly other: PodInfo; readonly by: 1 | -1 }, node: NodeInfo, state: S): void;
  /** Undefined: fits. */
  filter?(pod: PodInfo, node: NodeInfo, state: S): Rejection | undefined;
  /** Once per pod, with the nodes that fit; undefined: the plugin does not score this pod. */
  preScore?(pod: PodInfo, nodes: readonly NodeInfo[], snapshot: Snapshot): T | undefined;
  score?(pod: PodInfo, node: NodeInfo, state: T): number;
  /** Brings the scores into 0..MAX_NODE_SCORE, in place. */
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
