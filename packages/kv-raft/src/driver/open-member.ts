import { join } from 'node:path';
import type { Logger } from '@naru/component';
import type { StateMachine } from '../consensus.ts';
import type { Disk } from '../disk/disk.ts';
import { nodeDisk } from '../disk/node-disk.ts';
import type { Discovery } from '../peer/discovery.ts';
import type { Transport } from '../peer/transport.ts';
import { emptyConfState, encodeConfChange } from '../raft/conf-change.ts';
import type { Entry, HardState, SnapshotMetadata } from '../raft/message.ts';
import type { ArchivedEntry, EntryArchive } from '../raft/entry-archive.ts';
import { Raft } from '../raft/raft.ts';
import { SnapshotStore } from '../snapshot/snapshot-store.ts';
import type { SnapshotMark, WalMetadata } from '../wal/record.ts';
import { replayWal, type WalReplay } from '../wal/replay.ts';
import { Wal } from '../wal/wal.ts';
import { LostLogError, type Applicant } from './admission.ts';
import { awaitAdmission } from './await-admission.ts';
import { Member, type MemberPorts } from './member.ts';
import { encodeConfChangeContext, Membership, clusterIdOf, memberIdOf, type InitialMember } from './membership.ts';
import { BOOTSTRAP_TERM } from './peer-report.ts';

export interface OpenMemberOptions<R> {
  /** Upstream's `--name`. Must name an entry of `initialCluster`. */
  readonly name: string;
  readonly dataDir: string;
  /** The members of the cluster to bootstrap or join, including this one. Ignored when the data dir has a log. */
  readonly initialCluster: readonly InitialMember[];
  /** `existing`: the member never bootstraps, it only joins. Ignored when the data dir has a log. Default `new`. */
  readonly initialClusterState?: 'new' | 'existing';
  /** Needed when the data dir has no log and `initialCluster` has other members. */
  readonly discovery?: Discovery;
  /** Aborts the wait for peers when the data dir has no log. */
  readonly signal?: AbortSignal;
  /** Default `etcd-cluster`. */
  readonly initialClusterToken?: string;
  readonly advertiseClientUrls: readonly string[];
  /** Default 100. */
  readonly heartbeatIntervalMs?: number;
  /** Default 1000. Must be at least five heartbeat intervals; ten are recommended. */
  readonly electionTimeoutMs?: number;
  /** Number of applied entries that triggers a snapshot; default 100000. */
  readonly snapshotCount?: number;
  /** Number of entries before a snapshot to retain for slightly lagging followers; default 5000. */
  readonly snapshotCatchUpEntries?: number;
  /** Takes the data of applied entries. Default: it stays in memory. */
  readonly entryArchive?: EntryArchive;
  /** Upstream's `--strict-reconfig-check`; default true. */
  readonly strictReconfigCheck?: boolean;
  /** Default 64 MiB. */
  readonly walSegmentBytes?: number;
  /** Maximum bytes of entries per append message and per apply batch; default 1 MiB. */
  readonly batchBytesMax?: number;
  /** Must be empty; it is populated from the snapshot and the log. */
  readonly stateMachine: StateMachine<R>;
  /** Creates the peer transport once the member and cluster IDs are known. */
  readonly transport: (ids: WalMetadata) => Transport;
  readonly logger: Logger;
  /** Called with the duration of each WAL sync. */
  readonly onSync?: (ms: number) => void;
  /** Defaults to the real file system. */
  readonly disk?: Disk;
  readonly ports: Pick<MemberPorts, 'clock' | 'random'> & Partial<MemberPorts>;
}

const BATCH_BYTES_MAX_DEFAULT = 1 << 20;
/** While a follower catches up, it and the leader each hold several copies of the bytes in flight. */
const INFLIGHT = { messagesMax: 256, bytesMax: 4 << 20 };
const UNCOMMITTED_BYTES_MAX = 64 << 20;

/**
 * Opens and starts a member from its data dir. Without a log, it first waits until its peers admit it (`admission.ts`). The
 * returned member may not know a leader yet.
 * @throws WalCorruptError, LostLogError, or Error if the data dir is in use, belongs to another member, or has no usable snapshot
 */
export async function openMember<R>(options: OpenMemberOptions<R>): Promise<Member<R>> {
  const disk = options.disk ?? nodeDisk;
  await disk.makeDirectory(join(options.dataDir, 'member'));
  const lock = await disk.lock(join(options.dataDir, 'member'));
  if (lock.limitation !== undefined)
    options.logger.warn({ reason: lock.limitation }, 'data directory is not locked against other containers');
  try {
    const member = await openLocked(options, disk, lock);
    await member.start();
    return member;
  } catch (error) {
    await lock[Symbol.asyncDispose]();
    throw error;
  }
}

async function openLocked<R>(options: OpenMemberOptions<R>, disk: Disk, lock: AsyncDisposable): Promise<Member<R>> {
  const snapshots = new SnapshotStore({ disk, directory: join(options.dataDir, 'member', 'snap') });
  await snapshots.start();
  const newest = (await snapshots.list())[0]?.index ?? 0;
  const log = await openLog(options, disk, newest);
  const membership = new Membership();
  const snapshot = await restoreNewest(options, snapshots, log.replay, membership);
  // If the newest snapshot is unusable, replay the WAL again to recover the entries after the older snapshot.
  let { replay } = log;
  if (snapshot.index < newest) {
    for (const entry of replay.archived) options.entryArchive?.release(entry);
    replay = await replayWal(disk, walDirectory(options), snapshot.index, options.entryArchive);
  }
  const ports: MemberPorts = { defer: (fn) => void setImmediate(fn), ...options.ports };
  const tickMs = options.heartbeatIntervalMs ?? 100;
  const electionTicks = Math.max(2, Math.ceil((options.electionTimeoutMs ?? 1000) / tickMs));
  const { memberId, clusterId } = log.wal.metadata;
  const batchBytesMax = options.batchBytesMax ?? BATCH_BYTES_MAX_DEFAULT;
  const raft = new Raft(
    {
      id: memberId,
      electionTicks,
      heartbeatTicks: 1,
      messageBytesMax: batchBytesMax,
      inflight: INFLIGHT,
      uncommittedBytesMax: UNCOMMITTED_BYTES_MAX,
      applyBytesMax: batchBytesMax,
      random: ports.random,
    },
    { hardState: replay.hardState, snapshot, entries: entriesAfter(snapshot, replay), archive: options.entryArchive },
  );
  return new Member({
    clusterId,
    memberId,
    name: options.name,
    clientUrls: options.advertiseClientUrls,
    raft,
    wal: log.wal,
    snapshots,
    marks: replay.marks,
    membership,
    stateMachine: options.stateMachine,
    transport: options.transport({ memberId, clusterId }),
    ports,
    tickMs,
    electionTicks,
    snapshotCount: options.snapshotCount ?? 100_000,
    snapshotCatchUpEntries: options.snapshotCatchUpEntries ?? 5000,
    strictReconfigCheck: options.strictReconfigCheck ?? true,
    logger: options.logger,
    lock,
  });
}

interface OpenLog {
  readonly wal: Wal;
  readonly replay: Pick<WalReplay, 'hardState' | 'entries' | 'archived' | 'marks'>;
}

function walDirectory<R>(options: OpenMemberOptions<R>): string {
  return join(options.dataDir, 'member', 'wal');
}

/** Opens or creates the WAL. The replay omits entries up to index `after`. */
async function openLog<R>(options: OpenMemberOptions<R>, disk: Disk, after: number): Promise<OpenLog> {
  const { clock } = options.ports;
  const walOptions = {
    disk,
    directory: walDirectory(options),
    ...(options.walSegmentBytes === undefined ? {} : { segmentBytes: options.walSegmentBytes }),
    ...(options.onSync === undefined ? {} : { onSync: options.onSync }),
    monotonic: () => clock.monotonic(),
  };
  const found = await Wal.open(walOptions, after, options.entryArchive);
  if (found !== undefined) {
    const { wal, replay } = found;
    if (replay.tornBytes > 0)
      options.logger.warn({ bytes: replay.tornBytes }, 'truncated a torn write at the end of the log');
    // An empty WAL counts as no log: the member crashed before its first write, or the WAL was truncated.
    const isEmpty = replay.lastIndex === 0 && replay.marks.length === 0 && replay.hardState.term === 0;
    if (!isEmpty) return found;
    await wal.close();
  }
  if (after > 0)
    throw new LostLogError(
      `data directory ${options.dataDir} has snapshots but no log: move it aside, remove the member and add it again`,
    );
  const { type, ids } = await awaitAdmission({
    applicant: applicantOf(options),
    name: options.name,
    initialCluster: options.initialCluster,
    discovery: options.discovery,
    clock,
    logger: options.logger,
    signal: options.signal ?? new AbortController().signal,
  });
  const wal = await Wal.create(walOptions, ids);
  // A nonzero term marks the WAL as initialized, even for a joining member that has no entries yet.
  const entries = type === 'bootstrap' ? bootstrapEntries(options) : [];
  const hardState: HardState = { term: BOOTSTRAP_TERM, vote: 0n, commit: entries.length };
  await wal.append({ entries, hardState });
  return { wal, replay: { hardState, entries, archived: [], marks: [] } };
}

function applicantOf<R>(options: OpenMemberOptions<R>): Applicant {
  const { initialClusterState, name, initialCluster } = options;
  if (initialClusterState === 'existing') return { state: 'existing', name, initialCluster };
  const { metadata, members } = newCluster(options);
  return { state: 'new', ids: metadata, founderIds: members.map(({ id }) => id) };
}

function newCluster<R>(options: OpenMemberOptions<R>): {
  readonly metadata: WalMetadata;
  readonly members: readonly (InitialMember & { readonly id: bigint })[];
} {
  const token = options.initialClusterToken ?? 'etcd-cluster';
  const members = options.initialCluster.map((member) => ({ ...member, id: memberIdOf(member.peerUrls, token) }));
  const self = members.find(({ name }) => name === options.name);
  if (self === undefined)
    throw new Error(`couldn't find local name "${options.name}" in the initial cluster configuration`);
  members.sort((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0));
  return { metadata: { memberId: self.id, clusterId: clusterIdOf(members.map(({ id }) => id)) }, members };
}

/**
 * Returns the committed ConfChange entries that add the initial members. They start the log identically on each initial member,
 * so members that join later learn the initial membership through normal replication.
 */
function bootstrapEntries<R>(options: OpenMemberOptions<R>): Entry[] {
  return newCluster(options).members.map(({ id, peerUrls }, i): Entry => {
    const member = { id, name: '', peerUrls, clientUrls: [], isLearner: false };
    const context = encodeConfChangeContext({ id: { instance: 0n, request: 0 }, member });
    const data = encodeConfChange({ transition: 'auto', changes: [{ type: 'add-voter', id }], context });
    return { index: i + 1, term: BOOTSTRAP_TERM, type: 'conf-change', data };
  });
}

/** Restores the state machine and membership from the newest intact snapshot that the WAL references. */
async function restoreNewest<R>(
  options: OpenMemberOptions<R>,
  snapshots: SnapshotStore,
  replay: OpenLog['replay'],
  membership: Membership,
): Promise<SnapshotMetadata> {
  const isInLog = (mark: SnapshotMark): boolean =>
    replay.marks.some(({ index, term }) => index === mark.index && term === mark.term);
  for (const mark of await snapshots.list()) {
    if (!isInLog(mark)) continue;
    try {
      const { header, chunks } = await snapshots.open(mark);
      await options.stateMachine.restore(chunks);
      membership.restore(header.context);
      return { index: header.index, term: header.term, confState: header.confState };
    } catch (error) {
      options.logger.error({ err: error, index: mark.index, term: mark.term }, 'snapshot is damaged');
    }
  }
  return { index: 0, term: 0, confState: emptyConfState };
}

/** @throws Error if there is a gap after the snapshot, or the log ends before the commit index */
function entriesAfter(snapshot: SnapshotMetadata, replay: OpenLog['replay']): readonly (Entry | ArchivedEntry)[] {
  const entries = [...replay.entries, ...replay.archived];
  const first = entries[0];
  const last = entries.at(-1)?.index ?? snapshot.index;
  if (first !== undefined && first.index !== snapshot.index + 1)
    throw new Error(
      `no usable snapshot: the log starts at index ${first.index}, but the newest readable snapshot is at index ${snapshot.index}: remove the member and add it again, or restore a backup`,
    );
  if (replay.hardState.commit > last)
    throw new Error(
      `entries are missing: the log ends at index ${last}, but the commit index is ${replay.hardState.commit}: remove the member and add it again, or restore a backup if it is the only member`,
    );
  return entries;
}
