import { apiserverBench } from './apiserver/bench.ts';
import type { Bench } from './bench.ts';
import { clusterBench } from './cluster/bench.ts';
import { controlPlaneBench } from './control-plane/bench.ts';
import { kvBench } from './kv/bench.ts';
import type { RowSink } from './row.ts';
import { schedulerBench } from './scheduler/bench.ts';

interface Part {
  readonly of: string;
  readonly bench: Bench;
  readonly names: readonly string[];
}

/** In the order of the table. */
const parts: readonly Part[] = [
  { of: 'apiserver', bench: apiserverBench, names: ['configmap', 'pod', 'cold', 'yaml'] },
  { of: 'kv', bench: kvBench, names: ['put-64', 'put-1', 'memory'] },
  { of: 'cluster', bench: clusterBench, names: ['start', 'idle', 'compact', 'pods', 'many-pods'] },
  { of: 'control-plane', bench: controlPlaneBench, names: controlPlaneBench.names },
  { of: 'scheduler', bench: schedulerBench, names: schedulerBench.names },
];
const measurements = parts.flatMap(({ of, bench, names }) =>
  names.map((name) => ({ id: `${of}/${name}`, bench, name })),
);
const names = measurements.map(({ id }) => id);

const usage = `usage: npm run bench -- summary [--quick] [--only NAME[,NAME…]]

Runs the main measurements of the other benchmarks and prints them in one table, without detail rows.
NAME: ${names.join(', ')}
--quick: fewer and shorter rounds; the figures vary more.
`;

/** What matters most, beside Kubernetes and etcd where they have the same. */
export const summaryBench: Bench = {
  names,
  usage,
  sides: { ours: 'naru', theirs: 'upstream or release' },
  async measure({ quick, only }, rows) {
    const mainRows: RowSink = { push: (...all) => rows.push(...all.filter(({ work }) => !work.startsWith(' '))) };
    for (const { id, bench, name } of measurements) {
      if (!only.includes(id)) continue;
      try {
        await bench.measure({ quick, only: [name] }, mainRows);
      } catch (error) {
        // The others are measured all the same.
        console.error(error);
        process.exitCode = 1;
        rows.push({ work: `${id} failed, see above`, unit: '', ours: Number.NaN });
      }
    }
  },
};
