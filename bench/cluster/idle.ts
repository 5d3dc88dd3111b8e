import { setTimeout as delay } from 'node:timers/promises';
import type { ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control-client.ts';
import { cpuSecondsOf, proportionalMiBOf } from '../process-figures.ts';
import type { Row } from '../row.ts';

/** By then what a start leaves to do is done, and its garbage collected. */
const SETTLE_MS = 20_000;

interface Figure {
  readonly name: string;
  readonly value: number;
}

function withParts(total: Omit<Row, 'ours'>, parts: readonly Figure[]): readonly Row[] {
  return [
    { ...total, ours: parts.reduce((sum, { value }) => sum + value, 0) },
    ...parts.map(({ name, value }) => ({ work: `  ${name}`, unit: total.unit, ours: value })),
  ];
}

/** What a cluster costs that nobody uses, its supervisor included. */
export async function measureIdle({ dataDir }: ProcessCluster, seconds: number): Promise<readonly Row[]> {
  await delay(SETTLE_MS);
  const { supervisorPid, processes } = await new ControlClient(dataDir).status();
  const all = [...processes, { name: 'supervisor', pid: supervisorPid }];
  const read = async (figure: (pid: number | undefined) => Promise<number>): Promise<readonly Figure[]> =>
    await Promise.all(all.map(async ({ name, pid }) => ({ name, value: await figure(pid) })));
  const before = await read(cpuSecondsOf);
  await delay(seconds * 1000);
  const after = await read(cpuSecondsOf);
  const percents = after.map(({ name, value }, i) => ({
    name,
    value: ((value - (before[i]?.value ?? 0)) / seconds) * 100,
  }));
  return [
    ...withParts(
      {
        work: 'idle cluster: CPU',
        unit: '% of a core',
        must: { kind: 'below', bound: 5 },
        aim: { kind: 'below', bound: 3 },
      },
      percents,
    ),
    ...withParts(
      {
        work: 'idle cluster: memory (PSS)',
        unit: 'MiB',
        must: { kind: 'below', bound: 280 },
        aim: { kind: 'below', bound: 200 },
      },
      await read(proportionalMiBOf),
    ),
  ];
}
