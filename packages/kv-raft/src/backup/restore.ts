import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ascending } from '@naru/component/order';
import { removeTree } from '@naru/node';
import { nodeDisk as disk } from '../disk/node-disk.ts';
import { clusterIdOf, memberIdOf, Membership, type InitialMember } from '../driver/membership.ts';
import { VersionArchive } from '../mvcc/version-archive.ts';
import { emptyConfState } from '../raft/conf-change.ts';
import { SnapshotStore } from '../snapshot/snapshot-store.ts';
import { Wal } from '../wal/wal.ts';
import { checkPasswords } from './password-check.ts';
import { readSnapshotFile } from './snapshot-files.ts';
import { bumpedRevision, snapshotOf, type RevisionBump } from './store-state.ts';

interface RestoreOptions extends RevisionBump {
  readonly file: string;
  /** Must not exist, or be empty. */
  readonly dataDir: string;
  /** This member's name, which must be in `initialCluster`. */
  readonly name: string;
  /** The members of the new cluster. Each must restore the same file. */
  readonly initialCluster: readonly InitialMember[];
  /** Hashed with the peer URLs to derive the IDs. A token that differs from the old cluster's keeps the old members out. */
  readonly initialClusterToken: string;
  /** Compacts the store at the new revision, so that watches resuming from an earlier one get a compaction error. */
  readonly markCompacted: boolean;
  readonly skipHashCheck: boolean;
  readonly disableAuth: boolean;
}

interface Restored {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly revision: number;
  readonly warnings: readonly string[];
}

/** The initial Raft term of a restored cluster. */
const FIRST_TERM = 1;
/** The temporary name of the `member` directory until the restore is complete. */
const UNFINISHED = 'member.restoring';

/**
 * Creates the data dir of one member of a new cluster from a kv-raft or etcd snapshot. Keys, leases and users are preserved; the
 * membership is replaced.
 * @throws Error if the backup is corrupt or the data dir is not empty
 */
export async function restoreBackup(options: RestoreOptions): Promise<Restored> {
  const { file, dataDir, name, initialCluster, initialClusterToken, markCompacted, skipHashCheck, disableAuth } =
    options;
  const members = initialCluster
    .map((member) => ({ ...member, id: memberIdOf(member.peerUrls, initialClusterToken) }))
    .toSorted((a, b) => ascending(a.id, b.id));
  const self = members.find((member) => member.name === name);
  if (self === undefined) throw new Error(`couldn't find local name "${name}" in the initial cluster configuration`);
  if (!(await isEmpty(dataDir))) throw new Error(`data-dir ${JSON.stringify(dataDir)} not empty or could not be read`);
  const unfinished = join(dataDir, UNFINISHED);
  await removeTree(unfinished);
  using archive = new VersionArchive();
  const state = await readSnapshotFile(file, { skipHashCheck, keepHistory: !markCompacted, archive });
  const warnings = checkPasswords(state.auth, { target: 'kv-raft', disableAuth });

  const revision = bumpedRevision(state.store.revision, options);
  const compactRevision = markCompacted ? revision : state.store.compactRevision;
  // Position the snapshot as if it covered one bootstrap entry per member.
  const mark = { index: members.length, term: FIRST_TERM };
  const membership = new Membership();
  for (const { id, peerUrls } of members)
    membership.applyConfChange(
      { transition: 'auto', changes: [{ type: 'add-voter', id }], context: new Uint8Array(0) },
      { id: { instance: 0n, request: 0 }, member: { id, name: '', peerUrls, clientUrls: [], isLearner: false } },
    );
  const confState = { ...emptyConfState, voters: members.map(({ id }) => id) };
  const snapshots = new SnapshotStore({ disk, directory: join(unfinished, 'snap') });
  await snapshots.start();
  await snapshots.save(
    { ...mark, confState, context: membership.encode() },
    snapshotOf(state, { appliedIndex: mark.index, revision, compactRevision }),
  );
  const ids = { memberId: self.id, clusterId: clusterIdOf(members.map(({ id }) => id)) };
  const wal = await Wal.create({ disk, directory: join(unfinished, 'wal') }, ids);
  await wal.append({ reset: mark, hardState: { term: FIRST_TERM, vote: 0n, commit: mark.index } });
  await wal.close();
  await disk.rename(unfinished, join(dataDir, 'member'));
  await disk.syncDirectory(dataDir);
  return { ...ids, revision, warnings };
}

async function isEmpty(dir: string): Promise<boolean> {
  try {
    return (await readdir(dir)).every((name) => name === UNFINISHED);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT';
  }
}
