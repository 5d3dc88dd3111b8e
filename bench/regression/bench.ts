import { ensureWrk } from '../../scripts/programs.ts';
import { newestRelease } from '../../scripts/releases.ts';
import { ApiSystem } from '../apiserver/api-system.ts';
import { createPods, podLoads, warmUp, writeLoads } from '../apiserver/loads.ts';
import { efforts as apiEfforts } from '../apiserver/bench.ts';
import type { Bench } from '../bench.ts';
import { efforts as storeEfforts } from '../kv/bench.ts';
import { loads } from '../kv/loads.ts';
import { startStoreCluster } from '../kv/store-cluster.ts';
import { print } from '../machine.ts';
import { noSlower, type RowSink } from '../row.ts';

type Measure = (commit: string, size: 'full' | 'quick', rows: RowSink) => Promise<void>;

const measurements: Readonly<Record<string, Measure>> = {
  async store(commit, size, rows) {
    await using ours = await startStoreCluster('kv-raft');
    await using theirs = await startStoreCluster('kv-raft', 3, commit);
    await loads['put-64']({ ours, theirs }, { ...storeEfforts[size], rounds: 1 });
    for (const name of ['put-64', 'grpc-perf', 'range', 'range-large'] as const)
      rows.push(...(await loads[name]({ ours, theirs }, storeEfforts[size])));
  },
  async creates(commit, size, rows) {
    await using ours = await ApiSystem.start('ours');
    await using theirs = await ApiSystem.start('ours', commit);
    const args = [{ ours, theirs }, apiEfforts[size]] as const;
    await warmUp(...args);
    for (const name of ['configmap', 'pod'] as const) rows.push(...(await writeLoads[name](...args)));
  },
  async lists(commit, size, rows) {
    await using ours = await ApiSystem.start('ours');
    await using theirs = await ApiSystem.start('ours', commit);
    for (const system of [ours, theirs]) await createPods(system);
    const args = [{ ours, theirs }, apiEfforts[size]] as const;
    for (const name of ['get', 'list'] as const) rows.push(...(await podLoads[name](...args)));
  },
};
const names = Object.keys(measurements);

export const regressionBench: Bench = {
  names,
  usage: `usage: npm run bench -- regression [--quick] [--only NAME[,NAME…]] [--commit COMMIT]

Compares the store's puts and reads, and the API server's creates, gets and lists, with those of another commit.
NAME: ${names.join(', ')}
--commit: default: ${newestRelease.version}, the last release.
--quick: fewer and shorter rounds; the figures vary more.
`,
  takesCommit: true,
  sides: { ours: 'this commit', theirs: 'the other' },
  async measure({ quick, only, commit = newestRelease.version }, rows) {
    await ensureWrk();
    for (const [name, measure] of Object.entries(measurements)) {
      if (!only.includes(name)) continue;
      print(`measuring ${name}`);
      await measure(commit, quick ? 'quick' : 'full', { push: (...measured) => rows.push(...measured.map(noSlower)) });
    }
  },
};
