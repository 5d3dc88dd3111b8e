import { SelectorIndex } from '@naru/api';
import type { PodInfo } from '../framework/pod-info.ts';
import type { PodQuery } from '../framework/plugin.ts';

/** Maximum number of cached queries; the least recently used one is evicted. */
const COUNTERS_MAX = 512;

interface Counter {
  readonly query: PodQuery;
  readonly podsByNode: Map<string, number>;
  /** Matching pods per topology domain, by topology key. Computed on first use. */
  readonly byTopology: Map<string, Map<string, number>>;
}

/** Looks up a node label; undefined if the node is unknown or lacks the label. */
type NodeLabel = (nodeName: string, key: string) => string | undefined;

/**
 * Counts the pods that match a query on each node. Counts are updated incrementally, so scheduling a pod does not scan all other
 * pods. Invariant: each counter equals the result of a full scan of the assigned pods.
 */
export class PodCounterIndex {
  readonly #nodeLabel: NodeLabel;
  readonly #counters = new Map<string, Counter>();
  /** The counters by their queries' labels. Queries that span namespaces are under ''. */
  readonly #bySelector = new SelectorIndex<Counter>();

  constructor(nodeLabel: NodeLabel) {
    this.#nodeLabel = nodeLabel;
  }

  /** The number of matching pods per node. A new query is initialized by scanning `pods`, which must include its matches. */
  counts(query: PodQuery, pods: () => Iterable<readonly [PodInfo, string]>): ReadonlyMap<string, number> {
    return this.#counter(query, pods).podsByNode;
  }

  /** The number of matching pods per topology domain. */
  domainCounts(
    query: PodQuery,
    topologyKey: string,
    pods: () => Iterable<readonly [PodInfo, string]>,
  ): ReadonlyMap<string, number> {
    const { podsByNode, byTopology } = this.#counter(query, pods);
    let domains = byTopology.get(topologyKey);
    if (domains === undefined) {
      byTopology.set(topologyKey, (domains = new Map<string, number>()));
      for (const [nodeName, count] of podsByNode) increase(domains, this.#nodeLabel(nodeName, topologyKey), count);
    }
    return domains;
  }

  add(pod: PodInfo, nodeName: string): void {
    this.#count(pod, nodeName, 1);
  }

  remove(pod: PodInfo, nodeName: string): void {
    this.#count(pod, nodeName, -1);
  }

  /** Drops the counters that depend on namespace labels. */
  namespaceLabelsChanged(): void {
    for (const counter of this.#counters.values()) if (counter.query.usesNamespaceLabels === true) this.#drop(counter);
  }

  /** Drops the per-domain counts after a node was added, removed or relabeled. */
  nodeLabelsChanged(): void {
    for (const { byTopology } of this.#counters.values()) byTopology.clear();
  }

  #counter(query: PodQuery, pods: () => Iterable<readonly [PodInfo, string]>): Counter {
    const known = this.#counters.get(query.key);
    if (known !== undefined) {
      this.#counters.delete(query.key);
      this.#counters.set(query.key, known);
      return known;
    }
    if (this.#counters.size >= COUNTERS_MAX) {
      const [oldest] = this.#counters.values();
      if (oldest !== undefined) this.#drop(oldest);
    }
    const counter: Counter = { query, podsByNode: new Map(), byTopology: new Map() };
    for (const [pod, nodeName] of pods()) if (query.matches(pod)) increase(counter.podsByNode, nodeName, 1);
    this.#counters.set(query.key, counter);
    this.#bySelector.set(counter, query.namespace ?? '', query.requirements ?? []);
    return counter;
  }

  #count(pod: PodInfo, nodeName: string, by: 1 | -1): void {
    for (const namespace of [pod.namespace, ''])
      for (const { query, podsByNode, byTopology } of this.#bySelector.candidates(namespace, pod.labels)) {
        if (!query.matches(pod)) continue;
        increase(podsByNode, nodeName, by);
        for (const [key, domains] of byTopology) increase(domains, this.#nodeLabel(nodeName, key), by);
      }
  }

  #drop(counter: Counter): void {
    this.#counters.delete(counter.query.key);
    this.#bySelector.delete(counter);
  }
}

/** Adds `by` to a count, and deletes the entry when it reaches 0. */
function increase(counts: Map<string, number>, key: string | undefined, by: number): void {
  if (key === undefined) return;
  const now = (counts.get(key) ?? 0) + by;
  if (now === 0) counts.delete(key);
  else counts.set(key, now);
}
