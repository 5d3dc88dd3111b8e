/** Node-pressure eviction: thresholds, and the ranking of pods (pkg/kubelet/eviction). */
import { canonicalQuantity, parseQuantity, podRequests, tryParseQuantity, type Pod } from '@naru/api';
import type { DiskUnit } from './local-storage.ts';
import { isStaticPod } from './static-pod.ts';
import type { PodUsage } from './usage.ts';

const signals = {
  'memory.available': 'memory',
  'nodefs.available': 'ephemeral-storage',
  'nodefs.inodesFree': 'inodes',
  'imagefs.available': 'ephemeral-storage',
  'imagefs.inodesFree': 'inodes',
  'pid.available': 'pids',
} as const;
export type Signal = keyof typeof signals;

/** Undefined unless the signal is about a file system. */
export function diskUnitOf(signal: Signal): DiskUnit | undefined {
  if (signals[signal] === 'inodes') return 'inodes';
  return signals[signal] === 'ephemeral-storage' ? 'bytes' : undefined;
}

export interface Threshold {
  readonly signal: Signal;
  /** A quantity or a percentage, as written in the flag: `100Mi`, `10%`. */
  readonly value: string;
  /** How long the threshold must be met before pods are evicted; 0 for a hard threshold. */
  readonly graceMs: number;
}

export interface Observation {
  readonly available: number;
  readonly capacity: number;
}
export type Observations = Readonly<Partial<Record<Signal, Observation>>>;

/** The node's MemoryPressure, DiskPressure and PIDPressure conditions. */
export interface Pressure {
  readonly memory: boolean;
  readonly disk: boolean;
  readonly pid: boolean;
}

const CRITICAL_PRIORITY = 2_000_000_000;

export const hasCriticalPriority = ({ spec }: Pod): boolean => (spec?.priority ?? 0) >= CRITICAL_PRIORITY;

/** Critical pods are never evicted. Static pods count as critical, because no controller would replace them. */
export const isCritical = (pod: Pod): boolean => hasCriticalPriority(pod) || isStaticPod(pod);

/** Parses thresholds such as `memory.available<100Mi` and `nodefs.available<10%`. @throws Error that names the invalid one */
export function parseThresholds(
  texts: readonly string[],
  graces: ReadonlyMap<string, number> = new Map(),
): Threshold[] {
  return (
    texts
      .filter((text) => text !== '')
      .map((text) => {
        const [, signal = '', value = ''] = /^([\w.]+)<(.+)$/u.exec(text) ?? [];
        if (!Object.hasOwn(signals, signal))
          throw new Error(`${text}: must be SIGNAL<AMOUNT, where SIGNAL is one of ${Object.keys(signals).join(', ')}`);
        if (!/^\d+(\.\d+)?%$/u.test(value) && !isQuantity(value))
          throw new Error(`${text}: the threshold must be a quantity or a percentage`);
        return { signal: signal as Signal, value, graceMs: graces.get(signal) ?? 0 };
      })
      // As upstream, these two values switch a signal off.
      .filter(({ value }) => value !== '0%' && value !== '100%')
  );
}

function isQuantity(text: string): boolean {
  const quantity = tryParseQuantity(text);
  return quantity !== undefined && quantity.sign >= 0;
}

/** A threshold as an absolute amount; a percentage is relative to the capacity. */
export function limitOf({ value }: Threshold, { capacity }: Observation): number {
  return value.endsWith('%') ? (Number.parseFloat(value) / 100) * capacity : parseQuantity(value).toNumber();
}

export function isMet(threshold: Threshold, observations: Observations): boolean {
  const observation = observations[threshold.signal];
  return observation !== undefined && observation.available < limitOf(threshold, observation);
}

/** The pressure conditions that result from the thresholds that are met. */
export function pressureOf(met: readonly Threshold[]): Pressure {
  const of = (...resources: readonly string[]): boolean =>
    met.some(({ signal }) => resources.includes(signals[signal]));
  return { memory: of('memory'), disk: of('ephemeral-storage', 'inodes'), pid: of('pids') };
}

export interface Candidate {
  readonly pod: Pod;
  readonly usage: PodUsage | undefined;
  /** The pod's ephemeral storage usage, in the unit of the signal. It is measured only for file system signals. */
  readonly diskUsage?: number;
}

const memoryOf = ({ usage }: Candidate): number =>
  (usage?.containers ?? []).reduce((sum, { workingSetBytes }) => sum + workingSetBytes, 0);
const requestedOf = ({ pod }: Candidate, resource: string): number =>
  podRequests(pod.spec).get(resource)?.toNumber() ?? 0;
const priorityOf = ({ pod }: Candidate): number => pod.spec?.priority ?? 0;

/**
 * Sorts non-critical pods into eviction order: pods whose usage exceeds their requests first, then by lowest priority, then by
 * largest excess.
 */
export function rankForEviction(candidates: readonly Candidate[], signal: Signal): readonly Candidate[] {
  const resource = signals[signal];
  const excess = (each: Candidate): number =>
    (resource === 'memory' ? memoryOf(each) : (each.diskUsage ?? 0)) - requestedOf(each, resource);
  return candidates
    .filter(({ pod }) => !isCritical(pod))
    .toSorted(
      (a, b) => Number(excess(b) > 0) - Number(excess(a) > 0) || priorityOf(a) - priorityOf(b) || excess(b) - excess(a),
    );
}

const amount = (value: number): string => canonicalQuantity(String(Math.floor(value)));

/** An evicted pod's status message, in upstream's format. */
export function evictionMessage(threshold: Threshold, observation: Observation, candidate: Candidate): string {
  const resource = signals[threshold.signal];
  const short = `The node was low on resource: ${resource}. `;
  const met = `Threshold quantity: ${threshold.value.endsWith('%') ? amount(limitOf(threshold, observation)) : threshold.value}, available: ${amount(observation.available / 1024)}Ki. `;
  if (resource !== 'memory') return short + met;
  const greedy = (candidate.usage?.containers ?? []).flatMap(({ name, workingSetBytes }) => {
    const container = candidate.pod.spec?.containers.find((each) => each.name === name);
    const request = container?.resources?.requests?.['memory'] ?? '0';
    if (workingSetBytes <= parseQuantity(request).toNumber()) return [];
    return [
      `Container ${name} was using ${amount(workingSetBytes / 1024)}Ki, request is ${request}, has larger consumption of ${resource}. `,
    ];
  });
  return short + met + greedy.join('');
}
