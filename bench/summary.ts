import { apiserverBench } from './apiserver/bench.ts';
import type { Bench } from './bench.ts';
import { clusterBench } from './cluster/bench.ts';
import { combined } from './combined.ts';
import { controlPlaneBench } from './control-plane/bench.ts';
import { kvBench } from './kv/bench.ts';
import { isDetail } from './row.ts';
import { schedulerBench } from './scheduler/bench.ts';

/** In the order of the table. Each measurement runs alone, on new processes. */
const { names, measure } = combined(
  [
    { of: 'apiserver', bench: apiserverBench, names: ['configmap', 'pod', 'cold', 'yaml'] },
    { of: 'kv', bench: kvBench, names: ['put-64', 'put-1', 'memory'] },
    { of: 'cluster', bench: clusterBench, names: ['start', 'idle', 'compact', 'pods', 'many-pods'] },
    { of: 'control-plane', bench: controlPlaneBench, names: controlPlaneBench.names },
    { of: 'scheduler', bench: schedulerBench, names: schedulerBench.names },
  ].flatMap((part) => part.names.map((name) => ({ ...part, names: [name] }))),
);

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
  async measure(options, rows) {
    await measure(options, { push: (...all) => rows.push(...all.filter((row) => !isDetail(row))) });
  },
};
