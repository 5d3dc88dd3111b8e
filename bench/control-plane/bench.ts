import { withoutUpstream } from '../../test/interop/upstream-programs.ts';
import type { Bench } from '../bench.ts';
import { deployHollowPods } from '../cluster/hollow-pods.ts';
import { idleCostsOf, idleFigures } from '../cluster/idle.ts';
import { compareSides, none } from '../compare.ts';
import { print } from '../machine.ts';
import type { Row } from '../row.ts';
import { startControlPlane } from './control-plane.ts';
import { deleteNamespace } from './namespace-deletion.ts';

interface Effort {
  readonly rounds: number;
  readonly idleSeconds: number;
  readonly pods: number;
  /** The objects of the large namespace. */
  readonly objects: number;
}

const full: Effort = { rounds: 3, idleSeconds: 40, pods: 1000, objects: 10_000 };
const quick: Effort = { rounds: 1, idleSeconds: 10, pods: 100, objects: 1000 };

const measures: Readonly<Record<string, (effort: Effort) => Promise<readonly Row[]>>> = {
  async start({ rounds }) {
    const figures = await compareSides(rounds, async (side) => {
      await using plane = await startControlPlane(side);
      return { seconds: plane.startSeconds };
    });
    return [{ work: 'control plane: start', unit: 's', ...(figures['seconds'] ?? none) }];
  },
  async idle({ idleSeconds }) {
    await using ourPlane = await startControlPlane('ours');
    await using theirPlane = await startControlPlane('theirs');
    const [ours, theirs] = await Promise.all([
      idleCostsOf(ourPlane.processes, idleSeconds),
      idleCostsOf(theirPlane.processes, idleSeconds),
    ]);
    return idleFigures.flatMap(({ figure, label, unit }) =>
      ours.map((cost, i) => ({
        work: i === 0 ? `control plane: idle ${label}` : `  ${cost.name}`,
        unit,
        ours: cost[figure],
        theirs: theirs[i]?.[figure] ?? Number.NaN,
      })),
    );
  },
  async pods({ rounds, pods }) {
    const figures = await compareSides(rounds, async (side) => {
      await using plane = await startControlPlane(side);
      return { ...(await deployHollowPods(plane, pods)) };
    });
    return [
      {
        work: `control plane: ${pods.toLocaleString('en')} hollow pods Running`,
        unit: 's',
        ...(figures['readySeconds'] ?? none),
        must: { kind: 'at most', ratio: 0.4 },
      },
      { work: '  all deleted', unit: 's', ...(figures['goneSeconds'] ?? none), must: { kind: 'at most', ratio: 0.3 } },
    ];
  },
  async namespace({ objects }) {
    const sizes = [10, objects];
    const figures = await compareSides(1, async (side) => {
      await using plane = await startControlPlane(side);
      // The first deletion also pays for discovery, and for caches and code that are still cold.
      await deleteNamespace(plane, { name: 'first', objects: 10 });
      const all: Record<string, number> = {};
      for (const size of sizes)
        for (const [name, value] of Object.entries(await deleteNamespace(plane, { name: `of-${size}`, objects: size })))
          all[`${size} ${name}`] = value;
      return all;
    });
    return sizes.flatMap((size): Row[] => {
      const title = `delete a namespace of ${size.toLocaleString('en')} objects`;
      const row = (work: string, name: string): Row => ({ work, unit: 'ms', ...(figures[`${size} ${name}`] ?? none) });
      return [
        { ...row(`${title}: wait`, 'wait'), must: { kind: 'at most', ratio: 1 } },
        { ...row(`${title}: CPU`, 'cpu'), must: { kind: 'at most', ratio: 0.5 } },
        ...['store', 'apiserver', 'controller-manager'].map((name) => row(`  ${name}`, name)),
      ];
    });
  },
};

const names = Object.keys(measures);

const usage = `usage: npm run bench -- control-plane [--quick] [--only NAME[,NAME…]]

Compares naru's control plane with etcd, kube-apiserver, kube-controller-manager and kube-scheduler 1.34, with the same hollow nodes.
NAME: ${names.join(', ')}
--quick: one short round, and a tenth of the pods and objects.
`;

export const controlPlaneBench: Bench = {
  names,
  usage,
  sides: { ours: 'naru', theirs: 'Kubernetes' },
  async measure(options, rows) {
    if (withoutUpstream !== false) throw new Error(withoutUpstream);
    // Fills the code cache.
    await (await startControlPlane('ours'))[Symbol.asyncDispose]();
    for (const [name, measure] of Object.entries(measures)) {
      if (!options.only.includes(name)) continue;
      print(`measuring ${name}`);
      rows.push(...(await measure(options.quick ? quick : full)));
    }
  },
};
