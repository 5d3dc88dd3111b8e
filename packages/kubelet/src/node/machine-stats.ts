/** Usage of the machine and of the kubelet's process, from /proc. */
import { readFileSync } from 'node:fs';
import { readOrEmpty } from '@naru/node';
import type { InterfaceCounters } from '../plan/cadvisor-metrics.ts';
import type { NodeDetails } from '../plan/stats-summary.ts';
import type { ContainerStats, InterfaceStats } from '../runtime-service.ts';

export type Sample = Pick<ContainerStats, 'cpuNanoseconds' | 'workingSetBytes' | 'memory'>;

/** /proc counts CPU time in ticks of 10 ms. */
const NANOSECONDS_PER_TICK = 1e7;
/** Interfaces that cAdvisor leaves out, because they carry only local traffic or that of containers. */
const ignoredInterface = /^(?:lo|veth|docker|nerdctl)/iu;

/** Reads a file whose lines are a name and a number. Amounts in kB are converted to bytes. */
function readAmounts(path: string): (name: string) => number {
  const text = readFileSync(path, 'latin1');
  return (name) => {
    // Safe regex: the name is a literal word.
    const [, amount = 0, unit] = new RegExp(`^${name}:?\\s+(\\d+)( kB)?`, 'mu').exec(text) ?? [];
    return Number(amount) * (unit === undefined ? 1 : 1024);
  };
}

export function sampleMachine(): Sample {
  const [, user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0, steal = 0] = readFileSync('/proc/stat', 'latin1')
    .split('\n', 1)
    .flatMap((line) => line.split(/ +/u).map(Number));
  const [meminfo, vmstat] = [readAmounts('/proc/meminfo'), readAmounts('/proc/vmstat')];
  const workingSetBytes = meminfo('MemTotal') - meminfo('MemAvailable');
  return {
    cpuNanoseconds: (user + nice + system + irq + softirq + steal) * NANOSECONDS_PER_TICK,
    workingSetBytes,
    memory: {
      // MemAvailable excludes the kernel's reserves, so it can be less than MemFree.
      usageBytes: Math.max(workingSetBytes, meminfo('MemTotal') - meminfo('MemFree')),
      rssBytes: meminfo('AnonPages'),
      pageFaults: vmstat('pgfault'),
      majorPageFaults: vmstat('pgmajfault'),
    },
  };
}

export function sampleKubelet(): Sample {
  const { userCPUTime, systemCPUTime, minorPageFault, majorPageFault } = process.resourceUsage();
  // Hollow nodes also run on systems without /proc.
  const status = process.platform === 'linux' ? readAmounts('/proc/self/status') : () => process.memoryUsage.rss();
  return {
    cpuNanoseconds: (userCPUTime + systemCPUTime) * 1000,
    workingSetBytes: status('VmRSS'),
    memory: {
      usageBytes: status('VmRSS'),
      rssBytes: status('RssAnon'),
      pageFaults: minorPageFault + majorPageFault,
      majorPageFaults: majorPageFault,
    },
  };
}

export function readSwap(): NodeDetails['swap'] {
  const meminfo = readAmounts('/proc/meminfo');
  return { swapAvailableBytes: meminfo('SwapFree'), swapUsageBytes: meminfo('SwapTotal') - meminfo('SwapFree') };
}

/** The most tasks that the machine can have, and how many it has. */
export function readTasks(): NodeDetails['rlimit'] {
  const limits = ['pid_max', 'threads-max'].map((name) => Number(readFileSync(`/proc/sys/kernel/${name}`, 'latin1')));
  return {
    maxpid: Math.min(...limits),
    curproc: Number(/\/(\d+)/u.exec(readFileSync('/proc/loadavg', 'latin1'))?.[1]),
  };
}

/** The counters of the interfaces in a process's network namespace. Empty if it has exited. */
export function readInterfaceCounters(pid: number | 'self' = 'self'): readonly InterfaceCounters[] {
  return [...readOrEmpty(`/proc/${pid}/net/dev`).matchAll(/^ *([^\s:]+): *(\d.*)$/gmu)]
    .filter(([, name = '']) => !ignoredInterface.test(name))
    .map(([, name = '', columns = '']) => {
      const counters = columns.split(/ +/u).map(Number);
      const [rxBytes = 0, rxPackets = 0, rxErrors = 0, rxDropped = 0] = counters;
      const [txBytes = 0, txPackets = 0, txErrors = 0, txDropped = 0] = counters.slice(8);
      return { name, rxBytes, rxPackets, rxErrors, rxDropped, txBytes, txPackets, txErrors, txDropped };
    });
}

/** The node's interfaces, with the fields of /stats/summary. */
export function readInterfaces(): readonly InterfaceStats[] {
  return readInterfaceCounters().map(({ name, rxBytes, rxErrors, txBytes, txErrors }) => ({
    name,
    rxBytes,
    rxErrors,
    txBytes,
    txErrors,
  }));
}
