import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { StoreCluster, type StoreClusterOptions } from '@naru/testkit';
import { componentEnvironment } from '../../packages/naru/src/host/processes/component-command.ts';
import { ensureBenchEtcd } from '../../scripts/programs.ts';
import { commandAtCommit } from '../command-at-commit.ts';
import { cpuSecondsOf, residentMiBOf } from '../process-figures.ts';

export type StoreName = 'kv-raft' | 'etcd';

export const stores = { ours: 'kv-raft', theirs: 'etcd' } as const;

/** etcd's suggested maximum. 150,000 pods and their Events exceed the default of 2 GiB. */
const flags = [`--quota-backend-bytes=${8 * 2 ** 30}`];

/** kv-raft as `naru up` runs it, or etcd, with the same flags: plain HTTP on loopback, one disk, fsync on. */
async function optionsOf(store: StoreName, size: number, commit?: string): Promise<StoreClusterOptions> {
  const command =
    store === 'etcd'
      ? ([await ensureBenchEtcd(), '--log-level=error'] as const)
      : await commandAtCommit(commit, 'kv-raft');
  return { size, command, flags, env: componentEnvironment(process.env) };
}

export async function startStoreCluster(store: StoreName, size = 3, commit?: string): Promise<StoreCluster> {
  return await StoreCluster.start(await optionsOf(store, size, commit));
}

/** A cluster of one member, not yet started, that keeps its data below `directory`. */
export async function prepareMemberIn(directory: string, store: StoreName): Promise<StoreCluster> {
  const cluster = await StoreCluster.prepare(await optionsOf(store, 1));
  const dataDir = join(directory, store);
  await mkdir(dataDir, { mode: 0o700 });
  await symlink(dataDir, cluster.member('a').dataDir);
  return cluster;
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
