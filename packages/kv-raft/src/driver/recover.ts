import type { Logger } from '@naru/component';
import type { StateMachine } from '../consensus.ts';
import { emptyConfState } from '../raft/conf-change.ts';
import type { SnapshotMetadata } from '../raft/message.ts';
import type { SnapshotStore } from '../snapshot/snapshot-store.ts';
import type { WalReplay } from '../wal/replay.ts';
import type { Membership } from './membership.ts';

interface RecoverOptions<R> {
  readonly snapshots: Pick<SnapshotStore, 'list' | 'restore'>;
  /** Replays the WAL from the snapshot at this index. */
  readonly replayAfter: (index: number) => Promise<WalReplay>;
  /** Both must be empty. */
  readonly stateMachine: StateMachine<R>;
  readonly membership: Membership;
  readonly logger: Logger;
}

interface Recovered {
  /** Its index is 0 if the log is complete. */
  readonly snapshot: SnapshotMetadata;
  readonly snapshotBytes: number;
  readonly replay: WalReplay;
}

/**
 * Restores the newest intact snapshot that the WAL records, and reads the entries after it.
 * @throws WalCorruptError, or Error if entries are missing
 */
export async function recover<R>(options: RecoverOptions<R>): Promise<Recovered> {
  const recovered = await restoreNewest(options);
  const { snapshot, replay } = recovered;
  const first = replay.entries[0];
  const last = replay.entries.at(-1)?.index ?? snapshot.index;
  if (first !== undefined && first.index !== snapshot.index + 1)
    throw new Error(
      `no usable snapshot: the log starts at index ${first.index}, but the newest readable snapshot is at index ${snapshot.index}: remove the member and add it again, or restore a backup`,
    );
  if (replay.hardState.commit > last)
    throw new Error(
      `entries are missing: the log ends at index ${last}, but the commit index is ${replay.hardState.commit}: remove the member and add it again, or restore a backup if it is the only member`,
    );
  return recovered;
}

/** Like `recover`, but the entries may not follow the snapshot. */
export async function restoreNewest<R>(options: RecoverOptions<R>): Promise<Recovered> {
  const { snapshots, replayAfter, stateMachine, membership, logger } = options;
  for (const mark of await snapshots.list()) {
    const replay = await replayAfter(mark.index);
    // A snapshot that was written just before a crash may not be recorded.
    if (!replay.marks.some(({ index, term }) => index === mark.index && term === mark.term)) continue;
    try {
      const { header, bytes } = await snapshots.restore(mark, stateMachine);
      membership.restore(header.context);
      const snapshot = { index: header.index, term: header.term, confState: header.confState };
      return { snapshot, snapshotBytes: bytes, replay };
    } catch (error) {
      logger.error({ err: error, index: mark.index, term: mark.term }, 'snapshot is damaged');
    }
  }
  return { snapshot: { index: 0, term: 0, confState: emptyConfState }, snapshotBytes: 0, replay: await replayAfter(0) };
}
