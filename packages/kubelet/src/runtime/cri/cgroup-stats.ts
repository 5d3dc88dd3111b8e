import { existsSync, readdirSync } from 'node:fs';
import { readOrEmpty } from '@naru/node';
import type { DiskCounters, Figures } from '../../plan/cadvisor-metrics.ts';

/** cgroup v1 shows "no limit" as a number near 2^63. */
const LIMIT_BYTES_MAX = 2 ** 62;
const TICKS_PER_SECOND = 100;

/** Undefined for the empty text of a missing file, and for `max` and -1, which mean "no limit". */
function numberOf(text = '', divisor = 1): number | undefined {
  const value = Number.parseInt(text, 10);
  return value >= 0 ? value / divisor : undefined;
}

/** Looks up the numbers of a file whose lines are a key and a number. */
function keyed(text: string): (key: string, divisor?: number) => number | undefined {
  const lines = `\n${text}`;
  return (key, divisor) => {
    const at = lines.indexOf(`\n${key} `);
    return at < 0 ? undefined : numberOf(lines.slice(at + key.length + 2), divisor);
  };
}

/** Reads the statistics of cgroups, v1 or v2, from the files that cAdvisor uses. Nothing throws if a cgroup or controller is missing. */
export class CgroupStats {
  readonly #sys: string;
  readonly #isV2: boolean;
  /** Device paths by MAJOR:MINOR. The numbers are reused, so an instance serves one scrape. */
  readonly #devices = new Map<string, string | undefined>();

  /** @param sys where sysfs is mounted */
  constructor(sys = '/sys') {
    this.#sys = sys;
    this.#isV2 = existsSync(`${sys}/fs/cgroup/cgroup.controllers`);
  }

  /** The names of a cgroup's children. */
  children(group: string): readonly string[] {
    try {
      const entries = readdirSync(this.#directory('cpu', group), { withFileTypes: true });
      return entries.filter((each) => each.isDirectory()).map(({ name }) => name);
    } catch {
      return [];
    }
  }

  /** A process in the cgroup, or in one of its children, where crun puts them. */
  processOf(group: string): number | undefined {
    // A process outside the kubelet's PID namespace is listed as 0.
    const first = (path: string): number | undefined =>
      numberOf(readOrEmpty(`${this.#directory('cpu', path)}/cgroup.procs`)) || undefined;
    return (
      first(group) ??
      this.children(group)
        .map((name) => first(`${group}/${name}`))
        .find(Boolean)
    );
  }

  /** Undefined if the cgroup does not exist. */
  read(group: string): Figures | undefined {
    const file = (name: string): string =>
      readOrEmpty(`${this.#directory(name.slice(0, name.indexOf('.')), group)}/${name}`);
    const figures = this.#isV2 ? this.#readV2(file) : this.#readV1(file);
    const { cpuSeconds, usageBytes, inactiveFileBytes } = figures;
    if (cpuSeconds === undefined && usageBytes === undefined) return undefined;
    const isMeasured = usageBytes !== undefined && inactiveFileBytes !== undefined;
    return {
      ...figures,
      workingSetBytes: isMeasured ? Math.max(0, usageBytes - inactiveFileBytes) : undefined,
      threads: numberOf(file('pids.current')),
    };
  }

  #directory(controller: string, group: string): string {
    return `${this.#sys}/fs/cgroup${this.#isV2 ? '' : `/${controller}`}${group}`;
  }

  #readV1(file: (name: string) => string): Figures {
    const cpuQuota = numberOf(file('cpu.cfs_quota_us'));
    const throttling = keyed(cpuQuota === undefined ? '' : file('cpu.stat'));
    const [ticks, memory] = [keyed(file('cpuacct.stat')), keyed(file('memory.stat'))];
    const limit = numberOf(file('memory.limit_in_bytes'));
    return {
      cpuSeconds: numberOf(file('cpuacct.usage'), 1e9),
      userSeconds: ticks('user', TICKS_PER_SECOND),
      systemSeconds: ticks('system', TICKS_PER_SECOND),
      cpuQuota,
      cpuPeriod: numberOf(file('cpu.cfs_period_us')),
      cpuShares: numberOf(file('cpu.shares')),
      periods: throttling('nr_periods'),
      throttledPeriods: throttling('nr_throttled'),
      throttledSeconds: throttling('throttled_time', 1e9),
      usageBytes: numberOf(file('memory.usage_in_bytes')),
      maxUsageBytes: numberOf(file('memory.max_usage_in_bytes')),
      memoryLimitBytes: (limit ?? 0) > LIMIT_BYTES_MAX ? 0 : limit,
      limitHits: numberOf(file('memory.failcnt')),
      oomKills: keyed(file('memory.oom_control'))('oom_kill'),
      rssBytes: memory('total_rss'),
      cacheBytes: memory('total_cache'),
      swapBytes: memory('total_swap'),
      mappedFileBytes: memory('total_mapped_file'),
      activeFileBytes: memory('total_active_file'),
      inactiveFileBytes: memory('total_inactive_file'),
      pageFaults: memory('pgfault'),
      majorPageFaults: memory('pgmajfault'),
      disks: this.#disksV1(file, 'throttle') ?? this.#disksV1(file, 'bfq') ?? [],
    };
  }

  /** Undefined if the policy counts no I/O. Recent kernels enable `throttle` only on a device that has had a limit. */
  #disksV1(file: (name: string) => string, policy: 'throttle' | 'bfq'): readonly DiskCounters[] | undefined {
    const text = file(`blkio.${policy}.io_serviced_recursive`);
    const numbers = text.match(/^\d+:\d+(?= Read )/gmu);
    if (numbers === null) return undefined;
    const [count, bytes] = [keyed(text), keyed(file(`blkio.${policy}.io_service_bytes_recursive`))];
    return numbers.flatMap((number) => {
      const [read, write] = [`${number} Read`, `${number} Write`];
      return this.#disk(number, {
        reads: count(read),
        writes: count(write),
        readBytes: bytes(read),
        writtenBytes: bytes(write),
      });
    });
  }

  #readV2(file: (name: string) => string): Figures {
    const [cpu, memory, events] = [keyed(file('cpu.stat')), keyed(file('memory.stat')), keyed(file('memory.events'))];
    const [cpuQuota, cpuPeriod] = file('cpu.max')
      .split(' ')
      .map((each) => numberOf(each));
    const throttling = cpuQuota === undefined ? keyed('') : cpu;
    const [weight, limit] = [numberOf(file('cpu.weight')), file('memory.max')];
    return {
      cpuSeconds: cpu('usage_usec', 1e6),
      userSeconds: cpu('user_usec', 1e6),
      systemSeconds: cpu('system_usec', 1e6),
      cpuQuota,
      cpuPeriod,
      // The inverse of `cpuWeight`.
      cpuShares: weight && 2 + Math.floor(((weight - 1) * 262_142) / 9999),
      periods: throttling('nr_periods'),
      throttledPeriods: throttling('nr_throttled'),
      throttledSeconds: throttling('throttled_usec', 1e6),
      usageBytes: numberOf(file('memory.current')),
      maxUsageBytes: numberOf(file('memory.peak')),
      memoryLimitBytes: limit.startsWith('max') ? 0 : numberOf(limit),
      limitHits: events('max'),
      oomKills: events('oom_kill'),
      rssBytes: memory('anon'),
      cacheBytes: memory('file'),
      swapBytes: numberOf(file('memory.swap.current')),
      mappedFileBytes: memory('file_mapped'),
      activeFileBytes: memory('active_file'),
      inactiveFileBytes: memory('inactive_file'),
      pageFaults: memory('pgfault'),
      majorPageFaults: memory('pgmajfault'),
      disks: [
        ...file('io.stat').matchAll(/\b(\d{1,10}:\d{1,10}) rbytes=(\d+) wbytes=(\d+) rios=(\d+) wios=(\d+)/gu),
      ].flatMap(([, number = '', ...counters]) => {
        const [readBytes, writtenBytes, reads, writes] = counters.map(Number);
        return this.#disk(number, { readBytes, writtenBytes, reads, writes });
      }),
    };
  }

  /** A device without a name is left out, since two of them would have the same labels. */
  #disk(number: string, counters: Omit<DiskCounters, 'device'>): readonly DiskCounters[] {
    if (!this.#devices.has(number)) {
      const name = /^DEVNAME=(.+)/mu.exec(readOrEmpty(`${this.#sys}/dev/block/${number}/uevent`))?.[1];
      this.#devices.set(number, name && `/dev/${name}`);
    }
    const device = this.#devices.get(number);
    return device === undefined ? [] : [{ device, ...counters }];
  }
}
