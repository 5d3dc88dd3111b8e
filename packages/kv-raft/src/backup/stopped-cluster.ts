import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '@naru/component';
import { nodeDisk } from '../disk/node-disk.ts';
import { byRecency, inspectLog, loadMember, type MemberLog } from './stopped-member.ts';
import type { StoreState } from './store-state.ts';

interface StoppedCluster {
  readonly state: StoreState;
  /** The data directory that the state was read from. */
  readonly source: string;
  readonly warnings: readonly string[];
}

/**
 * Loads the state of the member with the most up-to-date log. If a majority is readable, that log has every acknowledged write.
 * Missing and corrupt members are skipped with a warning.
 * @throws Error if a member is running, none is readable, or they belong to different clusters
 */
export async function readStoppedCluster(dataDirs: readonly string[]): Promise<StoppedCluster> {
  const locks: AsyncDisposable[] = [];
  const warnings: string[] = [];
  const logs: MemberLog[] = [];
  try {
    for (const dataDir of new Set(dataDirs)) {
      if (!existsSync(join(dataDir, 'member', 'wal'))) {
        warnings.push(`skipped ${dataDir}: it has no log`);
        continue;
      }
      // An error with a system code means that the directory is unreadable. Any other error means that its member is running.
      const lock = await nodeDisk.lock(join(dataDir, 'member')).catch((error: NodeJS.ErrnoException) => {
        if (error.code === undefined) throw error;
        warnings.push(`skipped ${dataDir}: ${error.message}`);
      });
      if (lock === undefined) continue;
      locks.push(lock);
      if (lock.limitation !== undefined)
        warnings.push(`cannot tell whether another container uses ${dataDir}: ${lock.limitation}`);
      try {
        logs.push(await inspectLog(dataDir));
      } catch (error) {
        warnings.push(`skipped ${dataDir}: ${messageOf(error)}`);
      }
    }
    if (new Set(logs.map(({ clusterId }) => clusterId)).size > 1) {
      const ids = logs.map(({ dataDir, clusterId }) => `${dataDir}: ${clusterId.toString(16)}`);
      throw new Error(
        `the members belong to different clusters (${ids.join(', ')}); move the other cluster's data directories away`,
      );
    }
    return await loadBest(
      logs.toSorted((a, b) => byRecency(a.last, b.last)),
      warnings,
    );
  } finally {
    for (const lock of locks) await lock[Symbol.asyncDispose]();
  }
}

async function loadBest(logs: readonly MemberLog[], warnings: string[]): Promise<StoppedCluster> {
  for (const [i, log] of logs.entries()) {
    const { dataDir } = log;
    const loaded = await loadMember(log).catch((error: unknown) => {
      warnings.push(`skipped ${dataDir}: ${messageOf(error)}`);
    });
    if (loaded === undefined) continue;
    const { machine, membership, lacks } = loaded;
    const usable = logs.slice(i).map(({ memberId }) => memberId);
    const corrupt = machine.alarms.filter(({ alarm }) => alarm === 'CORRUPT').map(({ memberId }) => memberId);
    if (corrupt.includes(log.memberId) && usable.some((id) => !corrupt.includes(id))) {
      warnings.push(`skipped ${dataDir}: it has a CORRUPT alarm`);
      machine.store[Symbol.dispose]();
      continue;
    }
    if (corrupt.includes(log.memberId) || corrupt.includes(0n))
      warnings.push(`${dataDir} has a CORRUPT alarm: its keys may be wrong`);
    for (const other of logs.slice(i + 1))
      if (other.committed !== undefined && lacks(other.committed))
        warnings.push(
          `the store has split: ${other.dataDir} has committed entry ${other.committed.index}, which is not in this backup of ${dataDir}`,
        );
    const voters = membership.members.filter(({ isLearner }) => !isLearner);
    const count = voters.filter(({ id }) => usable.includes(id)).length;
    if (count <= voters.length / 2)
      warnings.push(
        `only ${count} of ${voters.length} members could be read: the backup lacks any writes that reached only the other members`,
      );
    return { state: { store: machine.store, auth: machine.auth }, source: dataDir, warnings };
  }
  throw new Error(['no member has readable data', ...warnings].join('\n'));
}
