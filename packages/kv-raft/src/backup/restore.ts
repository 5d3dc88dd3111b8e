import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { removeTree } from '@naru/node';
import { nodeDisk as disk } from '../disk/node-disk.ts';
import { clusterIdOf, memberIdOf, Membership, type InitialMember } from '../driver/membership.ts';
import { emptyConfState } from '../raft/conf-change.ts';
import { SnapshotStore } from '../snapshot/snapshot-store.ts';
import { Wal } from '../wal/wal.ts';
import { checkPasswords } from './password-check.ts';
import { readSnapshotFile } from './snapshot-files.ts';
import { bumpedRevision, scratchArchive, snapshotOf, type RevisionBump } from './store-state.ts';

interface RestoreOptions extends RevisionBump {
  readonly file: string;
  /** Must not exist, or be empty. */
  readonly dataDir: string;
  /** One of `initialCluster`. */
  readonly name: string;
  /** The members of the new cluster: all of them restore the same file. */
  readonly initialCluster: readonly InitialMember[];
  /** With the peer URLs it makes the ids: another token than the old cluster's keeps its members apart. */
  readonly initialClusterToken: string;
  /** Everything before the new revision counts as compacted: watches that go on from before are told so. */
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

/** The term of the log that a restored cluster begins with. */
const FIRST_TERM = 1;
/** The member's directory has this name until it is complete. */
const UNFINISHED = 'member.restoring';

/**
 * Makes the data dir of one member of a new cluster out of a snapshot of kv-raft or etcd: same keys, leases, users; other members.
 * @throws Error when the backup is damaged, or the data dir is in use
 */
export async function restoreBackup(options: RestoreOptions): Promise<Restored> {
  const { file, dataDir, name, initialCluster, initialClusterToken, markCompacted, skipHashCheck, disableAuth } =
    options;
  const members = initialCluster
    .map((member) => ({ ...member, id: memberIdOf(member.peerUrls, initialClusterToken) }))
    .toSorted((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0));
  const self = members.find((member) => member.name === name);
  if (self === undefined) throw new Error(`couldn't find local name "${name}" in the initial cluster configuration`);
  if (!(await isEmpty(dataDir))) throw new Error(`data-dir ${JSON.stringify(dataDir)} not empty or could not be read`);
  const unfinished = join(dataDir, UNFINISHED);
  await removeTree(unfinished);
  using archive = scratchArchive();
  const state = await readSnapshotFile(file, { skipHashCheck, keepHistory: !markCompacted, archive });
  const warnings = checkPasswords(state.auth, { target: 'kv-raft', disableAuth });

  const revision = bumpedRevision(state.store.revision, options);
  const compactRevision = markCompacted ? revision : state.store.compactRevision;
  // As if the log of the new cluster had begun with one entry for each member, and the state had been there all along.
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

async function isEmpty(folder: string): Promise<boolean> {
  try {
    return (await readdir(folder)).every((name) => name === UNFINISHED);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT';
  }
}
