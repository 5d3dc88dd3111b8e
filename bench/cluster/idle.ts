import { setTimeout as delay } from 'node:timers/promises';
import type { ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control-client.ts';
import { cpuSecondsOf, proportionalMiBOf } from '../process-figures.ts';
import type { Row } from '../row.ts';

/** By then what a start leaves to do is done, and its garbage collected. */
const SETTLE_MS = 20_000;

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
}

export const idleFigures = [
  { figure: 'cpu', label: 'CPU', unit: '% of a core' },
  { figure: 'memory', label: 'memory (PSS)', unit: 'MiB' },
] as const;

/** Lets the processes settle, and then measures each for `seconds`. The first result is the total. */
export async function idleCostsOf(processes: readonly NamedProcess[], seconds: number): Promise<readonly IdleCost[]> {
  await delay(SETTLE_MS);
  const costs = await Promise.all(
    processes.map(async ({ name, pid }) => {
      const before = await cpuSecondsOf(pid);
      await delay(seconds * 1000);
      return {
        name,
        cpu: (((await cpuSecondsOf(pid)) - before) / seconds) * 100,
        memory: await proportionalMiBOf(pid),
      };
    }),
  );
  const sum = (figure: 'cpu' | 'memory'): number => costs.reduce((total, each) => total + each[figure], 0);
  return [{ name: 'total', cpu: sum('cpu'), memory: sum('memory') }, ...costs];
}

/** The cost of an idle cluster, including its supervisor. */
export async function measureIdle(
  { dataDir }: ProcessCluster,
  seconds: number,
  targets: { readonly name: string } & Readonly<Record<'cpu' | 'memory', Pick<Row, 'must' | 'aim'>>>,
): Promise<readonly Row[]> {
  const { supervisorPid, processes } = await new ControlClient(dataDir).status();
  // The components of a compact cluster share a process, which counts once.
  const byPid = new Map(processes.map(({ name, pid, compact }) => [pid, { name: compact ? 'compact' : name, pid }]));
  const costs = await idleCostsOf([...byPid.values(), { name: 'supervisor', pid: supervisorPid }], seconds);
  return idleFigures.flatMap(({ figure, label, unit }) =>
    costs.map((cost, i) => ({
      ...(i === 0 ? { work: `${targets.name}: ${label}`, ...targets[figure] } : { work: `  ${cost.name}` }),
      unit,
      ours: cost[figure],
    })),
  );
}
