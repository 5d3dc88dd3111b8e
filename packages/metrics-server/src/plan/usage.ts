/** Computes resource usage from consecutive samples and builds the metrics.k8s.io objects. */
import { formatTime, newQuantity, type KubeObject } from '@naru/api';
import type { Sample } from './resource-metrics.ts';

export interface Usage {
  /** The end of the window over which CPU usage is averaged. */
  readonly timestamp: number;
  readonly windowMs: number;
  readonly cores: number;
  readonly memoryBytes: number;
}

/** Minimum age at which a container without a previous sample is measured from its start time. */
const FRESH_MS_MIN = 10_000;

/** Computes usage between two samples; undefined if there is not enough data yet. `resolutionMs` is the scrape interval. */
export function usageOf(sample: Sample, before: Sample | undefined, resolutionMs: number): Usage | undefined {
  const { startedAt, timestamp } = sample;
  const ageMs = startedAt === undefined ? Infinity : timestamp - startedAt;
  // A CPU counter that decreased, or a start time after the previous sample, indicates a restart.
  const isSameRun =
    before !== undefined &&
    before.cpuSeconds <= sample.cpuSeconds &&
    before.timestamp < timestamp &&
    (startedAt === undefined || startedAt < before.timestamp);
  const from = isSameRun
    ? before
    : startedAt !== undefined && ageMs >= FRESH_MS_MIN && ageMs < resolutionMs
      ? { timestamp: startedAt, cpuSeconds: 0 }
      : undefined;
  if (from === undefined) return undefined;
  const windowMs = sample.timestamp - from.timestamp;
  const cores = ((sample.cpuSeconds - from.cpuSeconds) * 1000) / windowMs;
  return { timestamp: sample.timestamp, windowMs, cores, memoryBytes: sample.memoryBytes };
}

interface Amounts {
  readonly cpu: string;
  readonly memory: string;
}

interface NodeMetrics extends KubeObject {
  readonly timestamp: string;
  readonly window: string;
  readonly usage: Amounts;
}

interface PodMetrics extends KubeObject {
  readonly timestamp: string;
  readonly window: string;
  readonly containers: readonly { readonly name: string; readonly usage: Amounts }[];
}

const apiVersion = 'metrics.k8s.io/v1beta1';

const amountsOf = ({ cores, memoryBytes }: Usage): Amounts => ({
  cpu: `${Math.trunc(cores * 1e9)}n`,
  memory: newQuantity(Math.floor(memoryBytes / 1024) * 1024, 'BinarySI').toString(),
});

const seconds = (ms: number): string => `${(ms / 1000).toFixed(3).replace(/\.?0{1,3}$/u, '')}s`;

function metadataOf({ metadata }: KubeObject, nowMs: number): KubeObject['metadata'] {
  const { name, namespace, labels } = metadata;
  return {
    ...(name === undefined ? {} : { name }),
    ...(namespace === undefined ? {} : { namespace }),
    ...(labels === undefined ? {} : { labels }),
    creationTimestamp: formatTime(nowMs),
  };
}

export function newNodeMetrics(node: KubeObject, usage: Usage, nowMs: number): NodeMetrics {
  return {
    kind: 'NodeMetrics',
    apiVersion,
    metadata: metadataOf(node, nowMs),
    timestamp: formatTime(usage.timestamp),
    window: seconds(usage.windowMs),
    usage: amountsOf(usage),
  };
}

/** Builds a PodMetrics object; undefined if there is no container usage. */
export function newPodMetrics(
  pod: KubeObject,
  containers: readonly { readonly name: string; readonly usage: Usage }[],
  nowMs: number,
): PodMetrics | undefined {
  const [earliest] = containers.toSorted((a, b) => a.usage.timestamp - b.usage.timestamp);
  if (earliest === undefined) return undefined;
  return {
    kind: 'PodMetrics',
    apiVersion,
    metadata: metadataOf(pod, nowMs),
    timestamp: formatTime(earliest.usage.timestamp),
    window: seconds(earliest.usage.windowMs),
    containers: containers.map(({ name, usage }) => ({ name, usage: amountsOf(usage) })),
  };
}
