import type { Diagnosis } from './diagnosis.ts';
import type { NodeInfo } from './node-info.ts';
import type { PodInfo } from './pod-info.ts';
import { unresolvable, type DomainLimit, type Plugin, type Rejection, type Snapshot } from './plugin.ts';

/** The search looks for at least this many feasible nodes, so smaller clusters are searched completely. */
const MIN_FEASIBLE_NODES_TO_FIND = 100;
const MIN_FEASIBLE_NODES_PERCENTAGE = 5;

interface ScorePlugin {
  readonly plugin: Plugin;
  readonly weight: number;
}

/** How many candidate nodes preemption looks for: a percentage of all nodes, with an absolute minimum. */
export interface PreemptionOptions {
  readonly minCandidateNodesPercentage: number;
  readonly minCandidateNodesAbsolute: number;
}

export const defaultPreemptionOptions: PreemptionOptions = {
  minCandidateNodesPercentage: 10,
  minCandidateNodesAbsolute: 100,
};

export interface Profile {
  readonly schedulerName: string;
  /** The search stops once this percentage of all nodes is found feasible; 0 adapts it to the cluster size. */
  readonly percentageOfNodesToScore: number;
  /** Whether preemption of lower-priority pods is enabled. */
  readonly preempts: boolean;
  readonly preemption: PreemptionOptions;
  /** Timeout for binding a pod's volumes after its node is chosen. */
  readonly bindTimeoutMs: number;
  /** Timeout for the binding conditions of devices, from their allocation. */
  readonly deviceBindingTimeoutMs: number;
  readonly filters: readonly Plugin[];
  readonly scorers: readonly ScorePlugin[];
}

/** The pods that are nominated to each node while they wait for their preemption victims to terminate. */
export interface Nominations {
  podsFor(nodeName: string): readonly PodInfo[];
}

export type ScheduleResult =
  | {
      readonly kind: 'fits';
      readonly nodeName: string;
      readonly evaluatedNodes: number;
      /** All feasible nodes that the search found. */
      readonly feasible: readonly NodeInfo[];
      /** Explains why the other evaluated nodes were rejected. Call it before the snapshot changes. */
      diagnose(): Diagnosis;
    }
  | { readonly kind: 'unschedulable'; readonly diagnosis: Diagnosis };

export interface ActiveFilter {
  readonly plugin: Plugin;
  readonly state: unknown;
}

type Prepared =
  | {
      readonly kind: 'ready';
      readonly filters: readonly ActiveFilter[];
      readonly nodeNames?: ReadonlySet<string>;
      readonly narrowedBy: readonly string[];
      readonly limits: readonly DomainLimit[];
    }
  | { readonly kind: 'rejected'; readonly rejection: Rejection; readonly plugin: string };

interface Verdict {
  readonly rejection: Rejection;
  readonly plugin: string;
}

/** The nodes that a search visited, by outcome. */
interface Search {
  readonly feasible: NodeInfo[];
  readonly rejected: (readonly [NodeInfo, Verdict])[];
  /** Nodes skipped without running filters because they are outside a DomainLimit. */
  readonly skipped: NodeInfo[];
}

/** Returns a predicate that tests whether the node at an index of `snapshot.nodes` satisfies all domain limits. */
function withinLimits(limits: readonly DomainLimit[], snapshot: Snapshot): (index: number) => boolean {
  const columns = limits.map((limit) => ({ limit, domainAt: snapshot.topology(limit.topologyKey).domainAt }));
  return (index) => {
    for (const { limit, domainAt } of columns) {
      const domain = domainAt[index];
      if (domain === undefined || !limit.admits(domain)) return false;
    }
    return true;
  };
}

/** The number of feasible nodes at which the search stops. The default percentage shrinks as the cluster grows. */
function numFeasibleNodesToFind(numAllNodes: number, percentageOfNodesToScore: number): number {
  if (numAllNodes < MIN_FEASIBLE_NODES_TO_FIND) return numAllNodes;
  const percentage =
    percentageOfNodesToScore > 0
      ? percentageOfNodesToScore
      : Math.max(MIN_FEASIBLE_NODES_PERCENTAGE, 50 - Math.trunc(numAllNodes / 125));
  return Math.max(MIN_FEASIBLE_NODES_TO_FIND, Math.trunc((numAllNodes * percentage) / 100));
}

/** Temporarily adds a pod to a node or removes it, and updates the filter states of `pod`. The caller must undo the change. */
export function changePod(
  pod: PodInfo,
  change: { readonly other: PodInfo; readonly by: 1 | -1 },
  node: NodeInfo,
  filters: readonly ActiveFilter[],
): void {
  if (change.by === 1) node.addPod(change.other);
  else node.removePod(change.other);
  for (const { plugin, state } of filters) plugin.podChanged?.(pod, change, node, state);
}

/** Restricts the candidate nodes of a PreFilter result to `allowed`. */
function narrowed(
  prepared: Prepared & { readonly kind: 'ready' },
  allowed: ReadonlyMap<string, number> | undefined,
): Prepared & { readonly kind: 'ready' } {
  if (allowed === undefined) return prepared;
  const names = new Set(allowed.keys());
  return { ...prepared, nodeNames: prepared.nodeNames?.intersection(names) ?? names };
}

/** Runs the plugins of one profile. Its only state is the node index at which the next search starts. */
export class Framework {
  readonly profile: Profile;
  readonly #random: () => number;
  readonly #nominations: Nominations;
  #nextStartNodeIndex = 0;

  constructor(profile: Profile, options: { readonly random: () => number; readonly nominations: Nominations }) {
    this.profile = profile;
    this.#random = options.random;
    this.#nominations = options.nominations;
  }

  /**
   * Selects a node for the pod. It is synchronous, so the snapshot cannot change. `allowed` restricts the choice to its nodes and
   * adds its scores to the plugins' scores.
   * @throws Error if a plugin fails, or if no node fits and a filter has timed out
   */
  schedule(pod: PodInfo, snapshot: Snapshot, allowed?: ReadonlyMap<string, number>): ScheduleResult {
    const numAllNodes = snapshot.nodes.length;
    const prepared = this.prepare(pod, snapshot);
    if (prepared.kind === 'rejected')
      return {
        kind: 'unschedulable',
        diagnosis: {
          numAllNodes,
          preFilterMessage: prepared.rejection.reasons.join(', '),
          rejections: new Map(),
          plugins: new Set([prepared.plugin]),
        },
      };
    const search = this.#findFeasible(pod, snapshot, narrowed(prepared, allowed));
    const { feasible, rejected, skipped } = search;
    const diagnose = (): Diagnosis => this.#diagnose(pod, numAllNodes, prepared, search);
    if (feasible.length === 0) {
      this.#failOnTimeout(search, snapshot);
      return { kind: 'unschedulable', diagnosis: diagnose() };
    }
    const best = feasible.length === 1 ? feasible[0] : this.#best(pod, feasible, snapshot, allowed);
    const evaluatedNodes = feasible.length + rejected.length + skipped.length;
    return { kind: 'fits', nodeName: best?.name ?? '', evaluatedNodes, feasible, diagnose };
  }

  /** Runs the plugins' preFilter. */
  prepare(pod: PodInfo, snapshot: Snapshot): Prepared {
    const filters: ActiveFilter[] = [];
    const narrowedBy: string[] = [];
    const limits: DomainLimit[] = [];
    let nodeNames: ReadonlySet<string> | undefined;
    for (const plugin of this.profile.filters) {
      const result = plugin.preFilter?.(pod, snapshot) ?? { kind: 'filter', state: undefined };
      if (result.kind === 'rejected') return { kind: 'rejected', rejection: result.rejection, plugin: plugin.name };
      if (result.kind === 'skip') continue;
      filters.push({ plugin, state: result.state });
      limits.push(...(result.limits ?? []));
      if ('nodeNames' in result && result.nodeNames !== undefined) {
        nodeNames = nodeNames === undefined ? result.nodeNames : nodeNames.intersection(result.nodeNames);
        narrowedBy.push(plugin.name);
      }
    }
    return { kind: 'ready', filters, narrowedBy, limits, ...(nodeNames === undefined ? {} : { nodeNames }) };
  }

  /** Runs the filters on a node. Returns the first rejection with its plugin, or undefined if the pod fits. */
  filter(pod: PodInfo, node: NodeInfo, filters: readonly ActiveFilter[]): Verdict | undefined {
    for (const { plugin, state } of filters) {
      const rejection = plugin.filter?.(pod, node, state);
      if (rejection !== undefined) return { rejection, plugin: plugin.name };
    }
    return undefined;
  }

  /**
   * Runs the filters both with and without the node's nominated pods of equal or higher priority. The pod must fit in both cases,
   * because the nominated pods may never be scheduled there.
   */
  filterWithNominated(pod: PodInfo, node: NodeInfo, filters: readonly ActiveFilter[]): Verdict | undefined {
    const waiting = this.#nominations.podsFor(node.name);
    if (waiting.length === 0) return this.filter(pod, node, filters);
    const nominated = waiting.filter(
      (each) => each.uid !== pod.uid && each.priority >= pod.priority && !node.pods.has(each.uid),
    );
    if (nominated.length === 0) return this.filter(pod, node, filters);
    for (const each of nominated) changePod(pod, { other: each, by: 1 }, node, filters);
    const crowded = this.filter(pod, node, filters);
    for (const each of nominated) changePod(pod, { other: each, by: -1 }, node, filters);
    return crowded ?? this.filter(pod, node, filters);
  }

  #findFeasible(pod: PodInfo, snapshot: Snapshot, prepared: Prepared & { readonly kind: 'ready' }): Search {
    const { filters, nodeNames, limits } = prepared;
    const search: Search = { feasible: [], rejected: [], skipped: [] };
    const evaluate = (node: NodeInfo): void => {
      const verdict = this.filterWithNominated(pod, node, filters);
      if (verdict === undefined) search.feasible.push(node);
      else search.rejected.push([node, verdict]);
    };
    // Try the nominated node first, because preemption made room there for this pod.
    const nominatedNode = snapshot.node(pod.pod.status?.nominatedNodeName ?? '');
    if (nominatedNode?.node !== undefined && (nodeNames?.has(nominatedNode.name) ?? true)) evaluate(nominatedNode);
    if (search.feasible.length > 0) return search;
    search.rejected.length = 0;
    if (nodeNames !== undefined) {
      for (const name of nodeNames) {
        const node = snapshot.node(name);
        if (node?.node !== undefined) evaluate(node);
      }
      return search;
    }
    const all = snapshot.nodes;
    const wanted = numFeasibleNodesToFind(all.length, this.profile.percentageOfNodesToScore);
    const mayFit = withinLimits(limits, snapshot);
    let looked = 0;
    for (; looked < all.length && search.feasible.length < wanted; looked++) {
      const index = (this.#nextStartNodeIndex + looked) % all.length;
      const node = all[index];
      if (node === undefined) continue;
      if (mayFit(index)) evaluate(node);
      else search.skipped.push(node);
    }
    if (all.length > 0) this.#nextStartNodeIndex = (this.#nextStartNodeIndex + looked) % all.length;
    return search;
  }

  #failOnTimeout({ rejected }: Search, { nodes }: Snapshot): void {
    const timeouts = rejected.filter(([, { rejection }]) => rejection.isTimeout);
    const chosen = timeouts.length === 0 ? undefined : timeouts[Math.floor(this.#random() * timeouts.length)];
    if (chosen === undefined) return;
    const [node, { rejection }] = chosen;
    // The first nodes get most of an attempt's budget, so a retry in the same order would time out on the same nodes.
    this.#nextStartNodeIndex = nodes.indexOf(node);
    throw new Error(`node ${node.name}: ${rejection.reasons.join(', ')}`);
  }

  #diagnose(
    pod: PodInfo,
    numAllNodes: number,
    { filters, nodeNames, narrowedBy }: Prepared & { readonly kind: 'ready' },
    { rejected, skipped }: Search,
  ): Diagnosis {
    const rejections = new Map<string, Rejection>();
    const plugins = new Set(narrowedBy);
    const late = skipped.map((node) => [node, this.filterWithNominated(pod, node, filters)] as const);
    for (const [node, verdict] of [...rejected, ...late]) {
      if (verdict === undefined) continue;
      rejections.set(node.name, verdict.rejection);
      plugins.add(verdict.plugin);
    }
    const absentReason = `node(s) didn't satisfy plugin(s) [${narrowedBy.toSorted().join(' ')}]`;
    return { numAllNodes, rejections, plugins, ...(nodeNames === undefined ? {} : { absentReason }) };
  }

  #best(
    pod: PodInfo,
    nodes: readonly NodeInfo[],
    snapshot: Snapshot,
    added?: ReadonlyMap<string, number>,
  ): NodeInfo | undefined {
    const totals = this.score(pod, nodes, snapshot);
    let best: NodeInfo | undefined;
    let bestScore = -Infinity;
    let ties = 0;
    for (let i = 0; i < nodes.length; i++) {
      const node = nodes[i];
      const score = (totals[i] ?? 0) + (added?.get(node?.name ?? '') ?? 0);
      if (score > bestScore) {
        best = node;
        bestScore = score;
        ties = 1;
      } else if (score === bestScore && Math.floor(this.#random() * ++ties) === 0) best = node;
    }
    return best;
  }

  /** The nodes' weighted scores, in the order of `nodes`. */
  score(pod: PodInfo, nodes: readonly NodeInfo[], snapshot: Snapshot): readonly number[] {
    const totals = nodes.map(() => 0);
    for (const { plugin, weight } of this.profile.scorers) {
      const state = plugin.preScore?.(pod, nodes, snapshot);
      if (state === undefined || plugin.score === undefined) continue;
      const scores: number[] = [];
      for (const node of nodes) scores.push(plugin.score(pod, node, state));
      plugin.normalizeScores?.(scores, nodes, state);
      for (let i = 0; i < scores.length; i++) totals[i] = (totals[i] ?? 0) + weight * (scores[i] ?? 0);
    }
    return totals;
  }
}

/** The rejection reported for nodes on which preemption cannot help. */
export const notHelpful: Rejection = unresolvable('Preemption is not helpful for scheduling');
