import { join } from 'node:path';
import type { Logger } from '@naru/component';
import { ascending } from '@naru/component/order';
import type { StateMachine } from '../consensus.ts';
import type { Disk } from '../disk/disk.ts';
import { FileSources } from '../disk/file-sources.ts';
import { nodeDisk } from '../disk/node-disk.ts';
import type { Discovery } from '../peer/discovery.ts';
import type { Transport } from '../peer/transport.ts';
import { encodeConfChange } from '../raft/conf-change.ts';
import type { Entry, HardState } from '../raft/message.ts';
import { Raft } from '../raft/raft.ts';
import { SnapshotStore } from '../snapshot/snapshot-store.ts';
import type { WalMetadata } from '../wal/record.ts';
import { replayWal, type WalReplay } from '../wal/replay.ts';
import { Wal, type WalOptions } from '../wal/wal.ts';
import { LostLogError, type Applicant } from './admission.ts';
import { awaitAdmission } from './await-admission.ts';
import { Member, type MemberPorts } from './member.ts';
import { encodeConfChangeContext, Membership, clusterIdOf, memberIdOf, type InitialMember } from './membership.ts';
import { BOOTSTRAP_TERM } from './peer-report.ts';
import { recover } from './recover.ts';

export interface OpenMemberOptions<R> {
  /** Upstream's `--name`. Must name an entry of `initialCluster`. */
  readonly name: string;
  readonly dataDir: string;
  /** The members of the cluster to bootstrap or join, including this one. Ignored when the data dir has a log. */
  readonly initialCluster: readonly InitialMember[];
  /** `existing`: the member never bootstraps, it only joins. Ignored when the data dir has a log. Default `new`. */
  readonly initialClusterState?: 'new' | 'existing';
  /** Needed unless this is the only member. */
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
  /** Number of entries before a snapshot to retain for slightly lagging followers, if the WAL has them; default 5000. */
  readonly snapshotCatchUpEntries?: number;
  /** Size of the latest applied entries that stay in memory. Default: all do. */
  readonly logCacheBytes?: number;
  /** Upstream's `--strict-reconfig-check`; default true. */
  readonly strictReconfigCheck?: boolean;
  /** Default 4 MiB. */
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
/** A data directory may have these files, which nothing reads. */
const OBSOLETE_FILES = ['scratch', 'log-scratch'];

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
  const { stateMachine, logger, logCacheBytes: keptBytesMax = Infinity } = options;
  const directory = join(options.dataDir, 'member');
  for (const name of await disk.list(directory))
    if (OBSOLETE_FILES.includes(name)) await disk.remove(join(directory, name));
  const sources = new FileSources(disk);
  const snapshots = new SnapshotStore({ disk, sources, directory: join(directory, 'snap') });
  await snapshots.start();
  const walOptions = {
    disk,
    sources,
    directory: join(directory, 'wal'),
    ...(options.walSegmentBytes === undefined ? {} : { segmentBytes: options.walSegmentBytes }),
    ...(options.onSync === undefined ? {} : { onSync: options.onSync }),
    monotonic: () => options.ports.clock.monotonic(),
  };
  await disk.makeDirectory(walOptions.directory);
  const replayAfter = async (after: number): Promise<WalReplay> => {
    const replay = await replayWal(disk, walOptions.directory, { after, keptBytesMax, sources });
    if (replay.tornBytes > 0) logger.warn({ bytes: replay.tornBytes }, 'truncated a torn write at the end of the log');
    return replay;
  };
  const membership = new Membership();
  const { snapshot, snapshotBytes, replay } = await recover({
    snapshots,
    replayAfter,
    stateMachine,
    membership,
    logger,
  });
  if (replay.skipped !== undefined)
    logger.warn(
      { path: replay.skipped.path, offset: replay.skipped.offset },
      'skipped a damaged log record that the snapshot covers: check the disk',
    );
  const marks = await snapshots.list();
  // An empty WAL counts as no log: the member crashed before its first write, or the WAL was truncated.
  const hasLog = replay.lastIndex > 0 || replay.marks.length > 0 || replay.hardState.term > 0;
  if (!hasLog && marks.length > 0)
    throw new LostLogError(
      `data directory ${options.dataDir} has snapshots but no log: move it aside, remove the member and add it again`,
    );
  // These are damaged, or were never recorded.
  await snapshots.remove(({ index }) => index > snapshot.index);
  const { wal, hardState, entries } = hasLog
    ? { wal: await Wal.open(walOptions, replay), hardState: replay.hardState, entries: replay.entries }
    : await createLog(options, walOptions);
  const ports: MemberPorts = { defer: (fn) => void setImmediate(fn), ...options.ports };
  const tickMs = options.heartbeatIntervalMs ?? 100;
  const electionTicks = Math.max(2, Math.ceil((options.electionTimeoutMs ?? 1000) / tickMs));
  const { memberId, clusterId } = wal.metadata;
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
    { hardState, snapshot, entries, archive: { keptBytesMax, placeOf: wal.placeOf.bind(wal) } },
  );
  return new Member({
    clusterId,
    memberId,
    name: options.name,
    clientUrls: options.advertiseClientUrls,
    raft,
    wal,
    snapshots,
    snapshotBytes,
    fallback: marks.find(({ index }) => index < snapshot.index) ?? { index: 0, term: 0 },
    sources,
    space: () => disk.space?.(directory),
    discovery: options.discovery,
    membership,
    stateMachine,
    transport: options.transport({ memberId, clusterId }),
    ports,
    tickMs,
    electionTicks,
    snapshotCount: options.snapshotCount ?? 100_000,
    snapshotCatchUpEntries: options.snapshotCatchUpEntries ?? 5000,
    strictReconfigCheck: options.strictReconfigCheck ?? true,
    logger,
    lock,
  });
}

/** Waits until the peers admit this member, and creates its WAL. */
async function createLog<R>(
  options: OpenMemberOptions<R>,
  walOptions: WalOptions,
): Promise<{ readonly wal: Wal; readonly hardState: HardState; readonly entries: readonly Entry[] }> {
  const { clock } = options.ports;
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
  return { wal, hardState, entries };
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
  members.sort((a, b) => ascending(a.id, b.id));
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
