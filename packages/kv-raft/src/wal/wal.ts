import assert from 'node:assert/strict';
import { join } from 'node:path';
import { ByteWriter } from '../codec/bytes.ts';
import type { Place } from '../codec/extent.ts';
import type { Disk, DiskFile } from '../disk/disk.ts';
import { FileSources } from '../disk/file-sources.ts';
import type { Entry, HardState } from '../raft/message.ts';
import { EntryPlaces, type EntryId } from './entry-places.ts';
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
import { firstSegmentFor, segmentName, type Segment, type WalReplay } from './replay.ts';

/** Space is freed one segment at a time, so segments are small. Each stays open, so they grow with their number. */
const SEGMENT_BYTES_MIN = 4 << 20;
const SEGMENTS_PER_GROWTH = 16;

export interface WalOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly sources?: FileSources;
  /** The size at which a short log rotates to a new segment. Default 4 MiB. */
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
  /** The offset of each entry's data in the record. */
  readonly entries: (EntryId & { readonly offset: number })[];
  readonly waiting: { readonly done: () => void; readonly fail: (error: unknown) => void }[];
}

/**
 * The write-ahead log, with group commit: appends that arrive while one record is being written and synced are batched into the
 * next. After a failed write or sync all appends fail, because the state on disk is unknown.
 */
export class Wal {
  readonly #options: WalOptions & Required<Pick<WalOptions, 'segmentBytes' | 'monotonic'>>;
  readonly #metadata: WalMetadata;
  readonly #segments: Segment[];
  readonly #places: EntryPlaces;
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
      readonly segments: Segment[];
      readonly places: EntryPlaces;
      readonly file: DiskFile;
      readonly offset: number;
      readonly sequence: number;
      readonly hardState: HardState;
      readonly nextIndex: number;
    },
  ) {
    this.#options = { segmentBytes: SEGMENT_BYTES_MIN, monotonic: () => performance.now(), ...options };
    this.#metadata = start.metadata;
    this.#segments = start.segments;
    for (const { source } of start.segments) source.retain();
    this.#places = start.places;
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
    return new Wal(options, {
      ...start,
      ...segment,
      segments: [segment.segment],
      places: new EntryPlaces(),
      sequence: 1,
    });
  }

  /** Opens a replayed WAL for appending. */
  static async open(options: WalOptions, replay: WalReplay): Promise<Wal> {
    const { disk, directory } = options;
    for (const name of await disk.list(directory)) if (name.endsWith('.tmp')) await disk.remove(join(directory, name));
    const last = replay.segments.at(-1);
    assert(last !== undefined && replay.metadata !== undefined, 'the log must begin with a metadata record');
    const file = await disk.open(join(directory, last.name), { syncsEachWrite: true });
    return new Wal(options, {
      metadata: replay.metadata,
      segments: [...replay.segments],
      places: replay.places,
      file,
      offset: await file.size(),
      sequence: replay.sequence,
      hardState: replay.hardState,
      nextIndex: replay.lastIndex + 1,
    });
  }

  get metadata(): WalMetadata {
    return this.#metadata;
  }

  /** Size in bytes of the current segment. */
  get segmentOffset(): number {
    return this.#offset;
  }

  /** The place of a durable entry's data. */
  placeOf(entry: EntryId): Place {
    return this.#places.of(entry);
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
      record = { writer, entries: [], waiting: [], hardState: undefined, nextIndex: undefined };
      beginRecord(record.writer);
      this.#pending.push(record);
    }
    const { writer } = record;
    if (batch.reset !== undefined) {
      writeItem(writer, { type: 'reset', mark: batch.reset });
      record.nextIndex = batch.reset.index + 1;
    }
    for (const entry of batch.entries ?? []) {
      writeEntry(writer, entry);
      record.entries.push({ index: entry.index, term: entry.term, offset: writer.length - entry.data.length });
    }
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
    const start = this.#offset;
    try {
      if (writer.length > RECORD_HEADER_BYTES) await this.#write(endRecord(writer, this.#sequence + 1));
    } catch (error) {
      for (const { fail } of waiting) fail(error);
      throw error;
    }
    const { source } = this.#segments.at(-1) as Segment;
    for (const entry of record.entries) this.#places.add(entry, source, start + entry.offset);
    this.#hardState = record.hardState ?? this.#hardState;
    this.#nextIndex = record.nextIndex ?? this.#nextIndex;
    if (writer.length <= RECORD_BYTES_TARGET && this.#spare.length < 2) this.#spare.push(writer);
    for (const { done } of waiting) done();
    const growth = Math.ceil(this.#segments.length / SEGMENTS_PER_GROWTH);
    if (this.#offset >= this.#options.segmentBytes * growth) await this.#cutSegment();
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
    segment.source.retain();
    this.#segments.push(segment);
    this.#file = file;
    this.#offset = offset;
    this.#sequence++;
    await old.close();
  }

  /** The index of the first entry that stays readable after `release(index)`. */
  firstIndexFor(index: number): number {
    return (this.#segments[firstSegmentFor(this.#segments, index)] as Segment).firstIndex;
  }

  /** Deletes the segments that the snapshot at `index` makes obsolete. */
  async release(index: number): Promise<void> {
    const { disk, directory } = this.#options;
    const obsolete = this.#segments.slice(0, firstSegmentFor(this.#segments, index));
    if (obsolete.length === 0) return;
    // Delete the oldest first, so that the remaining segments never have a gap.
    for (const { name, source } of obsolete) {
      this.#segments.shift();
      this.#places.forget(source);
      source.release();
      await disk.remove(join(directory, name));
    }
    await disk.syncDirectory(directory);
  }

  /** Flushes pending records and closes the file. */
  async close(): Promise<void> {
    if (this.#pending.length > 0) await this.append({}).catch(() => undefined);
    await this.#flushing;
    this.#error ??= new Error('the write-ahead log is closed');
    for (const { source } of this.#segments.splice(0)) source.release();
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
): Promise<{ readonly file: DiskFile; readonly offset: number; readonly segment: Segment }> {
  const { disk, directory, sources = new FileSources(disk) } = options;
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
  return {
    file,
    offset: bytes.length,
    segment: { name, number: start.number, firstIndex: start.nextIndex, source: sources.of(path) },
  };
}
