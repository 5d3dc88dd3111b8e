import { setTimeout as delay } from 'node:timers/promises';
import type { ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { cpuSecondsOf, proportionalMiBOf, wakeupsOf, writtenBytesOf } from '../process-figures.ts';

/** By then what a start leaves to do is done, and its garbage collected. */
const SETTLE_MS = 20_000;
const SECONDS_PER_DAY = 86_400;

export interface NamedProcess {
  readonly name: string;
  readonly pid?: number | undefined;
}

interface IdleCost {
  readonly name: string;
  /** Percent of a core. */
  readonly cpu: number;
  /** Proportional set size in MiB. */
  readonly memory: number;
  /** MB per day. */
  readonly written: number;
  /** Per second. */
  readonly wakeups: number;
}

type IdleFigure = Exclude<keyof IdleCost, 'name'>;

export const idleFigures = [
  { figure: 'cpu', label: 'CPU', unit: '% of a core' },
  { figure: 'memory', label: 'memory (PSS)', unit: 'MiB' },
] as const;

/** Lets the processes settle, and then measures each for `seconds`. The first result is the total. */
export async function idleCostsOf(processes: readonly NamedProcess[], seconds: number): Promise<readonly IdleCost[]> {
  await delay(SETTLE_MS);
  const costs = await Promise.all(
    processes.map(async ({ name, pid }) => {
      const counters = async (): Promise<readonly number[]> =>
        await Promise.all([cpuSecondsOf(pid), writtenBytesOf(pid), wakeupsOf(pid)]);
      const before = await counters();
      await delay(seconds * 1000);
      const [cpu = 0, bytes = 0, wakeups = 0] = (await counters()).map(
        (each, i) => (each - (before[i] ?? 0)) / seconds,
      );
      const memory = await proportionalMiBOf(pid);
      return { name, cpu: cpu * 100, memory, written: (bytes * SECONDS_PER_DAY) / 1e6, wakeups };
    }),
  );
  const sum = (figure: IdleFigure): number => costs.reduce((total, each) => total + each[figure], 0);
  return [
    { name: 'total', cpu: sum('cpu'), memory: sum('memory'), written: sum('written'), wakeups: sum('wakeups') },
    ...costs,
  ];
}

/** The cost of an idle cluster, including its supervisor. */
export async function measureIdle({ dataDir }: ProcessCluster, seconds: number): Promise<readonly IdleCost[]> {
  const { supervisorPid, processes } = await new ControlClient(dataDir).status();
  // The components of a compact cluster share a process, which counts once.
  const byPid = new Map(processes.map(({ name, pid, compact }) => [pid, { name: compact ? 'compact' : name, pid }]));
  return await idleCostsOf([...byPid.values(), { name: 'supervisor', pid: supervisorPid }], seconds);
}
