/** Reads a stopped member's data directory without modifying it. */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@naru/component';
import type { Place } from '../codec/extent.ts';
import type { Disk } from '../disk/disk.ts';
import { nodeDisk } from '../disk/node-disk.ts';
import { decodeEnvelope } from '../driver/envelope.ts';
import { decodeConfChangeContext, Membership } from '../driver/membership.ts';
import { restoreNewest } from '../driver/recover.ts';
import { VersionArchive } from '../mvcc/version-archive.ts';
import { decodeConfChange } from '../raft/conf-change.ts';
import { readEntry } from '../raft/entry-archive.ts';
import type { Entry } from '../raft/message.ts';
import { SnapshotStore } from '../snapshot/snapshot-store.ts';
import { KvStateMachine } from '../state-machine/state-machine.ts';
import type { SnapshotMark, WalMetadata } from '../wal/record.ts';
import { replayWal, type WalReplay } from '../wal/replay.ts';

const discard = (): Promise<void> => Promise.resolve();
const refuse = (): Promise<never> => Promise.reject(new Error('the data directory is opened read-only'));

/** A read-only view of the real file system. It silently discards the writes with which WAL replay repairs the log's tail. */
const disk: Disk = {
  ...nodeDisk,
  async open(path) {
    const file = await open(path, 'r');
    return {
      size: async () => (await file.stat()).size,
      async read(target, position) {
        let total = 0;
        while (total < target.length) {
          const { bytesRead } = await file.read(target, total, target.length - total, position + total);
          if (bytesRead === 0) break;
          total += bytesRead;
        }
        return total;
      },
      write: discard,
      truncate: discard,
      datasync: discard,
      close: () => file.close(),
    };
  },
  syncDirectory: discard,
  makeDirectory: refuse,
  create: refuse,
  rename: refuse,
  remove: refuse,
};

export interface MemberLog extends WalMetadata {
  readonly dataDir: string;
  /** The last entry, committed or not. */
  readonly last: SnapshotMark;
  /** The entry at the commit index, unless a snapshot has replaced it. */
  readonly committed: SnapshotMark | undefined;
}

/** Comparator that sorts the most up-to-date log first (Raft thesis, 3.6.1). */
export const byRecency = (a: SnapshotMark, b: SnapshotMark): number => b.term - a.term || b.index - a.index;

const markOf = ({ index, term }: SnapshotMark): SnapshotMark => ({ index, term });

const snapshotStore = (dataDir: string): SnapshotStore =>
  new SnapshotStore({ disk, directory: join(dataDir, 'member', 'snap') });

const replayAfter = async (dataDir: string, index: number): Promise<WalReplay> =>
  await replayWal(disk, join(dataDir, 'member', 'wal'), { after: index, keptBytesMax: 0 });

async function listSnapshots(dataDir: string): Promise<SnapshotMark[]> {
  try {
    return await snapshotStore(dataDir).list();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}

/** The newest snapshot may have been written just before a crash, and not be recorded in the WAL. */
async function replayAfterNewest(dataDir: string, files: readonly SnapshotMark[]): Promise<WalReplay> {
  for (const file of files) {
    const replay = await replayAfter(dataDir, file.index);
    if (replay.marks.some((mark) => byRecency(mark, file) === 0)) return replay;
  }
  return await replayAfter(dataDir, 0);
}

/** Validates a member's WAL and finds its last entry. @throws Error if the WAL is missing or corrupt */
export async function inspectLog(dataDir: string): Promise<MemberLog> {
  const files = await listSnapshots(dataDir);
  const replay = await replayAfterNewest(dataDir, files);
  const { metadata, marks, entries, hardState } = replay;
  const [last] = [...marks, ...entries.slice(-1)].toSorted(byRecency);
  if (metadata === undefined || last === undefined) throw new Error('its log is empty');
  if (hardState.commit > last.index)
    throw new Error(`its log ends at entry ${last.index}, but entry ${hardState.commit} was committed`);
  const committed = [...marks, ...entries].find(({ index }) => index === hardState.commit);
  return { ...metadata, dataDir, last: markOf(last), committed: committed && markOf(committed) };
}

interface LoadedMember {
  readonly machine: KvStateMachine;
  readonly membership: Membership;
  /** Whether the log ends before `entry` or has a different term at its index. False for indexes covered by the snapshot. */
  readonly lacks: (entry: SnapshotMark) => boolean;
}

/**
 * Applies the whole log, as the member would if it were elected. That includes entries beyond the persisted commit index, which
 * is written lazily and reaches followers only after a write is acknowledged.
 * @throws Error if no intact snapshot is contiguous with the log
 */
export async function loadMember(log: MemberLog): Promise<LoadedMember> {
  const ignore = (): void => {};
  const events = { changed: ignore, compacted: ignore, restored: ignore, leadershipChanged: ignore };
  const machine = new KvStateMachine({ now: () => 0, events, newArchive: () => new VersionArchive() });
  const membership = new Membership();
  try {
    const store = snapshotStore(log.dataDir);
    const { snapshot, replay } = await restoreNewest({
      snapshots: { list: async () => await listSnapshots(log.dataDir), restore: store.restore.bind(store) },
      replayAfter: async (after) => await replayAfter(log.dataDir, after),
      stateMachine: machine,
      membership,
      logger: silentLogger(),
    });
    const [{ index }, { entries }] = [snapshot, replay];
    if (index < log.last.index && entries[0]?.index !== index + 1)
      throw new Error('its snapshot is damaged or missing, and its log does not reach back far enough');
    using segments = new DisposableStack();
    for (const { source } of replay.segments) {
      source.retain();
      segments.defer(() => source.release());
    }
    for (const entry of entries) apply(readEntry(entry), replay.places.of(entry), machine, membership);
    const terms = entries.map(({ term }) => term);
    const lacks = (entry: SnapshotMark): boolean =>
      entry.index > index && terms[entry.index - index - 1] !== entry.term;
    return { machine, membership, lacks };
  } catch (error) {
    machine.store[Symbol.dispose]();
    throw error;
  }
}

function apply(
  { type, index, term, data }: Entry,
  place: Place,
  machine: KvStateMachine,
  membership: Membership,
): void {
  if (type === 'conf-change') {
    const change = decodeConfChange(data);
    const context = decodeConfChangeContext(change.context);
    if (membership.refusal(change, context) === undefined) membership.applyConfChange(change, context);
  } else if (data.length > 0) {
    const envelope = decodeEnvelope(data);
    if (envelope.type === 'command')
      machine.apply([{ index, term, data: envelope.command, stored: { ...place, data } }]);
  }
}
