import { ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control-client.ts';
import { compareSides, none } from '../compare.ts';
import { checkoutOf } from '../../scripts/earlier-commit.ts';
import type { Row } from '../row.ts';
import { deployHollowPods } from './hollow-pods.ts';

/** Compares the working tree at `root` with `commit`. Only one cluster runs at a time. */
interface Comparison {
  readonly root: string;
  readonly commit: string;
  readonly portBase: number;
  readonly rounds: number;
  readonly pods: number;
}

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
      must: { kind: 'at most', ratio: 0.7 },
      aim: { kind: 'at most', ratio: 0.5 },
    },
  ];
}

export async function comparePods({ root, commit, portBase, rounds, pods }: Comparison): Promise<readonly Row[]> {
  const roots = { ours: root, theirs: await checkoutOf(commit) };
  const figures = await compareSides(rounds, async (side) => {
    await using cluster = await ProcessCluster.start({ root: roots[side], portBase, flags: ['--runtime=hollow'] });
    return { ...(await deployHollowPods(cluster, pods)) };
  });
  return [
    {
      work: `${pods.toLocaleString('en')} hollow pods Running, vs. ${commit}`,
      unit: 's',
      ...(figures['readySeconds'] ?? none),
      must: { kind: 'at most', ratio: 0.7 },
      aim: { kind: 'at most', ratio: 0.4 },
    },
    { work: '  all deleted', unit: 's', ...(figures['goneSeconds'] ?? none) },
  ];
}
