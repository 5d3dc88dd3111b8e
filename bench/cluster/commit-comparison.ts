import { ProcessCluster, type ClusterStart } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { compareSides, none, type Side } from '../compare.ts';
import { checkoutOf } from '../../scripts/earlier-commit.ts';
import { median } from '../machine.ts';
import type { Row, Target } from '../row.ts';
import { measureFailover } from './failover.ts';
import { deployHollowPods } from './hollow-pods.ts';
import { idleFigures, measureIdle } from './idle.ts';

/** Compares the working tree at `root` with `commit`. Only one cluster runs at a time. */
export interface Comparison {
  readonly root: string;
  readonly commit: string;
  readonly portBase: number;
  readonly rounds: number;
  readonly pods: number;
  readonly idleSeconds: number;
  readonly kills: number;
}

const noWorse: Target = { kind: 'at most', ratio: 1 };

export async function compareStarts({ root, commit, portBase, rounds }: Comparison): Promise<readonly Row[]> {
  // The first start issues certificates and fills the code cache, and is not measured.
  await using theirs = await ProcessCluster.start({ root: await checkoutOf(commit), portBase });
  await theirs.naru('down');
  await using ours = await ProcessCluster.start({ root, portBase });
  await ours.naru('down');
  const figures = await compareSides(rounds, async (side) => {
    const cluster = { ours, theirs }[side];
    await cluster.up();
    const { readySeconds = Number.NaN } = await new ControlClient(cluster.dataDir).status();
    await cluster.naru('down');
    return { readySeconds };
  });
  return [
    {
      work: `naru up, existing data directory, vs. ${commit}`,
      unit: 's',
      ...(figures['readySeconds'] ?? none),
      must: noWorse,
    },
  ];
}

/** Measures a new cluster and stops it. Its disposal alone would not, since releases before 0.6.0 refuse `reset --volumes`. */
async function onNewCluster<T>(start: ClusterStart, measure: (cluster: ProcessCluster) => Promise<T>): Promise<T> {
  await using cluster = await ProcessCluster.start(start);
  try {
    return await measure(cluster);
  } finally {
    await cluster.naru('down');
  }
}

export async function comparePods({ root, commit, portBase, rounds, pods }: Comparison): Promise<readonly Row[]> {
  const roots = { ours: root, theirs: await checkoutOf(commit) };
  const figures = await compareSides(rounds, async (side) => {
    const start = { root: roots[side], portBase, flags: ['--runtime=hollow'] };
    return { ...(await onNewCluster(start, async (cluster) => await deployHollowPods(cluster, pods))) };
  });
  return [
    {
      work: `${pods.toLocaleString('en')} hollow pods Running, vs. ${commit}`,
      unit: 's',
      ...(figures['readySeconds'] ?? none),
      must: noWorse,
    },
    { work: '  all deleted', unit: 's', ...(figures['goneSeconds'] ?? none) },
  ];
}

/** Measures a cluster of each side in its second start, since the first compiles code and issues certificates. */
async function onRestarted<T>(
  { root, commit, portBase }: Comparison,
  flags: readonly string[],
  measure: (cluster: ProcessCluster) => Promise<T>,
): Promise<Readonly<Record<Side, T>>> {
  const run = async (checkout: string): Promise<T> =>
    await onNewCluster({ root: checkout, portBase, flags }, async (cluster) => {
      await cluster.naru('down');
      await cluster.up(flags);
      return await measure(cluster);
    });
  const other = await checkoutOf(commit);
  return { ours: await run(root), theirs: await run(other) };
}

const allIdleFigures = [
  ...idleFigures,
  { figure: 'written', label: 'written to disk', unit: 'MB a day' },
  { figure: 'wakeups', label: 'wakeups', unit: '1/s' },
] as const;

export async function compareIdle(comparison: Comparison, flags: readonly string[]): Promise<readonly Row[]> {
  const { ours, theirs } = await onRestarted(
    comparison,
    flags,
    async (each) => await measureIdle(each, comparison.idleSeconds),
  );
  return allIdleFigures.flatMap(({ figure, label, unit }) => {
    const total = {
      work: `idle ${flags.join(' ') || 'cluster'}: ${label}, vs. ${comparison.commit}`,
      must: noWorse,
    };
    return ours.map((cost, i) => ({
      ...(i === 0 ? total : { work: `  ${cost.name}` }),
      unit,
      ours: cost[figure],
      theirs: theirs.find(({ name }) => name === cost.name)?.[figure] ?? Number.NaN,
    }));
  });
}

export async function compareFailovers(comparison: Comparison): Promise<readonly Row[]> {
  const { commit, kills } = comparison;
  const { ours, theirs } = await onRestarted(comparison, [], async (each) => await measureFailover(each, kills));
  const faults = [
    { fault: 'killed', label: 'killed under writes' },
    { fault: 'paused', label: 'paused under writes' },
    { fault: 'pausedWhileIdle', label: 'paused while idle' },
  ] as const;
  return faults.flatMap(({ fault, label }): Row[] => [
    {
      work: `write outage, store leader ${label}, median of ${kills}, vs. ${commit}`,
      unit: 'ms',
      ours: median(ours[fault]),
      theirs: median(theirs[fault]),
      // An election has a random delay, so medians of ten differ by a quarter between runs.
      must: { kind: 'at most', ratio: 1.25 },
    },
    { work: '  longest', unit: 'ms', ours: Math.max(...ours[fault]), theirs: Math.max(...theirs[fault]) },
  ]);
}
