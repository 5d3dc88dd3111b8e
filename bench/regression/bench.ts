import { ensureWrk } from '../../scripts/programs.ts';
import { ApiSystem } from '../apiserver/api-system.ts';
import { createPods, podLoads, warmUp, writeLoads } from '../apiserver/loads.ts';
import { efforts as apiEfforts } from '../apiserver/bench.ts';
import type { Bench } from '../bench.ts';
import { efforts as storeEfforts } from '../kv/bench.ts';
import { loads } from '../kv/loads.ts';
import { startStoreCluster } from '../kv/store-cluster.ts';
import { print } from '../machine.ts';
import { noSlower, type Row } from '../row.ts';

const LAST_RELEASE = '5ccc6b48';

type Measure = (commit: string, size: 'full' | 'quick') => Promise<readonly Row[]>;

const measurements: Readonly<Record<string, Measure>> = {
  async store(commit, size) {
    await using ours = await startStoreCluster('kv-raft');
    await using theirs = await startStoreCluster('kv-raft', 3, commit);
    await loads['put-64']({ ours, theirs }, { ...storeEfforts[size], rounds: 1 });
    const rows: Row[] = [];
    for (const name of ['put-64', 'grpc-perf', 'range', 'range-large'] as const)
      rows.push(...(await loads[name]({ ours, theirs }, storeEfforts[size])));
    return rows;
  },
  async creates(commit, size) {
    await using ours = await ApiSystem.start('ours');
    await using theirs = await ApiSystem.start('ours', commit);
    const args = [{ ours, theirs }, apiEfforts[size]] as const;
    await warmUp(...args);
    return [...(await writeLoads.configmap(...args)), ...(await writeLoads.pod(...args))];
  },
  async lists(commit, size) {
    await using ours = await ApiSystem.start('ours');
    await using theirs = await ApiSystem.start('ours', commit);
    for (const system of [ours, theirs]) await createPods(system);
    const args = [{ ours, theirs }, apiEfforts[size]] as const;
    return [...(await podLoads.get(...args)), ...(await podLoads.list(...args))];
  },
};
const names = Object.keys(measurements);

export const regressionBench: Bench = {
  names,
  usage: `usage: npm run bench -- regression [--quick] [--only NAME[,NAME…]] [--commit COMMIT]

Compares the store's puts and reads, and the API server's creates, gets and lists, with those of another commit.
NAME: ${names.join(', ')}
--commit: default: ${LAST_RELEASE}, the last release.
--quick: fewer and shorter rounds; the figures vary more.
`,
  takesCommit: true,
  sides: { ours: 'this commit', theirs: 'the other' },
  async measure({ quick, only, commit = LAST_RELEASE }, rows) {
    await ensureWrk();
    for (const [name, measure] of Object.entries(measurements)) {
      if (!only.includes(name)) continue;
      print(`measuring ${name}`);
      rows.push(...(await measure(commit, quick ? 'quick' : 'full')).map(noSlower));
    }
  },
};
