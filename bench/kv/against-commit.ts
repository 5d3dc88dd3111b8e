import { noSlower, type Row } from '../row.ts';
import { loads, type Effort } from './loads.ts';
import { startStoreCluster } from './store-cluster.ts';

/** Runs a load with the kv-raft of `commit` in place of etcd. */
export async function measureAgainstCommit(
  name: keyof typeof loads,
  effort: Effort,
  commit: string,
): Promise<readonly Row[]> {
  await using ours = await startStoreCluster('kv-raft');
  await using theirs = await startStoreCluster('kv-raft', 3, commit);
  // The first calls compile code and fill caches.
  await loads[name]({ ours, theirs }, { ...effort, rounds: 1 });
  const rows = await loads[name]({ ours, theirs }, effort);
  return rows.map((row, i) => noSlower(i === 0 ? { ...row, work: `${row.work}, vs. ${commit}` } : row));
}
