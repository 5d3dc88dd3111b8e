/** Computes how many disruptions a PodDisruptionBudget currently allows. */
import {
  findCondition,
  parseTime,
  scaledValueFromIntOrPercent,
  setCondition,
  type Pod,
  type PodDisruptionBudget,
  type Stored,
} from '@naru/api';
import { isPodReady, isPodTerminal } from '../pod/plan/pod-state.ts';

type DisruptionStatus = NonNullable<PodDisruptionBudget['status']>;

/** A disruption is assumed to have failed if its pod is not deleted within this time (upstream's value). */
const DISRUPTED_TIMEOUT_MS = 120_000;

interface ObservedBudget {
  readonly budget: PodDisruptionBudget;
  /** The pods that the budget selects. */
  readonly pods: readonly Stored<Pod>[];
  /** Total desired replicas of the pods' controllers, if known. */
  readonly expectedScale?: number | undefined;
  /** The error that prevented computing `expectedScale`. */
  readonly problem?: string;
  readonly nowMs: number;
  readonly now: string;
}

interface DisruptionPlan {
  readonly status: DisruptionStatus;
  /** The pods whose eviction was granted but has timed out. */
  readonly notDeleted: readonly Pod[];
  readonly requeueAfterMs: number | undefined;
}

/** Whether the budget is relative to the desired replicas of its pods' controllers. */
export function dependsOnScale({ spec }: PodDisruptionBudget): boolean {
  return spec?.maxUnavailable !== undefined || typeof spec?.minAvailable === 'string';
}

export function planDisruption(observed: ObservedBudget): DisruptionPlan {
  const { budget, now } = observed;
  const { disruptedPods, notDeleted, requeueAfterMs } = stillDisrupted(observed);
  const currentHealthy = observed.pods.filter(
    (pod) =>
      isPodReady(pod) &&
      pod.metadata.deletionTimestamp === undefined &&
      !Object.hasOwn(disruptedPods, pod.metadata.name),
  ).length;
  const counts = expectedCounts(observed);
  const conditionsWith = (condition: {
    readonly observedGeneration?: number;
    readonly status: 'True' | 'False';
    readonly reason: string;
    readonly message: string;
  }): NonNullable<DisruptionStatus['conditions']> => [
    ...setCondition<NonNullable<DisruptionStatus['conditions']>[number]>(
      budget.status?.conditions,
      { type: 'DisruptionAllowed', ...condition, lastTransitionTime: now },
      now,
    ),
  ];
  if (counts === undefined) {
    // Keep the old counts and their observedGeneration. The API server denies evictions while that generation is stale.
    const { observedGeneration } = budget.status ?? {};
    const status = {
      currentHealthy: 0,
      desiredHealthy: 0,
      expectedPods: 0,
      ...budget.status,
      disruptionsAllowed: 0,
      conditions: conditionsWith({
        ...(observedGeneration === undefined ? {} : { observedGeneration }),
        status: 'False',
        reason: 'SyncFailed',
        message: observed.problem ?? '',
      }),
    };
    return { requeueAfterMs, notDeleted: [], status };
  }
  const { expectedPods, desiredHealthy } = counts;
  const allowed = expectedPods <= 0 ? 0 : Math.max(0, currentHealthy - desiredHealthy);
  return {
    requeueAfterMs,
    notDeleted,
    status: {
      conditions: conditionsWith({
        observedGeneration: budget.metadata.generation ?? 0,
        status: allowed > 0 ? 'True' : 'False',
        reason: allowed > 0 ? 'SufficientPods' : 'InsufficientPods',
        message: '',
      }),
      currentHealthy,
      desiredHealthy,
      ...(Object.keys(disruptedPods).length === 0 ? {} : { disruptedPods }),
      disruptionsAllowed: allowed,
      expectedPods,
      observedGeneration: budget.metadata.generation ?? 0,
    },
  };
}

function expectedCounts({
  budget,
  pods,
  expectedScale,
}: ObservedBudget): { readonly expectedPods: number; readonly desiredHealthy: number } | undefined {
  const { minAvailable, maxUnavailable } = budget.spec ?? {};
  const roundUp = true;
  if (maxUnavailable !== undefined) {
    if (expectedScale === undefined) return undefined;
    const unavailable = scaledValueFromIntOrPercent(maxUnavailable, { total: expectedScale, roundUp });
    return { expectedPods: expectedScale, desiredHealthy: Math.max(0, expectedScale - unavailable) };
  }
  if (typeof minAvailable === 'number') return { expectedPods: pods.length, desiredHealthy: minAvailable };
  // A budget without a limit expects no pods, and so allows no disruption.
  if (minAvailable === undefined) return { expectedPods: 0, desiredHealthy: 0 };
  if (expectedScale === undefined) return undefined;
  const desiredHealthy = scaledValueFromIntOrPercent(minAvailable, { total: expectedScale, roundUp });
  return { expectedPods: expectedScale, desiredHealthy };
}

/** The unexpired entries of `status.disruptedPods` whose pods exist and are not yet being deleted. */
function stillDisrupted({ budget, pods, nowMs }: ObservedBudget): {
  readonly disruptedPods: Record<string, string>;
  readonly notDeleted: readonly Pod[];
  readonly requeueAfterMs: number | undefined;
} {
  const disruptedPods: Record<string, string> = {};
  const notDeleted: Pod[] = [];
  let requeueAfterMs: number | undefined;
  const byName = new Map(pods.map((pod) => [pod.metadata.name, pod]));
  for (const [name, time] of Object.entries(budget.status?.disruptedPods ?? {})) {
    const pod = byName.get(name);
    if (pod === undefined || pod.metadata.deletionTimestamp !== undefined) continue;
    const leftMs = parseTime(time) + DISRUPTED_TIMEOUT_MS - nowMs;
    if (leftMs <= 0) {
      notDeleted.push(pod);
      continue;
    }
    disruptedPods[name] = time;
    requeueAfterMs = Math.min(requeueAfterMs ?? leftMs, leftMs);
  }
  return { disruptedPods, notDeleted, requeueAfterMs };
}

/** The time until the pod's DisruptionTarget condition is stale; undefined if it has none that can be. */
export function staleConditionLeftMs(pod: Pod, nowMs: number): number | undefined {
  const condition = findCondition(pod.status?.conditions, 'DisruptionTarget');
  // The kubelet ends a pod without deleting it, and can take any time to do so.
  if (condition?.status !== 'True' || condition.reason === 'TerminationByKubelet') return undefined;
  if (pod.metadata.deletionTimestamp !== undefined || isPodTerminal(pod)) return undefined;
  return Math.max(0, (parseTime(condition.lastTransitionTime) || 0) + DISRUPTED_TIMEOUT_MS - nowMs);
}
