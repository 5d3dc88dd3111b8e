import { equalJson, getOrInsert } from '@naru/api';
import { topologyEventKinds } from '../framework/cluster-event.ts';
import type { NodeInfo } from '../framework/node-info.ts';
import {
  MAX_NODE_SCORE,
  unresolvable,
  unschedulable,
  type DomainLimit,
  type Plugin,
  type PodQuery,
  type QueueingHint,
  type Snapshot,
} from '../framework/plugin.ts';
import type { Labels } from '../framework/selector.ts';
import { termMatches, type AffinityTerm, type PodInfo } from '../framework/pod-info.ts';

const reasonAffinity = "node(s) didn't match pod affinity rules";
const reasonAntiAffinity = "node(s) didn't match pod anti-affinity rules";
const reasonExistingAntiAffinity = "node(s) didn't satisfy existing pods anti-affinity rules";

export interface InterPodAffinityOptions {
  /** The score weight of an existing pod's required affinity term that matches the incoming pod. */
  readonly hardPodAffinityWeight: number;
  /** Whether to ignore existing pods' terms when scoring a pod that has no preferred terms of its own. */
  readonly ignorePreferredTermsOfExistingPods: boolean;
}

const defaultOptions: InterPodAffinityOptions = { hardPodAffinityWeight: 1, ignorePreferredTermsOfExistingPods: false };

/** Counts or scores per topology key and domain. */
class TopologyCounts {
  readonly #byKey = new Map<string, Map<string, number>>();

  get size(): number {
    return this.#byKey.size;
  }

  add(node: NodeInfo | undefined, topologyKey: string, amount: number): void {
    const value = node?.labels[topologyKey];
    if (value === undefined) return;
    const values = getOrInsert(this.#byKey, topologyKey, () => new Map());
    const now = (values.get(value) ?? 0) + amount;
    if (now === 0) values.delete(value);
    else values.set(value, now);
    if (values.size === 0) this.#byKey.delete(topologyKey);
  }

  of(node: NodeInfo, topologyKey: string): number {
    const value = node.labels[topologyKey];
    return value === undefined ? 0 : (this.#byKey.get(topologyKey)?.get(value) ?? 0);
  }

  /** A DomainLimit that admits only the domains with a nonzero count. */
  limit(topologyKey: string): DomainLimit {
    const values = this.#byKey.get(topologyKey);
    return { topologyKey, admits: (domain) => values?.has(domain) ?? false };
  }

  /** Sums the counts of the node's domains over all topology keys. */
  sum(node: NodeInfo): number {
    let sum = 0;
    for (const key of this.#byKey.keys()) sum += this.of(node, key);
    return sum;
  }

  /** Whether the node is in a domain with a count above 0. */
  anyPositive(node: NodeInfo): boolean {
    for (const key of this.#byKey.keys()) if (this.of(node, key) > 0) return true;
    return false;
  }
}

interface FilterState {
  /** Existing pods that match all of the incoming pod's required affinity terms, per domain. */
  readonly affinity: TopologyCounts;
  readonly antiAffinity: TopologyCounts;
  /** Existing pods whose required anti-affinity matches the incoming pod, per domain. */
  readonly existingAntiAffinity: TopologyCounts;
  /** Whether the incoming pod matches all of its own required affinity terms. */
  readonly matchesSelf: boolean;
  readonly namespaceLabels: (namespace: string) => Labels | undefined;
}

function queryOf(terms: readonly AffinityTerm[], snapshot: Snapshot): PodQuery {
  const [first] = terms;
  const [namespace] = first?.namespaces ?? [];
  const single =
    first !== undefined &&
    namespace !== undefined &&
    terms.every(
      (each) => each.namespaceSelector === undefined && each.namespaces.size === 1 && each.namespaces.has(namespace),
    );
  return {
    key: `affinity|${terms.map(({ key }) => key).join('&')}`,
    ...(single ? { namespace } : {}),
    requirements: terms.flatMap(({ selector }) => selector.requirements),
    usesNamespaceLabels: terms.some(({ namespaceSelector }) => namespaceSelector !== undefined),
    matches: (other) =>
      terms.every((term) => termMatches(term, other, (namespace) => snapshot.namespaceLabels(namespace))),
  };
}

function addCounts(
  counts: TopologyCounts,
  byNode: ReadonlyMap<string, number>,
  key: string,
  weight: number,
  snapshot: Snapshot,
): void {
  for (const [name, count] of byNode) counts.add(snapshot.node(name), key, count * weight);
}

function filterState(pod: PodInfo, snapshot: Snapshot): FilterState {
  const namespaceLabels = (namespace: string) => snapshot.namespaceLabels(namespace);
  const affinity = new TopologyCounts();
  if (pod.requiredAffinity.length > 0) {
    const byNode = snapshot.podCounts(queryOf(pod.requiredAffinity, snapshot));
    for (const { topologyKey } of pod.requiredAffinity) addCounts(affinity, byNode, topologyKey, 1, snapshot);
  }
  const antiAffinity = new TopologyCounts();
  for (const term of pod.requiredAntiAffinity)
    addCounts(antiAffinity, snapshot.podCounts(queryOf([term], snapshot)), term.topologyKey, 1, snapshot);
  const existingAntiAffinity = new TopologyCounts();
  for (const { term, podsByNode } of snapshot.termUsages('requiredAntiAffinity'))
    if (termMatches(term, pod, namespaceLabels))
      addCounts(existingAntiAffinity, podsByNode, term.topologyKey, 1, snapshot);
  return {
    affinity,
    antiAffinity,
    existingAntiAffinity,
    matchesSelf: pod.requiredAffinity.every((term) => termMatches(term, pod, namespaceLabels)),
    namespaceLabels,
  };
}

/** Whether the pod is the first of a group with affinity to itself. No pod matches yet, so it may go to any domain. */
function isFirst({ affinity, matchesSelf }: FilterState): boolean {
  return affinity.size === 0 && matchesSelf;
}

function scoreState(pod: PodInfo, snapshot: Snapshot, options: InterPodAffinityOptions): TopologyCounts {
  const namespaceLabels = (namespace: string) => snapshot.namespaceLabels(namespace);
  const counts = new TopologyCounts();
  const own = (terms: PodInfo['preferredAffinity'], sign: 1 | -1): void => {
    for (const term of terms)
      addCounts(counts, snapshot.podCounts(queryOf([term], snapshot)), term.topologyKey, sign * term.weight, snapshot);
  };
  own(pod.preferredAffinity, 1);
  own(pod.preferredAntiAffinity, -1);
  if (
    options.ignorePreferredTermsOfExistingPods &&
    pod.preferredAffinity.length === 0 &&
    pod.preferredAntiAffinity.length === 0
  )
    return counts;
  const signs = { requiredAffinity: options.hardPodAffinityWeight, preferredAffinity: 1, preferredAntiAffinity: -1 };
  for (const kind of ['requiredAffinity', 'preferredAffinity', 'preferredAntiAffinity'] as const) {
    if (signs[kind] === 0) continue;
    for (const { term, weight, podsByNode } of snapshot.termUsages(kind))
      if (termMatches(term, pod, namespaceLabels))
        addCounts(counts, podsByNode, term.topologyKey, signs[kind] * weight, snapshot);
  }
  return counts;
}

function mentions(terms: readonly AffinityTerm[], other: PodInfo): boolean {
  // Assume that a namespaceSelector matches: a queueing hint may have false positives but no false negatives.
  return terms.some(
    (term) =>
      (term.namespaceSelector !== undefined || term.namespaces.has(other.namespace)) &&
      term.selector.matches(other.labels),
  );
}

/** A match for the pod's affinity can block it too: without any match, the first pod of a group may go to any domain. */
function mayHaveBlocked(other: PodInfo, pod: PodInfo): boolean {
  return (
    mentions(pod.requiredAntiAffinity, other) ||
    mentions(other.requiredAntiAffinity, pod) ||
    mentions(pod.requiredAffinity, other)
  );
}

const mayBecomeSchedulable: QueueingHint = (pod, event) => {
  switch (event.kind) {
    case 'AssignedPodAdd':
      return mentions(pod.requiredAffinity, event.pod);
    case 'AssignedPodUpdate':
      return (
        !equalJson(event.pod.labels, event.old.labels) &&
        (mentions(pod.requiredAffinity, event.pod) || mayHaveBlocked(event.old, pod))
      );
    case 'AssignedPodDelete':
      return mayHaveBlocked(event.pod, pod);
    case 'PodUpdate':
      return !equalJson(event.pod.labels, event.old.labels);
    case 'NodeUpdate':
      return !equalJson(event.node.metadata.labels, event.old.metadata.labels);
    default:
      return true;
  }
};

/** Filters and scores nodes by inter-pod affinity and anti-affinity, of both the incoming pod and the existing pods. */
export function interPodAffinity(options = defaultOptions): Plugin<FilterState, TopologyCounts> {
  return {
    name: 'InterPodAffinity',
    events: [...topologyEventKinds, 'NamespaceUpdate' as const].map((kind) => ({ kind, hint: mayBecomeSchedulable })),
    preFilter(pod, snapshot) {
      const state = filterState(pod, snapshot);
      const silent =
        pod.requiredAffinity.length === 0 &&
        pod.requiredAntiAffinity.length === 0 &&
        state.existingAntiAffinity.size === 0;
      if (silent) return { kind: 'skip' };
      const limits = isFirst(state)
        ? []
        : pod.requiredAffinity.map(({ topologyKey }) => state.affinity.limit(topologyKey));
      return { kind: 'filter', state, limits };
    },
    podChanged(pod, { other, by }, node, { affinity, antiAffinity, existingAntiAffinity, namespaceLabels }) {
      const { requiredAffinity } = pod;
      if (requiredAffinity.length > 0 && requiredAffinity.every((term) => termMatches(term, other, namespaceLabels)))
        for (const { topologyKey } of requiredAffinity) affinity.add(node, topologyKey, by);
      for (const term of pod.requiredAntiAffinity)
        if (termMatches(term, other, namespaceLabels)) antiAffinity.add(node, term.topologyKey, by);
      for (const term of other.requiredAntiAffinity)
        if (termMatches(term, pod, namespaceLabels)) existingAntiAffinity.add(node, term.topologyKey, by);
    },
    filter(pod, node, state) {
      const { affinity, antiAffinity, existingAntiAffinity } = state;
      for (const { topologyKey } of pod.requiredAffinity)
        if (isFirst(state) ? node.labels[topologyKey] === undefined : affinity.of(node, topologyKey) <= 0)
          return unresolvable(reasonAffinity);
      for (const { topologyKey } of pod.requiredAntiAffinity)
        if (antiAffinity.of(node, topologyKey) > 0) return unschedulable(reasonAntiAffinity);
      if (existingAntiAffinity.anyPositive(node)) return unschedulable(reasonExistingAntiAffinity);
      return undefined;
    },
    preScore(pod, _nodes, snapshot) {
      const counts = scoreState(pod, snapshot, options);
      return counts.size === 0 ? undefined : counts;
    },
    score: (_pod, node, counts) => counts.sum(node),
    normalizeScores(scores) {
      const min = scores.reduce((least, score) => Math.min(least, score), Infinity);
      const max = scores.reduce((most, score) => Math.max(most, score), -Infinity);
      for (const [i, score] of scores.entries())
        scores[i] = max > min ? Math.trunc((MAX_NODE_SCORE * (score - min)) / (max - min)) : 0;
    },
  };
}
