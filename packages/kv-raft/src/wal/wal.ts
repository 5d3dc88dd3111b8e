import assert from 'node:assert/strict';
import { join } from 'node:path';
import { ByteWriter } from '../codec/bytes.ts';
import type { Disk, DiskFile } from '../disk/disk.ts';
import type { EntryArchive } from '../raft/entry-archive.ts';
import type { Entry, HardState } from '../raft/message.ts';
import {
  beginRecord,
  endRecord,
  RECORD_BYTES_TARGET,
  RECORD_HEADER_BYTES,
  writeEntry,
  writeItem,
  type SnapshotMark,
  type WalMetadata,
} from './record.ts';
import { listSegments, replayWal, segmentName, type SegmentName, type WalReplay } from './replay.ts';

/** The WAL rotates to a new segment when the current one reaches this size. */
const SEGMENT_BYTES_DEFAULT = 64 << 20;

export interface WalOptions {
  readonly disk: Disk;
  readonly directory: string;
  /** Default 64 MiB. */
  readonly segmentBytes?: number;
  /** Called after each write and sync, with their combined duration. */
  readonly onSync?: (ms: number) => void;
  /** A monotonic clock in milliseconds; default performance.now. */
  readonly monotonic?: () => number;
}

/** Items that are written atomically, in one record. */
interface WalBatch {
  /** A received snapshot that replaces the log. Its file must already be on disk. */
  readonly reset?: SnapshotMark | undefined;
  /** These overwrite any earlier entries from the first one's index onward. */
  readonly entries?: readonly Entry[];
  readonly hardState?: HardState | undefined;
  /** A snapshot created by this member. Its file must already be on disk. */
  readonly snapshot?: SnapshotMark | undefined;
}

interface PendingRecord {
  readonly writer: ByteWriter;
  hardState: HardState | undefined;
  /** Index after the last entry of this record. */
  nextIndex: number | undefined;
  readonly waiting: { readonly done: () => void; readonly fail: (error: unknown) => void }[];
}

/**
 * The write-ahead log, with group commit: appends that arrive while one record is being written and synced are batched into the
 * next. After a failed write or sync all appends fail, because the state on disk is unknown.
 */
export class Wal {
  readonly #options: Required<Omit<WalOptions, 'onSync'>> & Pick<WalOptions, 'onSync'>;
  readonly #metadata: WalMetadata;
  readonly #segments: SegmentName[];
  #file: DiskFile;
  #offset: number;
  #sequence: number;
  /** The last persisted hard state, which starts each new segment. A pending one must not reach the disk before its entries. */
  #hardState: HardState;
  /** Index after the last entry on disk. */
  #nextIndex: number;
  #pending: PendingRecord[] = [];
  /** Pool of reusable writers. */
  readonly #spare: ByteWriter[] = [];
  #flushing: Promise<void> | undefined;
  #lastAppend: Promise<void> | undefined;
  #writingSince: number | undefined;
  #error: unknown;

  private constructor(
    options: WalOptions,
    start: {
      readonly metadata: WalMetadata;
      readonly segments: SegmentName[];
      readonly file: DiskFile;
      readonly offset: number;
      readonly sequence: number;
      readonly hardState: HardState;
      readonly nextIndex: number;
    },
  ) {
    this.#options = { segmentBytes: SEGMENT_BYTES_DEFAULT, monotonic: () => performance.now(), ...options };
    this.#metadata = start.metadata;
    this.#segments = start.segments;
    this.#file = start.file;
    this.#offset = start.offset;
    this.#sequence = start.sequence;
    this.#hardState = start.hardState;
    this.#nextIndex = start.nextIndex;
  }

  /** Creates a WAL in an empty directory. */
  static async create(options: WalOptions, metadata: WalMetadata): Promise<Wal> {
    await options.disk.makeDirectory(options.directory);
    const hardState = { term: 0, vote: 0n, commit: 0 };
    const start = { metadata, hardState, nextIndex: 1, sequence: 0, number: 0 };
    const segment = await createSegment(options, start);
    return new Wal(options, { ...start, ...segment, segments: [segment.segment], sequence: 1 });
  }

  /**
   * Replays the WAL in a directory and opens it for appending; undefined if there is none. Entries up to index `after` are not
   * retained.
   * @throws WalCorruptError
   */
  static async open(
    options: WalOptions,
    after = 0,
    archive?: EntryArchive,
  ): Promise<{ readonly wal: Wal; readonly replay: WalReplay } | undefined> {
    const { disk, directory } = options;
    await disk.makeDirectory(directory);
    for (const name of await disk.list(directory)) if (name.endsWith('.tmp')) await disk.remove(join(directory, name));
    const segments = await listSegments(disk, directory);
    const last = segments.at(-1);
    if (last === undefined) return undefined;
    const replay = await replayWal(disk, directory, after, archive);
    assert(replay.metadata !== undefined, 'the log must begin with a metadata record');
    const file = await disk.open(join(directory, last.name), { syncsEachWrite: true });
    const wal = new Wal(options, {
      metadata: replay.metadata,
      segments,
      file,
      offset: await file.size(),
      sequence: replay.sequence,
      hardState: replay.hardState,
      nextIndex: replay.lastIndex + 1,
    });
    return { wal, replay };
  }

  get metadata(): WalMetadata {
    return this.#metadata;
  }

  /** Size in bytes of the current segment. */
  get segmentOffset(): number {
    return this.#offset;
  }

  /** Resolves when `batch` and all earlier batches are durable. After one rejection, every later call rejects too. */
  append(batch: WalBatch): Promise<void> {
    if (this.#error !== undefined) return Promise.reject(this.#error);
    const record = this.#add(batch);
    const appended = new Promise<void>((done, fail) => {
      record.waiting.push({ done, fail });
    }).finally(() => {
      if (this.#lastAppend === appended) this.#lastAppend = undefined;
    });
    this.#lastAppend = appended;
    this.#flushing ??= this.#flush();
    return appended;
  }

  /** The promise of the latest pending `append`; undefined if all appends are durable. */
  get lastAppend(): Promise<void> | undefined {
    return this.#lastAppend;
  }

  /** The monotonic time in milliseconds at which the current write started; undefined if none is in progress. */
  get writingSince(): number | undefined {
    return this.#writingSince;
  }

  /** Buffers `batch` until the next `append`, without a sync of its own. Use it only for data that may be lost in a crash. */
  appendLazily(batch: WalBatch): void {
    if (this.#error === undefined) this.#add(batch);
  }

  #add(batch: WalBatch): PendingRecord {
    let record = this.#pending.at(-1);
    if (record === undefined || record.writer.length > RECORD_BYTES_TARGET) {
      const writer = this.#spare.pop() ?? new ByteWriter(64 << 10);
      record = { writer, waiting: [], hardState: undefined, nextIndex: undefined };
      beginRecord(record.writer);
      this.#pending.push(record);
    }
    const { writer } = record;
    if (batch.reset !== undefined) {
      writeItem(writer, { type: 'reset', mark: batch.reset });
      record.nextIndex = batch.reset.index + 1;
    }
    for (const entry of batch.entries ?? []) writeEntry(writer, entry);
    const last = batch.entries?.at(-1);
    if (last !== undefined) record.nextIndex = last.index + 1;
    if (batch.hardState !== undefined) {
      writeItem(writer, { type: 'hard-state', hardState: batch.hardState });
      record.hardState = batch.hardState;
    }
    if (batch.snapshot !== undefined) writeItem(writer, { type: 'snapshot', mark: batch.snapshot });
    return record;
  }

  async #flush(): Promise<void> {
    try {
      // A record with only lazy appends has no waiters, and stays pending to save a sync.
      for (let next = this.#pending[0]; next !== undefined && next.waiting.length > 0; next = this.#pending[0])
        await this.#flushRecord(next);
    } catch (error) {
      this.#error = error;
      for (const { waiting } of this.#pending.splice(0)) for (const { fail } of waiting) fail(error);
    } finally {
      this.#flushing = undefined;
    }
  }

  async #flushRecord(record: PendingRecord): Promise<void> {
    // Dequeue the record as its write starts, so that no later append joins it.
    this.#pending.shift();
    const { writer, waiting } = record;
    try {
      if (writer.length > RECORD_HEADER_BYTES) await this.#write(endRecord(writer, this.#sequence + 1));
    } catch (error) {
      for (const { fail } of waiting) fail(error);
      throw error;
    }
    this.#hardState = record.hardState ?? this.#hardState;
    this.#nextIndex = record.nextIndex ?? this.#nextIndex;
    if (writer.length <= RECORD_BYTES_TARGET && this.#spare.length < 2) this.#spare.push(writer);
    for (const { done } of waiting) done();
    if (this.#offset >= this.#options.segmentBytes) await this.#cutSegment();
  }

  async #write(bytes: Buffer): Promise<void> {
    const { monotonic, onSync } = this.#options;
    const start = monotonic();
    this.#writingSince = start;
    await this.#file.write(bytes, this.#offset);
    await this.#file.datasync();
    onSync?.(monotonic() - start);
    this.#writingSince = undefined;
    this.#offset += bytes.length;
    this.#sequence++;
  }

  async #cutSegment(): Promise<void> {
    const number = (this.#segments.at(-1)?.number ?? -1) + 1;
    const { file, offset, segment } = await createSegment(this.#options, {
      metadata: this.#metadata,
      hardState: this.#hardState,
      nextIndex: this.#nextIndex,
      sequence: this.#sequence,
      number,
    });
    const old = this.#file;
    this.#segments.push(segment);
    this.#file = file;
    this.#offset = offset;
    this.#sequence++;
    await old.close();
  }

  /**
   * Deletes the segments that the snapshot at `index` makes obsolete. The segment with the snapshot's mark is retained, even if
   * the mark is its last item.
   */
  async release(index: number): Promise<void> {
    const { disk, directory } = this.#options;
    const keep = this.#segments.findLastIndex((segment) => segment.firstIndex <= index);
    if (keep <= 0) return;
    // Delete the oldest first, so that the remaining segments never have a gap.
    for (const segment of this.#segments.splice(0, keep)) await disk.remove(join(directory, segment.name));
    await disk.syncDirectory(directory);
  }

  /** Flushes pending records and closes the file. */
  async close(): Promise<void> {
    if (this.#pending.length > 0) await this.append({}).catch(() => undefined);
    await this.#flushing;
    this.#error ??= new Error('the write-ahead log is closed');
    await this.#file.close();
  }
}

/** Creates a segment atomically: its first record is synced to a temporary file, which is then renamed. */
async function createSegment(
  options: WalOptions,
  start: {
    readonly metadata: WalMetadata;
    readonly hardState: HardState;
    readonly nextIndex: number;
    readonly sequence: number;
    readonly number: number;
  },
): Promise<{ readonly file: DiskFile; readonly offset: number; readonly segment: SegmentName }> {
  const { disk, directory } = options;
  const name = segmentName(start.number, start.nextIndex);
  const path = join(directory, name);
  const writer = new ByteWriter();
  beginRecord(writer);
  writeItem(writer, { type: 'metadata', metadata: start.metadata });
  writeItem(writer, { type: 'hard-state', hardState: start.hardState });
  const bytes = endRecord(writer, start.sequence + 1);
  const file = await disk.create(`${path}.tmp`, { syncsEachWrite: true });
  await file.write(bytes, 0);
  await file.datasync();
  await disk.rename(`${path}.tmp`, path);
  await disk.syncDirectory(directory);
  return { file, offset: bytes.length, segment: { name, number: start.number, firstIndex: start.nextIndex } };
}
