import { equalJson, getOrInsert, LabelIndex, wellKnownLabels, type Node, type Stored } from '@naru/api';
import { NodeInfo } from '../framework/node-info.ts';
import type { PodInfo } from '../framework/pod-info.ts';
import type {
  DeviceSnapshot,
  PodQuery,
  Snapshot,
  TermKind,
  TermUsage,
  Topology,
  VolumeSnapshot,
} from '../framework/plugin.ts';
import type { LabelMatcher, Labels } from '../framework/selector.ts';
import { PodCounterIndex } from './pod-counter-index.ts';
import { TermIndex } from './term-index.ts';
import { TopologyIndex } from './topology-index.ts';

const ZONE_LABELS = [wellKnownLabels.zone, wellKnownLabels.betaZone] as const;
const REGION_LABELS = [wellKnownLabels.region, wellKnownLabels.betaRegion] as const;

/** Snapshot data that comes from informers outside the cache. */
export interface CacheSources {
  namespaceLabels(namespace: string): Labels | undefined;
  defaultSelector(pod: PodInfo): LabelMatcher | undefined;
  readonly devices: DeviceSnapshot;
  readonly volumes: VolumeSnapshot;
}

interface PlacedPod {
  readonly info: PodInfo;
  readonly nodeName: string;
  /** Whether the scheduler has assumed the pod but not yet observed its binding. */
  readonly assumed: boolean;
}

/**
 * Nodes and their pods, with aggregates that are updated on each event. A pod is scheduled in one synchronous call, during which
 * the cache cannot change, so the cache serves as the snapshot without being copied.
 */
export class SchedulerCache implements Snapshot {
  readonly #sources: CacheSources;
  /** Includes placeholders for nodes that have pods but no Node object. */
  readonly #nodes = new Map<string, NodeInfo>();
  readonly #pods = new Map<string, PlacedPod>();
  readonly #podsByLabel = new LabelIndex<PlacedPod>();
  readonly #counters = new PodCounterIndex((name, key) => this.#nodes.get(name)?.labels[key]);
  readonly #terms = new TermIndex();
  readonly #images = new Map<string, number>();
  #ordered: readonly NodeInfo[] | undefined;
  #topologies: TopologyIndex | undefined;

  constructor(sources: CacheSources) {
    this.#sources = sources;
  }

  get volumes(): VolumeSnapshot {
    return this.#sources.volumes;
  }

  get devices(): DeviceSnapshot {
    return this.#sources.devices;
  }

  get nodes(): readonly NodeInfo[] {
    return (this.#ordered ??= inZoneOrder([...this.#nodes.values()].filter(({ node }) => node !== undefined)));
  }

  get podCount(): number {
    return this.#pods.size;
  }

  get assumedCount(): number {
    return this.#pods.values().reduce((sum, { assumed }) => sum + (assumed ? 1 : 0), 0);
  }

  node(name: string): NodeInfo | undefined {
    return this.#nodes.get(name);
  }

  topology(topologyKey: string): Topology {
    return (this.#topologies ??= new TopologyIndex(this.nodes)).of(topologyKey);
  }

  podCounts(query: PodQuery): ReadonlyMap<string, number> {
    return this.#counters.counts(query, () => this.#placements(query));
  }

  podCountsByDomain(query: PodQuery, topologyKey: string): ReadonlyMap<string, number> {
    return this.#counters.domainCounts(query, topologyKey, () => this.#placements(query));
  }

  termUsages(kind: TermKind): Iterable<TermUsage> {
    return this.#terms.usages(kind);
  }

  namespaceLabels(namespace: string): Labels | undefined {
    return this.#sources.namespaceLabels(namespace);
  }

  defaultSelector(pod: PodInfo): LabelMatcher | undefined {
    return this.#sources.defaultSelector(pod);
  }

  nodesWithImage(image: string): number {
    return this.#images.get(image) ?? 0;
  }

  /** Adds or updates a node. */
  setNode(node: Stored<Node>): void {
    const info = this.#nodeInfo(node.metadata.name);
    const moved = info.node === undefined || zoneOf(info.labels) !== zoneOf(node.metadata.labels ?? {});
    if (info.node === undefined || !equalJson(info.labels, node.metadata.labels ?? {})) this.#nodeLabelsChanged();
    this.#countImages(info, -1);
    info.setNode(node);
    this.#countImages(info, 1);
    if (moved) this.#ordered = undefined;
  }

  /** Removes a node. Its pods stay in the cache until they are deleted. */
  removeNode(name: string): void {
    const info = this.#nodes.get(name);
    if (info === undefined) return;
    this.#nodeLabelsChanged();
    this.#countImages(info, -1);
    info.setNode(undefined);
    this.#ordered = undefined;
    this.#dropIfEmpty(info);
  }

  /** Adds or updates a pod that the API server reports as bound, replacing any assumed copy. Returns the replaced entry. */
  setPod(info: PodInfo, nodeName: string): PlacedPod | undefined {
    const replaced = this.#take(info.uid);
    this.#place({ info, nodeName, assumed: false });
    return replaced;
  }

  /** Removes a pod and returns its entry; undefined if it was on no node. */
  removePod(uid: string): PlacedPod | undefined {
    return this.#take(uid);
  }

  /** Accounts for the pod on the node before its binding is written. Invariant: the pod is not in the cache yet. */
  assumePod(info: PodInfo, nodeName: string): void {
    this.#take(info.uid);
    this.#place({ info, nodeName, assumed: true });
  }

  /** Removes an assumed pod; does nothing if its binding has been observed. */
  forgetPod(uid: string): void {
    if (this.#pods.get(uid)?.assumed === true) this.#take(uid);
  }

  isPlaced(uid: string): boolean {
    return this.#pods.has(uid);
  }

  isAssumed(uid: string): boolean {
    return this.#pods.get(uid)?.assumed === true;
  }

  namespaceLabelsChanged(): void {
    this.#counters.namespaceLabelsChanged();
  }

  #nodeLabelsChanged(): void {
    this.#counters.nodeLabelsChanged();
    this.#topologies = undefined;
  }

  /** The pods that the query may match, with their nodes. */
  #placements({ namespace, requirements = [] }: PodQuery): Iterable<readonly [PodInfo, string]> {
    const candidates = namespace === undefined ? this.#pods : this.#podsByLabel.candidates(namespace, requirements);
    return candidates.values().map(({ info, nodeName }) => [info, nodeName] as const);
  }

  #place(placed: PlacedPod): void {
    const { info, nodeName } = placed;
    this.#pods.set(info.uid, placed);
    this.#podsByLabel.add(placed, info.namespace, info.labels);
    this.#nodeInfo(nodeName).addPod(info);
    this.#counters.add(info, nodeName);
    this.#terms.add(info, nodeName);
  }

  #take(uid: string): PlacedPod | undefined {
    const placed = this.#pods.get(uid);
    if (placed === undefined) return undefined;
    const { info, nodeName } = placed;
    this.#pods.delete(uid);
    this.#podsByLabel.delete(placed, info.namespace, info.labels);
    this.#counters.remove(info, nodeName);
    this.#terms.remove(info, nodeName);
    const node = this.#nodes.get(nodeName);
    node?.removePod(info);
    if (node !== undefined) this.#dropIfEmpty(node);
    return placed;
  }

  #nodeInfo(name: string): NodeInfo {
    return getOrInsert(this.#nodes, name, () => new NodeInfo(name));
  }

  #dropIfEmpty(info: NodeInfo): void {
    if (info.node === undefined && info.pods.size === 0) this.#nodes.delete(info.name);
  }

  #countImages(info: NodeInfo, by: 1 | -1): void {
    for (const image of info.images.keys()) {
      const now = (this.#images.get(image) ?? 0) + by;
      if (now > 0) this.#images.set(image, now);
      else this.#images.delete(image);
    }
  }
}

function zoneOf(labels: Labels): string {
  const first = (keys: readonly string[]): string => labels[keys.find((key) => labels[key] !== undefined) ?? ''] ?? '';
  return `${first(REGION_LABELS)}:${first(ZONE_LABELS)}`;
}

/** Interleaves the nodes by zone, so that a search that stops early still covers all zones. */
function inZoneOrder(nodes: readonly NodeInfo[]): readonly NodeInfo[] {
  const zones = [...Map.groupBy(nodes, ({ labels }) => zoneOf(labels)).values()];
  const longest = zones.reduce((length, zone) => Math.max(length, zone.length), 0);
  const ordered: NodeInfo[] = [];
  for (let i = 0; i < longest; i++)
    for (const zone of zones) {
      const node = zone[i];
      if (node !== undefined) ordered.push(node);
    }
  return ordered;
}
