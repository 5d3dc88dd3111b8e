/** Formats resource usage for /metrics/resource (Prometheus text). */
import type { MemoryDetails } from '../runtime-service.ts';
import { MetricsText, type Labels } from './metrics-text.ts';

export interface Amounts {
  /** The time of the sample, in milliseconds since the epoch. */
  readonly timestamp: number;
  /** Cumulative CPU time. */
  readonly cpuSeconds: number;
  /** Average CPU usage in cores since the previous sample; undefined for the first sample. */
  readonly cores?: number | undefined;
  readonly workingSetBytes: number;
  readonly memory?: MemoryDetails | undefined;
}

export interface ContainerUsage extends Amounts {
  readonly name: string;
  /** The image name; empty if the runtime has no image. */
  readonly image: string;
  readonly startedAt: number;
  /** Disk usage of the container's writable layer, if the runtime measures it. */
  readonly writableLayerBytes?: number | undefined;
  readonly writableLayerInodes?: number | undefined;
  readonly swapUsageBytes?: number | undefined;
}

/** File system usage of a PersistentVolumeClaim or an inline CSI volume. */
export interface VolumeUsage {
  readonly name: string;
  readonly claimName: string | undefined;
  readonly capacityBytes: number;
  readonly availableBytes: number;
  readonly usedBytes: number;
  readonly inodes: number;
  readonly inodesFree: number;
  readonly inodesUsed: number;
}

export interface PodUsage {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  readonly startedAt: number;
  readonly containers: readonly ContainerUsage[];
  /** The memory limit of the whole pod, if it has one. */
  readonly memoryLimitBytes?: number | undefined;
  /** Usage of the pod's PersistentVolumeClaims; default: none. */
  readonly volumes?: readonly VolumeUsage[];
}

export interface NodeUsage extends Amounts {
  readonly name: string;
  readonly startedAt: number;
  readonly availableBytes: number;
  /** The kubelet itself, and all pods together. */
  readonly systemContainers?: readonly (Amounts & { readonly name: string; readonly startedAt: number })[];
}

export interface Usage {
  readonly node: NodeUsage;
  readonly pods: readonly PodUsage[];
}

/** Undefined if there is no amount, or one is unknown. */
export function sumOfKnown(amounts: readonly (number | undefined)[]): number | undefined {
  if (amounts.length === 0 || amounts.includes(undefined)) return undefined;
  return amounts.reduce((sum: number, each = 0) => sum + each, 0);
}

/** The usage of some containers together. `limitBytes` is their common memory limit. */
export function sumOf(containers: readonly Amounts[], limitBytes?: number): Amounts {
  const total = (of: (each: Amounts) => number | undefined): number | undefined => sumOfKnown(containers.map(of));
  const workingSetBytes = total((each) => each.workingSetBytes) ?? 0;
  return {
    timestamp: containers.reduce((newest, { timestamp }) => Math.max(newest, timestamp), 0),
    cpuSeconds: total(({ cpuSeconds }) => cpuSeconds) ?? 0,
    cores: total(({ cores }) => cores),
    workingSetBytes,
    memory: {
      availableBytes: limitBytes === undefined ? undefined : Math.max(0, limitBytes - workingSetBytes),
      usageBytes: total(({ memory }) => memory?.usageBytes),
      rssBytes: total(({ memory }) => memory?.rssBytes),
      pageFaults: total(({ memory }) => memory?.pageFaults),
      majorPageFaults: total(({ memory }) => memory?.majorPageFaults),
    },
  };
}

/** Renders /metrics/resource, which metrics-server scrapes. */
export function resourceMetrics({ node, pods }: Usage): string {
  const containers = pods.flatMap(({ namespace, name: pod, containers: all }) =>
    all.map((usage) => ({ usage, labels: { container: usage.name, namespace, pod } })),
  );
  const sums = pods
    .filter((pod) => pod.containers.length > 0)
    .map(({ namespace, name: pod, containers: all }) => ({ usage: sumOf(all), labels: { namespace, pod } }));
  const cpu = ({ usage, labels }: { readonly usage: Amounts; readonly labels: Labels }) =>
    [labels, usage.cpuSeconds, usage.timestamp] as const;
  const memory = ({ usage, labels }: { readonly usage: Amounts; readonly labels: Labels }) =>
    [labels, usage.workingSetBytes, usage.timestamp] as const;
  return new MetricsText()
    .family(
      'container_cpu_usage_seconds_total',
      'counter',
      'Cumulative cpu time consumed by the container in core-seconds',
      containers.map(cpu),
    )
    .family(
      'container_memory_working_set_bytes',
      'gauge',
      'Current working set of the container in bytes',
      containers.map(memory),
    )
    .family(
      'container_start_time_seconds',
      'gauge',
      'Start time of the container since unix epoch in seconds',
      containers.map(({ usage, labels }) => [labels, usage.startedAt / 1000] as const),
    )
    .family('node_cpu_usage_seconds_total', 'counter', 'Cumulative cpu time consumed by the node in core-seconds', [
      [{}, node.cpuSeconds, node.timestamp],
    ])
    .family('node_memory_working_set_bytes', 'gauge', 'Current working set of the node in bytes', [
      [{}, node.workingSetBytes, node.timestamp],
    ])
    .family(
      'pod_cpu_usage_seconds_total',
      'counter',
      'Cumulative cpu time consumed by the pod in core-seconds',
      sums.map(cpu),
    )
    .family('pod_memory_working_set_bytes', 'gauge', 'Current working set of the pod in bytes', sums.map(memory))
    .family('resource_scrape_error', 'gauge', '1 if there was an error while getting container metrics, 0 otherwise', [
      [{}, 0],
    ])
    .toString();
}
