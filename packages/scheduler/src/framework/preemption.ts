import type { Diagnosis } from './diagnosis.ts';
import { fitErrorMessage } from './diagnosis.ts';
import { changePod, notHelpful, type ActiveFilter, type Framework } from './framework.ts';
import type { NodeInfo } from './node-info.ts';
import { isTerminatingByPreemption, type PodInfo } from './pod-info.ts';
import { unresolvable, type Rejection, type Snapshot } from './plugin.ts';

/** The parts of a PodDisruptionBudget that preemption needs. */
export interface DisruptionBudget {
  readonly namespace: string;
  readonly disruptionsAllowed: number;
  matches(pod: PodInfo): boolean;
}

/** A node on which the pod fits once the victims are evicted. */
export interface Candidate {
  readonly node: NodeInfo;
  /** The pods to evict, highest priority first. */
  readonly victims: readonly PodInfo[];
  readonly budgetViolations: number;
}

interface NoPreemption {
  readonly kind: 'none';
  readonly message: string;
  /** Whether the pod's nominatedNodeName should be cleared. */
  readonly clearsNomination: boolean;
}

export type PreemptionResult =
  | { readonly kind: 'nominated'; readonly nodeName: string; readonly victims: readonly PodInfo[] }
  | NoPreemption;

function none(message: string, clearsNomination = false): NoPreemption {
  return { kind: 'none', message: `preemption: ${message}`, clearsNomination };
}

/**
 * Finds nodes on which evicting lower-priority pods makes room for `pod` (upstream's DefaultPreemption). This is a dry run; the
 * caller evicts the victims.
 */
export function findCandidates(
  framework: Framework,
  pod: PodInfo,
  diagnosis: Diagnosis,
  snapshot: Snapshot,
  budgets: readonly DisruptionBudget[],
): { readonly kind: 'found'; readonly candidates: readonly Candidate[] } | NoPreemption {
  if (pod.pod.spec?.preemptionPolicy === 'Never') return none('not eligible due to preemptionPolicy=Never.');
  if (waitsForVictims(pod, diagnosis, snapshot))
    return none('not eligible due to a terminating pod on the nominated node.');
  const numAllNodes = snapshot.nodes.length;
  const { minCandidateNodesPercentage, minCandidateNodesAbsolute } = framework.profile.preemption;
  const wanted = Math.max(minCandidateNodesAbsolute, Math.trunc((numAllNodes * minCandidateNodesPercentage) / 100));
  const prepared = framework.prepare(pod, snapshot);
  const rejections = new Map<string, Rejection>();
  const candidates: Candidate[] = [];
  for (const node of snapshot.nodes) {
    if (candidates.length >= wanted) break;
    if (diagnosis.rejections.get(node.name)?.code !== 'Unschedulable') continue;
    const outcome =
      prepared.kind === 'rejected'
        ? prepared.rejection
        : selectVictims(framework, pod, node, prepared.filters, budgets);
    if ('code' in outcome) rejections.set(node.name, outcome);
    else candidates.push(outcome);
  }
  if (candidates.length > 0) return { kind: 'found', candidates };
  const [absentReason = ''] = notHelpful.reasons;
  return none(fitErrorMessage({ numAllNodes, rejections, absentReason, plugins: new Set() }), true);
}

/** Finds the preemption candidates and picks the least disruptive one. */
export function preempt(...question: Parameters<typeof findCandidates>): PreemptionResult {
  const found = findCandidates(...question);
  return found.kind === 'none' ? found : chooseCandidate(found.candidates);
}

/** Picks the least disruptive candidate, as ranked by `costsLess`. */
export function chooseCandidate(candidates: readonly Candidate[]): PreemptionResult {
  const best = candidates.reduce<Candidate | undefined>(
    (least, each) => (least === undefined || costsLess(each, least) ? each : least),
    undefined,
  );
  if (best === undefined) return none('no candidate node for preemption');
  return { kind: 'nominated', nodeName: best.node.name, victims: best.victims };
}

/** Whether preemption victims are still terminating on the nominated node, in which case the pod must not preempt again. */
function waitsForVictims(pod: PodInfo, diagnosis: Diagnosis, snapshot: Snapshot): boolean {
  const nominated = pod.pod.status?.nominatedNodeName;
  if (nominated === undefined || nominated === '') return false;
  if (diagnosis.rejections.get(nominated)?.code === 'UnschedulableAndUnresolvable') return false;
  const pods = snapshot.node(nominated)?.pods.values() ?? [];
  return [...pods].some((each) => each.priority < pod.priority && isTerminatingByPreemption(each.pod));
}

function startTimeMs({ pod }: PodInfo): number {
  return Date.parse(pod.status?.startTime ?? pod.metadata.creationTimestamp ?? '') || 0;
}

/** Orders pods by descending priority, then by earliest start time. */
function byImportance(a: PodInfo, b: PodInfo): number {
  return b.priority - a.priority || startTimeMs(a) - startTimeMs(b);
}

function selectVictims(
  framework: Framework,
  pod: PodInfo,
  node: NodeInfo,
  filters: readonly ActiveFilter[],
  budgets: readonly DisruptionBudget[],
): Candidate | Rejection {
  const lower = [...node.pods.values()].filter(({ priority }) => priority < pod.priority).sort(byImportance);
  if (lower.length === 0) return unresolvable('No preemption victims found for incoming pod');
  const change = (other: PodInfo, by: 1 | -1): void => changePod(pod, { other, by }, node, filters);
  const victims = new Set(lower);
  for (const each of lower) change(each, -1);
  try {
    const rejected = framework.filterWithNominated(pod, node, filters);
    if (rejected !== undefined) return rejected.rejection;
    // Reprieve as many victims as possible: first those that would violate a PodDisruptionBudget, then the rest by priority.
    const violating = findViolating(lower, budgets);
    for (const each of new Set([...violating, ...lower])) {
      change(each, 1);
      victims.delete(each);
      if (framework.filterWithNominated(pod, node, filters) === undefined) continue;
      change(each, -1);
      victims.add(each);
    }
    return {
      node,
      victims: [...victims].sort(byImportance),
      budgetViolations: violating.filter((each) => victims.has(each)).length,
    };
  } finally {
    for (const each of victims) change(each, 1);
  }
}

/** The pods whose eviction would violate a PodDisruptionBudget if all pods were evicted in this order. */
function findViolating(pods: readonly PodInfo[], budgets: readonly DisruptionBudget[]): readonly PodInfo[] {
  const left = budgets.map(({ disruptionsAllowed }) => disruptionsAllowed);
  return pods.filter((pod) => {
    let violates = false;
    for (const [i, budget] of budgets.entries()) {
      if (budget.namespace !== pod.namespace || !budget.matches(pod)) continue;
      left[i] = (left[i] ?? 0) - 1;
      if ((left[i] ?? 0) < 0) violates = true;
    }
    return violates;
  });
}

/**
 * Ranks candidates by fewest budget violations, lowest top victim priority, lowest priority sum, fewest victims, and latest start
 * of the top-priority victims.
 */
function costsLess(a: Candidate, b: Candidate): boolean {
  const first = (each: Candidate): number => each.victims[0]?.priority ?? 0;
  // Priorities may be negative, so offset them by 2^31 before summing.
  const sum = ({ victims }: Candidate): number =>
    victims.reduce((total, { priority }) => total + priority + 2 ** 31, 0);
  const started = ({ victims: [top, ...rest] }: Candidate): number =>
    [top, ...rest]
      .filter((each) => each !== undefined && each.priority === top?.priority)
      .reduce((earliest, each) => Math.min(earliest, each === undefined ? Infinity : startTimeMs(each)), Infinity);
  return (
    (a.budgetViolations - b.budgetViolations ||
      first(a) - first(b) ||
      sum(a) - sum(b) ||
      a.victims.length - b.victims.length ||
      started(b) - started(a)) < 0
  );
}
