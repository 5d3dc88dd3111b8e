/** Renders /metrics/cadvisor, with cAdvisor's names, labels and units. A figure that is not measured has no series. */
import type { InterfaceStats } from '../runtime-service.ts';
import { labelsText, MetricsText, type Labels, type TextSample } from './metrics-text.ts';
import type { Amounts, Usage } from './usage.ts';

/** A name without the prefix `container_`, and a help text. */
type Family = readonly [name: string, help: string];

const usageFamilies = {
  periods: ['cpu_cfs_periods_total', 'CPU quota periods in which the container was runnable.'],
  throttledPeriods: ['cpu_cfs_throttled_periods_total', 'CPU quota periods in which the container was throttled.'],
  throttledSeconds: ['cpu_cfs_throttled_seconds_total', 'Time for which the container was throttled.'],
  systemSeconds: ['cpu_system_seconds_total', 'CPU time in kernel mode.'],
  userSeconds: ['cpu_user_seconds_total', 'CPU time in user mode.'],
  cacheBytes: ['memory_cache', 'Page cache, in bytes.'],
  limitHits: ['memory_failcnt', 'How often memory usage reached the limit.'],
  mappedFileBytes: ['memory_mapped_file', 'Page cache that processes have mapped, in bytes.'],
  maxUsageBytes: ['memory_max_usage_bytes', 'Peak memory usage.'],
  rssBytes: ['memory_rss', 'Anonymous memory, in bytes.'],
  swapBytes: ['memory_swap', 'Swapped memory, in bytes.'],
  activeFileBytes: ['memory_total_active_file_bytes', 'Page cache on the active list.'],
  inactiveFileBytes: ['memory_total_inactive_file_bytes', 'Page cache on the inactive list.'],
  usageBytes: ['memory_usage_bytes', 'Memory usage, including the page cache.'],
  workingSetBytes: ['memory_working_set_bytes', 'Memory usage without the inactive page cache.'],
  oomKills: ['oom_events_total', 'Processes that the OOM killer has killed.'],
  threads: ['threads', 'Threads in the container.'],
} as const;

/** These have no timestamps. */
const specFamilies = {
  cpuPeriod: ['spec_cpu_period', 'Length of a CPU quota period, in microseconds.'],
  cpuQuota: ['spec_cpu_quota', 'CPU time allowed per period, in microseconds.'],
  cpuShares: ['spec_cpu_shares', 'Relative CPU weight; 1024 per requested core.'],
  memoryLimitBytes: ['spec_memory_limit_bytes', 'Memory limit; 0 without one.'],
  startSeconds: ['start_time_seconds', 'When the container started, as Unix time.'],
} as const;

const diskFamilies = {
  readBytes: ['fs_reads_bytes_total', 'Bytes read from a block device.'],
  reads: ['fs_reads_total', 'Reads from a block device.'],
  writtenBytes: ['fs_writes_bytes_total', 'Bytes written to a block device.'],
  writes: ['fs_writes_total', 'Writes to a block device.'],
} as const;

const networkFamilies = {
  rxBytes: ['network_receive_bytes_total', 'Bytes received.'],
  rxErrors: ['network_receive_errors_total', 'Receive errors.'],
  rxDropped: ['network_receive_packets_dropped_total', 'Incoming packets dropped.'],
  rxPackets: ['network_receive_packets_total', 'Packets received.'],
  txBytes: ['network_transmit_bytes_total', 'Bytes sent.'],
  txErrors: ['network_transmit_errors_total', 'Transmit errors.'],
  txDropped: ['network_transmit_packets_dropped_total', 'Outgoing packets dropped.'],
  txPackets: ['network_transmit_packets_total', 'Packets sent.'],
} as const;

type Optional<K extends string> = { readonly [key in K]?: number | undefined };

export type DiskCounters = { readonly device: string } & Optional<keyof typeof diskFamilies>;
export type InterfaceCounters = InterfaceStats & Readonly<Record<keyof typeof networkFamilies, number>>;

export interface Figures extends Optional<
  keyof typeof usageFamilies | keyof typeof specFamilies | 'cpuSeconds' | 'pageFaults' | 'majorPageFaults'
> {
  readonly disks?: readonly DiskCounters[];
  readonly interfaces?: readonly InterfaceCounters[] | undefined;
}

/** What cAdvisor calls a container: a container, a sandbox, a pod, a QoS class or the machine. */
export interface CadvisorSample extends Figures {
  /** `id` is the cgroup's path, and `name` the runtime's id. */
  readonly labels: Readonly<Partial<Record<'container' | 'id' | 'image' | 'name' | 'namespace' | 'pod', string>>>;
  readonly timestamp: number;
}

/** The samples of a node that has no pod cgroups to read. */
export function samplesOfUsage({ node, pods }: Usage): readonly CadvisorSample[] {
  const figures = ({ timestamp, cpuSeconds, workingSetBytes, memory }: Amounts) => ({
    timestamp,
    cpuSeconds,
    workingSetBytes,
    ...memory,
  });
  const ofPods = pods.flatMap(({ namespace, name: pod, containers }) =>
    containers.map((each) => ({
      ...figures(each),
      labels: { container: each.name, image: each.image, namespace, pod },
      swapBytes: each.swapUsageBytes,
      startSeconds: each.startedAt / 1000,
    })),
  );
  return [{ ...figures(node), labels: { id: '/' } }, ...ofPods];
}

const entriesOf = <K extends string>(families: Readonly<Record<K, Family>>) =>
  Object.entries(families) as [K, Family][];

export function cadvisorMetrics(
  samples: readonly CadvisorSample[],
  machine: { readonly cpu: number; readonly memoryBytes: number },
): string {
  const text = new MetricsText();
  const unset = { container: '', id: '', image: '', name: '', namespace: '', pod: '' };
  const labeled = samples.map((sample) => ({ sample, common: labelsText({ ...unset, ...sample.labels }) }));
  const add = (
    [name, help]: Family,
    valuesOf: (sample: CadvisorSample) => readonly (readonly [number | undefined, Labels?])[],
    { isTimed = true } = {},
  ): void => {
    const series: TextSample[] = [];
    for (const { sample, common } of labeled)
      for (const [value, labels] of valuesOf(sample))
        if (value !== undefined)
          series.push([
            labels ? `${common},${labelsText(labels)}` : common,
            value,
            isTimed ? sample.timestamp : undefined,
          ]);
    text.family(`container_${name}`, /_(?:total|failcnt)$/u.test(name) ? 'counter' : 'gauge', help, series);
  };
  add(['cpu_usage_seconds_total', 'CPU time.'], ({ cpuSeconds }) => [[cpuSeconds, { cpu: 'total' }]]);
  add(['last_seen', 'When the container was last measured, as Unix time.'], ({ timestamp }) => [
    [Math.floor(timestamp / 1000)],
  ]);
  add(['memory_failures_total', 'Page faults.'], ({ pageFaults, majorPageFaults }) =>
    ['container', 'hierarchy'].flatMap((scope) => [
      [pageFaults, { failure_type: 'pgfault', scope }],
      [majorPageFaults, { failure_type: 'pgmajfault', scope }],
    ]),
  );
  for (const [key, family] of entriesOf(usageFamilies)) add(family, (sample) => [[sample[key]]]);
  for (const [key, family] of entriesOf(specFamilies)) add(family, (sample) => [[sample[key]]], { isTimed: false });
  for (const [key, family] of entriesOf(diskFamilies))
    add(family, ({ disks = [] }) => disks.map((each) => [each[key], { device: each.device }]));
  for (const [key, family] of entriesOf(networkFamilies))
    add(family, ({ interfaces = [] }) => interfaces.map((each) => [each[key], { interface: each.name }]));
  return text
    .family('machine_cpu_cores', 'gauge', 'Number of logical CPU cores.', [[{}, machine.cpu]])
    .family('machine_memory_bytes', 'gauge', 'Amount of memory installed on the machine.', [[{}, machine.memoryBytes]])
    .toString();
}
