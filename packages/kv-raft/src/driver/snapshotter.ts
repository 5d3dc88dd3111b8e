import type { Clock, Logger } from '@naru/component';
import { DecodeError } from '../codec/bytes.ts';
import type { StateMachine } from '../consensus.ts';
import { entryBytes } from '../raft/log.ts';
import type { Entry, SnapshotMetadata } from '../raft/message.ts';
import type { Raft } from '../raft/raft.ts';
import { fitsSnapshot, isSnapshotDue, keepsFallback, marginBytes } from '../snapshot/disk-budget.ts';
import { pacedChunks } from '../snapshot/paced-chunks.ts';
import { decodeSnapshot, encodeSnapshot } from '../snapshot/snapshot-file.ts';
import type { SnapshotStore } from '../snapshot/snapshot-store.ts';
import type { SnapshotMark } from '../wal/record.ts';
import type { Wal } from '../wal/wal.ts';
import type { DiskMonitor } from './disk-monitor.ts';
import type { Membership } from './membership.ts';

/** A snapshot goes on at full speed once this much has been written since it began. */
const PACED_LOG_BYTES_MAX = 16 << 20;
/** The disk is measured again after this much log. */
const MEASURE_MIB = 0.125;
/** The wait after a failure doubles up to the limit. It is randomized, so that members that share a disk take turns. */
const RETRY_MS = { first: 1000, max: 60_000 };

/** What a member found on its disk at startup. */
export interface StoredSnapshots {
  /** The size of the snapshot that it restored. */
  readonly snapshotBytes: number;
  /** The snapshot before that one. Index 0 stands for the start of the log. */
  readonly fallback: SnapshotMark;
}

interface SnapshotterOptions<R> extends StoredSnapshots {
  readonly raft: Raft;
  readonly wal: Wal;
  readonly snapshots: SnapshotStore;
  readonly membership: Membership;
  readonly stateMachine: StateMachine<R>;
  readonly monitor: DiskMonitor;
  readonly snapshotCount: number;
  readonly snapshotCatchUpEntries: number;
  readonly clock: Clock;
  readonly random: () => number;
  /** Aborts when the member stops. */
  readonly signal: AbortSignal;
  readonly logger: Logger;
  readonly membershipChanged: () => void;
  readonly wake: () => void;
  readonly fail: (error: unknown) => void;
}

/** Creates, receives and restores snapshots. It deletes each file that `#isNeeded` does not claim, and the log before them. */
export class Snapshotter<R> {
  readonly #options: SnapshotterOptions<R>;
  /** The latest snapshot that the WAL records. */
  #latest: SnapshotMark;
  #isLatestDamaged = false;
  /** The snapshot before it, and the size of that and of the log between the two. */
  #fallback: { readonly mark: SnapshotMark; readonly bytes: number } | undefined;
  /** The transfer in progress. Its `index` is that of its file, until the Raft core has accepted or refused it. */
  #incoming: { readonly index?: number } | undefined;
  #snapshotBytes: number;
  /** The size of the entries applied since the latest snapshot. */
  #logBytes = 0;
  #unmeasuredBytes = 0;
  #applied: SnapshotMark;
  #retry: { readonly delayMs: number; readonly atMs: number } | undefined;
  /** Serializes saves, restores and deletions. */
  #tasks: Promise<void> = Promise.resolve();
  #taskCount = 0;

  constructor(options: SnapshotterOptions<R>) {
    this.#options = options;
    this.#latest = options.raft.snapshot;
    this.#applied = this.#latest;
    this.#snapshotBytes = options.snapshotBytes;
    // The usual size of a generation.
    this.#fallback = { mark: options.fallback, bytes: 2 * options.snapshotBytes };
  }

  /** Frees what it can before the member's first write, which may need the space. */
  async start(): Promise<void> {
    await this.#prune();
  }

  /** Resolves when no snapshot is being saved or restored. */
  async idle(): Promise<void> {
    await this.#tasks;
  }

  get isReceiving(): boolean {
    return this.#incoming !== undefined;
  }

  applied(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    this.#applied = { index: last.index, term: last.term };
    let bytes = 0;
    for (const entry of entries) bytes += entryBytes(entry);
    this.#logBytes += bytes;
    this.#unmeasuredBytes += bytes;
    const isStale = this.#unmeasuredBytes >= marginBytes(this.#options.monitor.usage, MEASURE_MIB);
    if (isStale || (this.#taskCount === 0 && this.#isDue)) this.reclaim();
  }

  /** Measures the disk, and starts a snapshot or deletes files if that is due. @returns whether space is about to be freed */
  reclaim(): boolean {
    const { monitor, raft, clock, signal, fail } = this.#options;
    const usage = monitor.measure();
    this.#unmeasuredBytes = 0;
    if (signal.aborted) return false;
    // Once the core has accepted the leader's snapshot, its configuration no longer matches the applied state.
    if (this.#taskCount > 0 || raft.snapshot.index > this.#latest.index) return true;
    if (this.#mustDropFallback) this.#run(() => this.#prune(), fail);
    else if (!this.#isDue || !fitsSnapshot(usage, usage.storeBytes)) return false;
    else if (clock.monotonic() >= (this.#retry?.atMs ?? 0))
      this.#run(
        () => this.#save(),
        (error) => this.#saveFailed(error),
      );
    return true;
  }

  get #isDue(): boolean {
    const { monitor, snapshotCount } = this.#options;
    const entries = this.#applied.index - this.#latest.index;
    const generation = { snapshotBytes: this.#snapshotBytes, logBytes: this.#logBytes, entries };
    return this.#isLatestDamaged || (entries > 0 && isSnapshotDue(monitor.usage, generation, snapshotCount));
  }

  get #mustDropFallback(): boolean {
    return this.#fallback !== undefined && !keepsFallback(this.#options.monitor.usage, this.#fallback.bytes);
  }

  /** Queues `task` behind earlier ones. If there are none, it starts synchronously. */
  #run(task: () => Promise<void>, failed: (error: unknown) => void): void {
    const started = this.#taskCount++ === 0 ? task() : this.#tasks.then(task);
    this.#tasks = started.catch(failed).finally(() => {
      this.#taskCount--;
      this.#options.wake();
    });
  }

  /** Pins the current state synchronously, then writes it while later entries are applied. */
  async #save(): Promise<void> {
    const { raft, wal, snapshotCatchUpEntries, monitor, logger } = this.#options;
    const { index, term } = this.#applied;
    const metadata = { index, term, confState: raft.status.confState };
    const [logBytes, { storeBytes }] = [this.#logBytes, monitor.usage];
    const bytes = await this.#write(metadata);
    await wal.append({ snapshot: metadata });
    raft.snapshotSaved(metadata);
    raft.compact(Math.max(0, index - snapshotCatchUpEntries));
    logger.info({ index, bytes }, 'snapshot saved');
    if (!this.#isLatestDamaged) this.#fallback = { mark: this.#latest, bytes: this.#snapshotBytes + logBytes };
    this.#latest = metadata;
    this.#isLatestDamaged = false;
    // What the store's size leaves out, such as leases, is no garbage.
    this.#snapshotBytes = Math.min(bytes, storeBytes);
    this.#logBytes -= logBytes;
    this.#retry = undefined;
    await this.#prune();
  }

  /** @returns the size of the file */
  async #write(metadata: SnapshotMetadata): Promise<number> {
    const { snapshots, membership, stateMachine, monitor, clock, signal } = this.#options;
    const [logBytes, { storeBytes }] = [this.#logBytes, monitor.usage];
    // A snapshot holds up compaction, a restore and the shutdown, and on a full disk the writes.
    const isUrgent = (): boolean =>
      this.#logBytes - logBytes >= PACED_LOG_BYTES_MAX ||
      monitor.roomBytes < PACED_LOG_BYTES_MAX ||
      this.#taskCount > 1 ||
      signal.aborted;
    const { chunks, onSaved } = stateMachine.snapshot({ reusesBuffers: true });
    try {
      return await snapshots.save({ ...metadata, context: membership.encode() }, pacedChunks(chunks, clock, isUrgent), {
        beforeWrite: async (writtenBytes, bytes) => {
          monitor.unfinishedBytes = writtenBytes;
          monitor.measure();
          if (this.#mustDropFallback) await this.#prune();
          this.#checkFits(Math.max(storeBytes, writtenBytes + bytes));
        },
        onSaved,
      });
    } finally {
      monitor.unfinishedBytes = 0;
    }
  }

  /** A snapshot gives up before the disk is full, because the log's next write would end the member. */
  #checkFits(bytes: number): void {
    if (!fitsSnapshot(this.#options.monitor.usage, bytes)) throw new Error('the disk has no room for the snapshot');
  }

  /** Not fatal: the WAL still has every entry. A broken disk fails the next WAL write. */
  #saveFailed(error: unknown): void {
    const { clock, random, logger } = this.#options;
    logger.error({ err: error }, 'failed to save snapshot');
    const delayMs = this.#retry === undefined ? RETRY_MS.first : Math.min(RETRY_MS.max, 2 * this.#retry.delayMs);
    this.#retry = { delayMs, atMs: clock.monotonic() + delayMs * random() };
    this.#pruneLater();
  }

  #pruneLater(): void {
    // After a stop, the next start does it.
    if (!this.#options.signal.aborted) this.#run(() => this.#prune(), this.#options.fail);
  }

  /** A snapshot that this member creates needs no claim: no other task runs between its file's rename and `#latest`. */
  #isNeeded(index: number): boolean {
    // The WAL is about to record the snapshots that the Raft core has accepted.
    const isLatestOrAccepted = index >= this.#latest.index && index <= this.#options.raft.snapshot.index;
    return isLatestOrAccepted || index === this.#fallback?.mark.index || index === this.#incoming?.index;
  }

  async #prune(): Promise<void> {
    const { raft, wal, snapshots, monitor } = this.#options;
    monitor.measure();
    if (this.#mustDropFallback) this.#fallback = undefined;
    const oldest = this.#fallback?.mark ?? this.#latest;
    // The log reads its old entries from the segments, so it must let go of them first.
    raft.compact(Math.min(oldest.index, wal.firstIndexFor(oldest.index) - 1));
    await snapshots.remove(({ index }) => !this.#isNeeded(index));
    await wal.release(oldest.index);
    monitor.measure();
  }

  /** Streams a snapshot for a follower. If it is damaged, a new one replaces it, or the follower would never catch up. */
  async *read(mark: SnapshotMark): AsyncGenerator<Uint8Array> {
    const file = this.#options.snapshots.readBytes(mark);
    try {
      const { header, chunks } = await decodeSnapshot(file);
      for await (const block of encodeSnapshot(header, chunks)) yield Buffer.from(block);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      const isDamaged = error instanceof DecodeError || code === 'EIO' || code === 'ENOENT';
      if (isDamaged && mark.index === this.#latest.index) this.#isLatestDamaged = true;
      throw error;
    } finally {
      await file.return(undefined);
    }
  }

  /** Saves the leader's snapshot, and calls `offer` to pass it to the Raft core. One that the core does not accept is deleted. */
  async receive(content: AsyncIterable<Uint8Array>, mark: SnapshotMark, offer: () => void): Promise<void> {
    this.#incoming = { index: mark.index };
    try {
      await this.#saveIncoming(content, mark);
      offer();
    } finally {
      this.#incoming = {};
      if (this.#options.raft.snapshot.index !== mark.index) {
        this.#pruneLater();
        // The next transfer needs the space, and may use the same file name.
        await this.#tasks;
      }
      this.#incoming = undefined;
    }
  }

  async #saveIncoming(content: AsyncIterable<Uint8Array>, expected: SnapshotMark): Promise<void> {
    const { snapshots, monitor } = this.#options;
    const { header, chunks } = await decodeSnapshot(content);
    if (header.index !== expected.index || header.term !== expected.term) {
      await chunks.return(undefined);
      throw new Error('snapshot index or term does not match the Raft message');
    }
    await snapshots.save(header, chunks, {
      beforeWrite: (_writtenBytes, bytes) => {
        this.reclaim();
        this.#checkFits(monitor.unfinishedBytes + bytes);
      },
    });
  }

  /** Replaces the applied state with a snapshot on disk. The Raft core returns no committed entries until that completes. */
  restore(snapshot: SnapshotMetadata): void {
    this.#run(() => this.#restore(snapshot), this.#options.fail);
  }

  async #restore(snapshot: SnapshotMetadata): Promise<void> {
    const { raft, snapshots, stateMachine, membership, logger } = this.#options;
    const { header, bytes } = await snapshots.restore(snapshot, stateMachine);
    membership.restore(header.context);
    this.#options.membershipChanged();
    this.#applied = snapshot;
    this.#snapshotBytes = bytes;
    this.#logBytes = 0;
    raft.advance({ applied: snapshot.index });
    logger.info({ index: snapshot.index }, 'snapshot restored');
  }

  /** Called when the WAL records a received snapshot. The log has a gap before it, so no earlier file is of use. */
  recorded(mark: SnapshotMark): void {
    this.#run(async () => {
      this.#latest = mark;
      this.#isLatestDamaged = false;
      this.#fallback = undefined;
      await this.#prune();
    }, this.#options.fail);
  }
}
