/** Computes the replica count for a metric (upstream's replica calculator). Values are in milli-units. */
import {
  longRunningContainers,
  parseQuantity,
  parseTime,
  podRequests,
  hasPodLevelRequests,
  type Pod,
  type Stored,
} from '@naru/api';
import { isPodReady } from '../../pod/plan/pod-state.ts';

/** `averageUtilization` is an int32. */
const UTILIZATION_MAX = 2 ** 31 - 1;

export interface PodMetric {
  readonly value: number;
  /** End of the sample's averaging window. */
  readonly timestamp: number;
  readonly windowMs: number;
}

/** Metric samples by pod name. */
export type PodMetrics = ReadonlyMap<string, PodMetric>;

/** Fraction by which a metric may deviate from its target without causing scaling. */
interface Tolerance {
  readonly scaleUp: number;
  readonly scaleDown: number;
}

export interface CalculatorOptions {
  readonly nowMs: number;
  readonly tolerance: Tolerance;
  /** For this long after a pod starts, its CPU samples count only if it was ready throughout their window. */
  readonly cpuInitializationPeriodMs: number;
  /** A pod that became unready within this time of its start is treated as never having been ready. */
  readonly initialReadinessDelayMs: number;
}

export interface Proposal {
  readonly replicas: number;
  /** The current value in the target's unit: an average in milli-units, or a percentage of requests. */
  readonly current: number;
  /** The average raw value per pod, also for utilization targets. */
  readonly average: number;
}

interface Target {
  /** The resource name, or '' for a custom metric. */
  readonly resource: string;
  readonly ratio: (values: ReadonlyMap<string, number>) => {
    readonly ratio: number;
    readonly current: number;
    readonly average: number;
  };
  /** The usage assumed for a pod without metrics when scaling down. */
  readonly fallback: (pod: string) => number;
}

const isWithin = ({ scaleUp, scaleDown }: Tolerance, ratio: number): boolean =>
  1 - scaleDown <= ratio && ratio <= 1 + scaleUp;

const sum = (values: Iterable<number>): number => Iterator.from(values).reduce((total, value) => total + value, 0);

/** Computes the replicas for a target average value per pod. @throws Error if the metrics are insufficient. */
export function replicasForAverage(
  input: { readonly currentReplicas: number; readonly pods: readonly Stored<Pod>[]; readonly metrics: PodMetrics },
  target: { readonly average: number; readonly resource?: string },
  options: CalculatorOptions,
): Proposal {
  const { average, resource = '' } = target;
  return replicasFor(
    input,
    {
      resource,
      fallback: () => average,
      ratio: (values) => {
        const current = Math.trunc(sum(values.values()) / values.size);
        return { ratio: current / average, current, average: current };
      },
    },
    options,
  );
}

/** Computes the replicas for a target percentage of pod requests. @throws Error if metrics or requests are missing. */
export function replicasForUtilization(
  input: { readonly currentReplicas: number; readonly pods: readonly Stored<Pod>[]; readonly metrics: PodMetrics },
  target: { readonly percent: number; readonly resource: string; readonly container?: string | undefined },
  options: CalculatorOptions,
): Proposal {
  const { percent, resource, container } = target;
  // Filled later, because missing metrics are reported before missing requests.
  const requests = new Map<string, number>();
  return replicasFor(
    input,
    {
      resource,
      fallback: (pod) => Math.trunc(((requests.get(pod) ?? 0) * Math.max(100, percent)) / 100),
      ratio: (values) => {
        for (const pod of input.pods) requests.set(pod.metadata.name, requestOf(pod, resource, container));
        const known = [...values].filter(([pod]) => requests.has(pod));
        const requested = sum(known.map(([pod]) => requests.get(pod) ?? 0));
        if (requested === 0) throw new Error('no metrics returned matched known pods');
        const used = sum(known.map(([, value]) => value));
        const current = Math.min(Math.trunc((used * 100) / requested), UTILIZATION_MAX);
        return { ratio: current / percent, current, average: Math.trunc(used / known.length) };
      },
    },
    options,
  );
}

function requestOf(pod: Stored<Pod>, resource: string, container: string | undefined): number {
  if (container === undefined && hasPodLevelRequests(pod.spec)) {
    // The usage is that of the containers, so the overhead does not count.
    const request = podRequests(pod.spec && { ...pod.spec, overhead: {} }).get(resource);
    if (request === undefined) throw new Error(`missing pod-level request for ${resource} in Pod ${pod.metadata.name}`);
    return request.milliValue();
  }
  const all = longRunningContainers(pod.spec);
  const counted = container === undefined ? all : all.filter(({ name }) => name === container);
  if (counted.length === 0) throw new Error(`container ${container} not found in Pod ${pod.metadata.name}`);
  return sum(
    counted.map(({ name, resources }) => {
      const request = resources?.requests?.[resource];
      if (request === undefined)
        throw new Error(`missing request for ${resource} in container ${name} of Pod ${pod.metadata.name}`);
      return parseQuantity(request).milliValue();
    }),
  );
}

function replicasFor(
  {
    currentReplicas,
    pods,
    metrics,
  }: { readonly currentReplicas: number; readonly pods: readonly Stored<Pod>[]; readonly metrics: PodMetrics },
  target: Target,
  options: CalculatorOptions,
): Proposal {
  if (pods.length === 0) throw new Error('no pods returned by selector while calculating replica count');
  const { ready, unready, missing } = groupPods(pods, metrics, target.resource, options);
  const values = new Map(ready.map((pod) => [pod, metrics.get(pod)?.value ?? 0]));
  if (values.size === 0) throw new Error('did not receive metrics for targeted pods (pods might be unready)');
  const first = target.ratio(values);
  const proposal = (replicas: number): Proposal => ({ replicas, current: first.current, average: first.average });
  const countsUnready = unready.length > 0 && first.ratio > 1;
  if (!countsUnready && missing.length === 0)
    return proposal(isWithin(options.tolerance, first.ratio) ? currentReplicas : Math.ceil(first.ratio * ready.length));
  // Fill in missing and unready pods with conservative values that dampen the change.
  if (first.ratio !== 1) for (const pod of missing) values.set(pod, first.ratio < 1 ? target.fallback(pod) : 0);
  if (countsUnready) for (const pod of unready) values.set(pod, 0);
  const { ratio } = target.ratio(values);
  const replicas = Math.ceil(ratio * values.size);
  const turns = (first.ratio < 1 && ratio > 1) || (first.ratio > 1 && ratio < 1);
  const isContrary = (ratio < 1 && replicas > currentReplicas) || (ratio > 1 && replicas < currentReplicas);
  return proposal(isWithin(options.tolerance, ratio) || turns || isContrary ? currentReplicas : replicas);
}

function groupPods(
  pods: readonly Stored<Pod>[],
  metrics: PodMetrics,
  resource: string,
  options: CalculatorOptions,
): { readonly ready: readonly string[]; readonly unready: readonly string[]; readonly missing: readonly string[] } {
  const groups = { ready: [] as string[], unready: [] as string[], missing: [] as string[] };
  for (const pod of pods) {
    const { name, deletionTimestamp } = pod.metadata;
    if (deletionTimestamp !== undefined || pod.status?.phase === 'Failed') continue;
    const metric = metrics.get(name);
    if (pod.status?.phase === 'Pending') groups.unready.push(name);
    else if (metric === undefined) groups.missing.push(name);
    else if (resource === 'cpu' && isStarting(pod, metric, options)) groups.unready.push(name);
    else groups.ready.push(name);
  }
  return groups;
}

/** Whether to ignore the pod's CPU sample because startup usage does not reflect its load. */
function isStarting(pod: Stored<Pod>, metric: PodMetric, options: CalculatorOptions): boolean {
  const { nowMs, cpuInitializationPeriodMs, initialReadinessDelayMs } = options;
  const startedAt = parseTime(pod.status?.startTime);
  const condition = pod.status?.conditions?.find(({ type }) => type === 'Ready');
  if (condition === undefined || Number.isNaN(startedAt)) return true;
  const changedAt = parseTime(condition.lastTransitionTime);
  const isUnready = condition.status === 'False';
  return startedAt + cpuInitializationPeriodMs > nowMs
    ? isUnready || metric.timestamp < changedAt + metric.windowMs
    : isUnready && startedAt + initialReadinessDelayMs > changedAt;
}

/** Computes the replicas for a Value target, which is compared with the metric's total. */
export function replicasForTotal(
  { currentReplicas, pods }: { readonly currentReplicas: number; readonly pods: readonly Stored<Pod>[] },
  { value, target }: { readonly value: number; readonly target: number },
  { tolerance }: Pick<CalculatorOptions, 'tolerance'>,
): Proposal {
  const ratio = value / target;
  const proposal = (replicas: number): Proposal => ({ replicas, current: value, average: value });
  if (currentReplicas === 0) return proposal(Math.ceil(ratio));
  if (isWithin(tolerance, ratio)) return proposal(currentReplicas);
  if (pods.length === 0)
    throw new Error('unable to calculate ready pods: no pods returned by selector while calculating replica count');
  const ready = pods.filter((pod) => pod.status?.phase === 'Running' && isPodReady(pod)).length;
  return proposal(Math.ceil(ratio * ready));
}

/** Computes the replicas for an AverageValue target, which is compared with the metric divided by the replica count. */
export function replicasForShare(
  statusReplicas: number,
  { value, target }: { readonly value: number; readonly target: number },
  { tolerance }: Pick<CalculatorOptions, 'tolerance'>,
): Proposal {
  const ratio = value / (target * statusReplicas);
  const replicas = isWithin(tolerance, ratio) ? statusReplicas : Math.ceil(value / target);
  const current = statusReplicas === 0 ? 0 : Math.ceil(value / statusReplicas);
  return { replicas, current, average: current };
}
