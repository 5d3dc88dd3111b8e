import { equalJson, findUntoleratedTaint, wellKnownLabels, type Pod } from '@naru/api';
import { changesTolerations, topologyEventKinds } from '../framework/cluster-event.ts';
import type { NodeInfo } from '../framework/node-info.ts';
import {
  MAX_NODE_SCORE,
  unresolvable,
  unschedulable,
  type Plugin,
  type PodQuery,
  type QueueingHint,
  type Snapshot,
} from '../framework/plugin.ts';
import type { PodInfo } from '../framework/pod-info.ts';
import { compileLabelSelector, type LabelMatcher } from '../framework/selector.ts';
import { matchesNodeAffinity } from './node-affinity.ts';

const reasonConstraints = "node(s) didn't match pod topology spread constraints";
const reasonMissingLabel = `${reasonConstraints} (missing required label)`;

type WhenUnsatisfiable = 'DoNotSchedule' | 'ScheduleAnyway';
type ConstraintOfPod = NonNullable<NonNullable<Pod['spec']>['topologySpreadConstraints']>[number];

interface Constraint {
  readonly maxSkew: number;
  readonly topologyKey: string;
  readonly selector: LabelMatcher;
  readonly minDomains: number;
  /** Whether only nodes that match the pod's nodeSelector and node affinity count. False if the pod has neither. */
  readonly honorsAffinity: boolean;
  readonly honorsTaints: boolean;
}

/** The number of matching pods in each domain of a topology key, and the minimum over all domains. */
class DomainCounts {
  /** The number of domains. */
  readonly size: number;
  readonly #counts: ReadonlyMap<string, number>;
  readonly #changes = new Map<string, number>();
  /** Histogram from pod count to number of domains, used to maintain the minimum. */
  readonly #domainsByCount = new Map<number, number>();
  #min = Infinity;

  /** `size` is the total number of domains; `counts` may omit those without pods. */
  constructor(counts: ReadonlyMap<string, number>, size = counts.size) {
    this.size = size;
    this.#counts = counts;
    if (size > counts.size) {
      this.#domainsByCount.set(0, size - counts.size);
      this.#min = 0;
    }
    for (const count of counts.values()) {
      this.#domainsByCount.set(count, (this.#domainsByCount.get(count) ?? 0) + 1);
      this.#min = Math.min(this.#min, count);
    }
  }

  get min(): number {
    return this.#min;
  }

  of(domain: string): number {
    return (this.#counts.get(domain) ?? 0) + (this.#changes.get(domain) ?? 0);
  }

  change(domain: string, by: 1 | -1): void {
    const before = this.of(domain);
    this.#changes.set(domain, (this.#changes.get(domain) ?? 0) + by);
    const left = (this.#domainsByCount.get(before) ?? 0) - 1;
    this.#domainsByCount.set(before, left);
    this.#domainsByCount.set(before + by, (this.#domainsByCount.get(before + by) ?? 0) + 1);
    // Counts change by one, so a new minimum can only be this domain's new count.
    if (before + by < this.#min || (before === this.#min && left === 0)) this.#min = before + by;
  }
}

interface HardConstraint extends Constraint {
  readonly domains: DomainCounts;
  readonly matchesSelf: boolean;
  /** Whether pods on this node count toward the constraint. */
  counts(node: NodeInfo): boolean;
  readonly query: PodQuery;
}

interface SoftConstraint extends Constraint {
  /** Matching pods in each domain of the feasible nodes. The hostname key uses `countByNode` instead. */
  readonly countByDomain: ReadonlyMap<string, number>;
  readonly countByNode: ReadonlyMap<string, number>;
  readonly weight: number;
}

interface ScoreState {
  readonly constraints: readonly SoftConstraint[];
  readonly ignoredNodes: ReadonlySet<string>;
}

/** A default constraint for pods that have none of their own and belong to a Service or workload. */
export interface DefaultConstraint {
  readonly maxSkew: number;
  readonly topologyKey: string;
  readonly whenUnsatisfiable: WhenUnsatisfiable;
  readonly minDomains?: number;
  readonly nodeAffinityPolicy?: string;
  readonly nodeTaintsPolicy?: string;
}

export interface PodTopologySpreadOptions {
  /** `System` uses upstream's built-in constraints, and also scores nodes that lack the zone label. */
  readonly defaultingType: 'System' | 'List';
  readonly defaultConstraints: readonly DefaultConstraint[];
}

export const systemDefaultConstraints: readonly DefaultConstraint[] = [
  { topologyKey: wellKnownLabels.hostname, whenUnsatisfiable: 'ScheduleAnyway', maxSkew: 3 },
  { topologyKey: wellKnownLabels.zone, whenUnsatisfiable: 'ScheduleAnyway', maxSkew: 5 },
];

function selectorOf(constraint: ConstraintOfPod, pod: PodInfo): LabelMatcher {
  const extra = (constraint.matchLabelKeys ?? []).flatMap((key) =>
    pod.labels[key] === undefined ? [] : [{ key, operator: 'In', values: [pod.labels[key]] }],
  );
  const { labelSelector } = constraint;
  return compileLabelSelector(
    labelSelector === undefined || extra.length === 0
      ? labelSelector
      : { ...labelSelector, matchExpressions: [...(labelSelector.matchExpressions ?? []), ...extra] },
  );
}

function compileConstraint(constraint: ConstraintOfPod, pod: PodInfo, hasAffinity: boolean): Constraint {
  return {
    maxSkew: constraint.maxSkew,
    topologyKey: constraint.topologyKey,
    minDomains: constraint.minDomains ?? 1,
    honorsAffinity: (constraint.nodeAffinityPolicy ?? 'Honor') === 'Honor' && hasAffinity,
    honorsTaints: constraint.nodeTaintsPolicy === 'Honor',
    selector: selectorOf(constraint, pod),
  };
}

function constraintsOf(
  pod: PodInfo,
  when: WhenUnsatisfiable,
  options: PodTopologySpreadOptions,
  snapshot: Snapshot,
): readonly Constraint[] {
  const own = pod.pod.spec?.topologySpreadConstraints ?? [];
  const hasAffinity = choosesNodes(pod);
  if (own.length > 0)
    return own
      .filter((each) => each.whenUnsatisfiable === when)
      .map((each) => compileConstraint(each, pod, hasAffinity));
  const defaults = options.defaultConstraints.filter((each) => each.whenUnsatisfiable === when);
  const selector = defaults.length === 0 ? undefined : snapshot.defaultSelector(pod);
  if (selector === undefined) return [];
  return defaults.map((each) => ({ ...compileConstraint(each, pod, hasAffinity), selector }));
}

/** Whether the pod has a nodeSelector or required node affinity. */
function choosesNodes({ pod: { spec } }: PodInfo): boolean {
  const required = spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  return required !== undefined || Object.keys(spec?.nodeSelector ?? {}).length > 0;
}

/** The topology keys that a node must have for its pods to count. */
interface RequiredKeys {
  /** The keys that some node lacks. */
  readonly partial: readonly string[];
  areOn(node: NodeInfo): boolean;
}

function requiredKeysOf(constraints: readonly Constraint[], snapshot: Snapshot): RequiredKeys {
  const keys = new Set(constraints.map(({ topologyKey }) => topologyKey));
  const partial = [...keys].filter((key) => !snapshot.topology(key).coversAllNodes);
  // Each constraint asks about the same nodes.
  const known = new Map<NodeInfo, boolean>();
  return {
    partial,
    areOn(node) {
      if (partial.length === 0) return true;
      const hasAll = known.get(node) ?? partial.every((key) => node.labels[key] !== undefined);
      if (partial.length > 1) known.set(node, hasAll);
      return hasAll;
    },
  };
}

/** Whether the node is eligible under the constraint's nodeAffinityPolicy and nodeTaintsPolicy. */
function nodeCounts(constraint: Constraint, pod: PodInfo, node: NodeInfo): boolean {
  if (constraint.honorsAffinity && (node.node === undefined || !matchesNodeAffinity(pod, node.node))) return false;
  return !constraint.honorsTaints || findUntoleratedTaint(node.taints, pod.pod.spec?.tolerations) === undefined;
}

/** The query for matching pods in the pod's own namespace, excluding terminating pods. */
function queryOf(selector: LabelMatcher, { namespace }: PodInfo): PodQuery {
  return {
    key: `spread|${namespace}|${selector.key}`,
    namespace,
    requirements: selector.requirements,
    matches: (other) => other.namespace === namespace && !other.terminating && selector.matches(other.labels),
  };
}

/** Whether every node is eligible for the constraint. In this common case, the snapshot's per-domain counts can be reused. */
function everyNodeCounts(
  { honorsAffinity, honorsTaints, topologyKey }: Constraint,
  { partial }: RequiredKeys,
): boolean {
  return !honorsAffinity && !honorsTaints && partial.every((key) => key === topologyKey);
}

function isWithinSkew({ domains, matchesSelf, maxSkew, minDomains }: HardConstraint, domain: string): boolean {
  const globalMin = domains.size < minDomains || domains.size === 0 ? 0 : domains.min;
  return domains.of(domain) + (matchesSelf ? 1 : 0) - globalMin <= maxSkew;
}

function hardConstraint(
  constraint: Constraint,
  requiredKeys: RequiredKeys,
  pod: PodInfo,
  snapshot: Snapshot,
): HardConstraint {
  const query = queryOf(constraint.selector, pod);
  const { topologyKey } = constraint;
  const counts = (node: NodeInfo): boolean => requiredKeys.areOn(node) && nodeCounts(constraint, pod, node);
  const domains = everyNodeCounts(constraint, requiredKeys)
    ? new DomainCounts(snapshot.podCountsByDomain(query, topologyKey), snapshot.topology(topologyKey).domainCount)
    : new DomainCounts(sumByDomain(snapshot.nodes.filter(counts), topologyKey, snapshot.podCounts(query)));
  return { ...constraint, domains, matchesSelf: constraint.selector.matches(pod.labels), counts, query };
}

function sumByDomain(
  nodes: readonly NodeInfo[],
  topologyKey: string,
  countByNode: ReadonlyMap<string, number>,
): ReadonlyMap<string, number> {
  const sums = new Map<string, number>();
  for (const { name, labels } of nodes) {
    const domain = labels[topologyKey] ?? '';
    sums.set(domain, (sums.get(domain) ?? 0) + (countByNode.get(name) ?? 0));
  }
  return sums;
}

function softConstraint(
  constraint: Constraint,
  pod: PodInfo,
  candidates: readonly NodeInfo[],
  requiredKeys: RequiredKeys,
  snapshot: Snapshot,
): SoftConstraint {
  const query = queryOf(constraint.selector, pod);
  const countByNode = snapshot.podCounts(query);
  const { topologyKey } = constraint;
  if (topologyKey === wellKnownLabels.hostname)
    return { ...constraint, countByNode, countByDomain: new Map(), weight: Math.log(candidates.length + 2) };
  const everyNode = everyNodeCounts(constraint, requiredKeys);
  const totals = everyNode ? snapshot.podCountsByDomain(query, topologyKey) : undefined;
  const countByDomain = new Map<string, number>();
  for (const node of candidates) {
    const domain = node.labels[topologyKey];
    if (domain !== undefined && !countByDomain.has(domain)) countByDomain.set(domain, totals?.get(domain) ?? 0);
  }
  if (!everyNode)
    for (const [name, count] of countByNode) {
      const node = snapshot.node(name);
      const domain = node?.labels[topologyKey];
      const before = domain === undefined ? undefined : countByDomain.get(domain);
      if (node === undefined || domain === undefined || before === undefined) continue;
      if (!requiredKeys.areOn(node) || !nodeCounts(constraint, pod, node)) continue;
      countByDomain.set(domain, before + count);
    }
  return { ...constraint, countByNode, countByDomain, weight: Math.log(countByDomain.size + 2) };
}

const mayBecomeSchedulable: QueueingHint = (pod, event) => {
  const constraints = (pod.pod.spec?.topologySpreadConstraints ?? []).filter(
    ({ whenUnsatisfiable }) => whenUnsatisfiable === 'DoNotSchedule',
  );
  if (event.kind === 'PodUpdate')
    return (
      !equalJson(event.pod.labels, event.old.labels) ||
      changesTolerations(event) ||
      // The owner provides the selector of the default constraints.
      !equalJson(event.pod.pod.metadata.ownerReferences, event.old.pod.metadata.ownerReferences)
    );
  if (constraints.length === 0) return true;
  switch (event.kind) {
    case 'AssignedPodAdd':
    case 'AssignedPodDelete':
    case 'AssignedPodUpdate':
      return (
        event.pod.namespace === pod.namespace &&
        constraints.some((each) => {
          const selector = selectorOf(each, pod);
          if (event.kind !== 'AssignedPodUpdate') return selector.matches(event.pod.labels);
          return (
            selector.matches(event.pod.labels) !== selector.matches(event.old.labels) ||
            event.pod.terminating !== event.old.terminating
          );
        })
      );
    case 'NodeAdd':
    case 'NodeDelete':
      return constraints.every(({ topologyKey }) => event.node.metadata.labels?.[topologyKey] !== undefined);
    case 'NodeUpdate':
      return (
        !equalJson(event.node.spec?.taints, event.old.spec?.taints) ||
        constraints.some(
          ({ topologyKey }) => event.node.metadata.labels?.[topologyKey] !== event.old.metadata.labels?.[topologyKey],
        ) ||
        matchesNodeAffinity(pod, event.node) !== matchesNodeAffinity(pod, event.old)
      );
    default:
      return true;
  }
};

/** Normalizes scores so that nodes whose domains have fewer matching pods score higher. */
function invertScores(scores: number[], nodes: readonly NodeInfo[], { ignoredNodes }: ScoreState): void {
  let min = Infinity;
  let max = -Infinity;
  const counts = nodes.map(({ name }) => !ignoredNodes.has(name));
  for (let i = 0; i < scores.length; i++) {
    if (counts[i] !== true) continue;
    const score = scores[i] ?? 0;
    if (score < min) min = score;
    if (score > max) max = score;
  }
  for (let i = 0; i < scores.length; i++) {
    if (counts[i] !== true) scores[i] = 0;
    else if (max === 0) scores[i] = MAX_NODE_SCORE;
    else scores[i] = Math.trunc((MAX_NODE_SCORE * (max + min - (scores[i] ?? 0))) / max);
  }
}

/** Spreads matching pods over the domains of a topology (KEP-895), as a filter and as a score. */
export function podTopologySpread(
  options: PodTopologySpreadOptions = { defaultingType: 'System', defaultConstraints: systemDefaultConstraints },
): Plugin<readonly HardConstraint[], ScoreState> {
  return {
    name: 'PodTopologySpread',
    events: topologyEventKinds.map((kind) => ({ kind, hint: mayBecomeSchedulable })),
    preFilter(pod, snapshot) {
      const constraints = constraintsOf(pod, 'DoNotSchedule', options, snapshot);
      if (constraints.length === 0) return { kind: 'skip' };
      const requiredKeys = requiredKeysOf(constraints, snapshot);
      const state = constraints.map((each) => hardConstraint(each, requiredKeys, pod, snapshot));
      const limits = state.map((each) => ({
        topologyKey: each.topologyKey,
        admits: (domain: string) => isWithinSkew(each, domain),
      }));
      return { kind: 'filter', state, limits };
    },
    podChanged(_pod, { other, by }, node, constraints) {
      for (const { topologyKey, domains, query, counts } of constraints)
        if (query.matches(other) && counts(node)) domains.change(node.labels[topologyKey] ?? '', by);
    },
    filter(_pod, node, constraints) {
      for (const constraint of constraints) {
        const domain = node.labels[constraint.topologyKey];
        if (domain === undefined) return unresolvable(reasonMissingLabel);
        if (!isWithinSkew(constraint, domain)) return unschedulable(reasonConstraints);
      }
      return undefined;
    },
    preScore(pod, nodes, snapshot) {
      const constraints = constraintsOf(pod, 'ScheduleAnyway', options, snapshot);
      if (constraints.length === 0) return undefined;
      const needsAllKeys =
        (pod.pod.spec?.topologySpreadConstraints ?? []).length > 0 || options.defaultingType !== 'System';
      const requiredKeys = requiredKeysOf(needsAllKeys ? constraints : [], snapshot);
      const ignoredNodes = new Set<string>();
      if (needsAllKeys) for (const node of nodes) if (!requiredKeys.areOn(node)) ignoredNodes.add(node.name);
      const candidates = ignoredNodes.size === 0 ? nodes : nodes.filter(({ name }) => !ignoredNodes.has(name));
      return {
        ignoredNodes,
        constraints: constraints.map((each) => softConstraint(each, pod, candidates, requiredKeys, snapshot)),
      };
    },
    score(_pod, node, { constraints, ignoredNodes }) {
      if (ignoredNodes.has(node.name)) return 0;
      let score = 0;
      for (const { topologyKey, countByDomain, countByNode, maxSkew, weight } of constraints) {
        const domain = node.labels[topologyKey];
        if (domain === undefined) continue;
        const count =
          topologyKey === wellKnownLabels.hostname
            ? (countByNode.get(node.name) ?? 0)
            : (countByDomain.get(domain) ?? 0);
        score += count * weight + (maxSkew - 1);
      }
      return Math.round(score);
    },
    normalizeScores: invertScores,
  };
}
