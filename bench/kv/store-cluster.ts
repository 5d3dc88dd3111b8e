import { StoreCluster } from '@naru/testkit';
import { componentEnvironment } from '../../packages/naru/src/process/component-command.ts';
import { commandAtCommit } from '../earlier-commit.ts';
import { cpuSecondsOf, residentMiBOf } from '../process-figures.ts';

export type StoreName = 'kv-raft' | 'etcd';

/** etcd's suggested maximum. 150,000 pods and their Events exceed the default of 2 GiB. */
const flags = [`--quota-backend-bytes=${8 * 2 ** 30}`];

/** Starts kv-raft as `naru up` runs it, or etcd, with the same flags: plain HTTP on loopback, one disk, fsync on. */
export async function startStoreCluster(store: StoreName, size = 3, commit?: string): Promise<StoreCluster> {
  const command =
    store === 'etcd' ? (['etcd', '--log-level=error'] as const) : await commandAtCommit(commit, 'kv-raft');
  return await StoreCluster.start({ size, command, flags, env: componentEnvironment(process.env) });
}

/** CPU seconds that all members have used so far. */
export async function membersCpuSeconds({ members }: StoreCluster): Promise<number> {
  const each = await Promise.all(members.map(async ({ child }) => await cpuSecondsOf(child?.pid)));
  return each.reduce((sum, seconds) => sum + seconds, 0);
}

/** Resident memory of each member in MiB. */
export async function membersResidentMiB({ members }: StoreCluster): Promise<readonly number[]> {
  return await Promise.all(members.map(async ({ child }) => await residentMiBOf(child?.pid)));
}
