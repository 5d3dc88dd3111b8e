import { join } from 'node:path';
import type { ByteSource, StoredBytes } from '../codec/extent.ts';
import { readWhole, type Disk } from '../disk/disk.ts';
import { FileSources } from '../disk/file-sources.ts';
import { archiveEntry, type ArchivedEntry } from '../raft/entry-archive.ts';
import type { Entry, HardState } from '../raft/message.ts';
import { EntryPlaces } from './entry-places.ts';
import {
  findRecordAfter,
  readItems,
  RECORD_HEADER_BYTES,
  visitRecords,
  type SnapshotMark,
  type WalItem,
  type WalMetadata,
} from './record.ts';
import { SegmentReader, type Visitor } from './segment-reader.ts';

/** The WAL has corruption that a torn write cannot explain. Acknowledged data may be lost. */
export class WalCorruptError extends Error {
  override readonly name = 'WalCorruptError';
  readonly path: string;
  readonly offset: number;

  constructor(path: string, offset: number, reason: string, options?: ErrorOptions) {
    super(`write-ahead log ${path} is corrupt at offset ${offset}: ${reason}`, options);
    this.path = path;
    this.offset = offset;
  }
}

interface SegmentName {
  readonly name: string;
  /** The segment's sequence number. */
  readonly number: number;
  /** The next entry index when the segment was created. Entries below it are in earlier segments, unless overwritten later. */
  readonly firstIndex: number;
}

export interface Segment extends SegmentName {
  readonly source: ByteSource;
}

/** The position of the first segment that a restart from the snapshot at `index` needs. No earlier one has that snapshot's mark. */
export function firstSegmentFor(segments: readonly SegmentName[], index: number): number {
  return Math.max(
    0,
    segments.findLastIndex((segment) => segment.firstIndex <= index),
  );
}

const segmentPattern = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/u;

export function segmentName(number: number, firstIndex: number): string {
  const hex = (value: number): string => value.toString(16).padStart(16, '0');
  return `${hex(number)}-${hex(firstIndex)}.wal`;
}

/** Lists the WAL segments in a directory, in order. */
async function listSegments(disk: Disk, directory: string): Promise<SegmentName[]> {
  const segments: SegmentName[] = [];
  for (const name of await disk.list(directory)) {
    const match = segmentPattern.exec(name);
    if (match === null) continue;
    segments.push({
      name,
      number: Number.parseInt(match[1] ?? '', 16),
      firstIndex: Number.parseInt(match[2] ?? '', 16),
    });
  }
  return segments.sort((a, b) => a.number - b.number);
}

interface ReplayOptions {
  /** A snapshot covers the entries up to this index, so they are not retained. Default 0. */
  readonly after?: number;
  /** The entries can be as large as the store, so those beyond this size are archived. Default: none is. */
  readonly keptBytesMax?: number;
  readonly sources?: FileSources;
}

/** The state recovered by replaying a WAL. */
export class WalReplay {
  metadata: WalMetadata | undefined;
  hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  /** All segments, including those that were not needed. */
  readonly segments: readonly Segment[];
  /** The consecutive entries above index `after`. */
  readonly entries: (Entry | ArchivedEntry)[] = [];
  readonly places = new EntryPlaces();
  /** Index of the last entry, whether or not it is retained in `entries`; 0 if there is none. */
  lastIndex = 0;
  /** The snapshots recorded in the WAL. Each was complete on disk when it was recorded. */
  marks: SnapshotMark[] = [];
  /** Sequence number of the last record. */
  sequence = 0;
  /** The location of the last intact record. */
  lastRecord: { readonly path: string; readonly offset: number; readonly end: number } | undefined;
  /** Bytes of a torn final write that were truncated. */
  tornBytes = 0;
  /** The first damaged record that was skipped. */
  skipped: WalCorruptError | undefined;
  /** The damage that was skipped last, and the kinds of item that have yet to supersede what it may have held. */
  #gap: { readonly error: WalCorruptError; readonly awaited: Set<'entry' | 'hard-state'> } | undefined;
  /** Whether the next record need not follow `sequence`. */
  #isAtGap = true;
  readonly #after: number;
  readonly #keptBytesMax: number;
  #readBytes = 0;

  constructor(segments: readonly Segment[], { after = 0, keptBytesMax = Infinity }: ReplayOptions) {
    this.segments = segments;
    this.#after = after;
    this.#keptBytesMax = keptBytesMax;
  }

  /** Whether the replay is past the record of the snapshot that it starts from. That snapshot covers no later record. */
  get isPastSnapshot(): boolean {
    return this.#after === 0 || this.marks.some(({ index }) => index === this.#after);
  }

  /**
   * Skips damage that the snapshot may cover. Nothing is lost if a hard state follows it, and if the log resumes no later than
   * right after the snapshot, because an entry replaces all that have its index or a higher one.
   * @throws `error` if the snapshot cannot cover it
   */
  skip(error: WalCorruptError): void {
    if (this.isPastSnapshot) throw error;
    this.skipped ??= error;
    this.#gap = { error, awaited: new Set(['entry', 'hard-state']) };
    this.#isAtGap = true;
    this.lastIndex = 0;
  }

  /** @throws WalCorruptError unless the records so far supersede all that were skipped */
  checkNothingLost(): void {
    if (this.#gap !== undefined && this.#gap.awaited.size > 0) throw this.#gap.error;
  }

  /** Returns the visitor that adds a segment's records. */
  visitorOf(path: string, source: ByteSource): Visitor {
    return ({ sequence, payload: data }, offset) => {
      if (this.#isAtGap ? sequence <= this.sequence : sequence !== this.sequence + 1)
        throw new WalCorruptError(path, offset, `record ${sequence} follows record ${this.sequence}`);
      const payload = { source, position: offset + RECORD_HEADER_BYTES, data };
      try {
        for (const item of readItems(data)) this.#add(item, payload);
      } catch (cause) {
        if (cause instanceof WalCorruptError) throw cause;
        throw new WalCorruptError(path, offset, cause instanceof Error ? cause.message : 'unreadable', { cause });
      }
      this.#isAtGap = false;
      this.sequence = sequence;
      this.lastRecord = { path, offset, end: payload.position + data.length };
    };
  }

  /** `payload` is the record that the item was decoded from, and may be overwritten afterward. */
  #add(item: WalItem, payload: StoredBytes): void {
    switch (item.type) {
      case 'metadata':
        this.metadata ??= item.metadata;
        return;
      case 'hard-state':
        this.hardState = item.hardState;
        this.#gap?.awaited.delete('hard-state');
        return;
      case 'entry':
        this.#addEntry(item.entry, payload);
        return;
      case 'snapshot':
        this.marks.push(item.mark);
        return;
      case 'reset':
        this.marks.push(item.mark);
        this.#truncate(0);
        this.lastIndex = item.mark.index;
        this.#gap?.awaited.delete('entry');
        return;
      default:
        item satisfies never;
    }
  }

  #addEntry(entry: Entry, payload: StoredBytes): void {
    if (this.#gap?.awaited.delete('entry') === true && entry.index > this.#after + 1) throw this.#gap.error;
    if (this.lastIndex !== 0 && entry.index > this.lastIndex + 1)
      throw new Error(`entry ${entry.index} does not follow entry ${this.lastIndex}`);
    this.lastIndex = entry.index;
    // An entry with an existing index replaces that entry and all later ones.
    this.#truncate(entry.index);
    if (entry.index <= this.#after) return;
    this.#readBytes += entry.data.length;
    const { source } = payload;
    const position = payload.position + entry.data.byteOffset - payload.data.byteOffset;
    this.places.add(entry, source, position);
    this.entries.push(
      this.#readBytes <= this.#keptBytesMax
        ? { ...entry, data: Buffer.from(entry.data) }
        : archiveEntry(entry, { source, position }),
    );
  }

  /** Drops the entries from `index` on. */
  #truncate(index: number): void {
    while ((this.entries.at(-1)?.index ?? -1) >= index) this.entries.pop();
  }
}

/**
 * Replays the segments that follow a snapshot. Damage that the snapshot covers is skipped, and a torn write at the end is
 * truncated durably.
 * @throws WalCorruptError
 */
export async function replayWal(disk: Disk, directory: string, options: ReplayOptions = {}): Promise<WalReplay> {
  const { after = 0, sources = new FileSources(disk) } = options;
  const names = await listSegments(disk, directory);
  const all = Array.from(names, (each) => ({ ...each, source: sources.of(join(directory, each.name)) }));
  const replay = new WalReplay(all, options);
  const reader = new SegmentReader(disk);
  const segments = all.slice(firstSegmentFor(all, after));
  for (const [i, segment] of segments.entries()) {
    const path = join(directory, segment.name);
    const expected = (segments[0]?.number ?? 0) + i;
    if (segment.number !== expected) throw new WalCorruptError(path, 0, `segment ${expected} is missing`);
    const visitor = replay.visitorOf(path, segment.source);
    const { end: intact, size } = await reader.visit(path, visitor);
    const end =
      intact === size ? size : resumeAfterDamage(replay, { path, bytes: await readWhole(disk, path), visitor }, intact);
    if (end === size) continue;
    if (i < segments.length - 1) {
      replay.skip(new WalCorruptError(path, end, 'a record is damaged and segments follow'));
      continue;
    }
    if (end === 0) throw new WalCorruptError(path, 0, 'the first record is damaged');
    // The records after the damage may have been part of a value, and the supposed torn write the rest of the log.
    if (replay.skipped !== undefined && !replay.isPastSnapshot) throw replay.skipped;
    replay.checkNothingLost();
    replay.tornBytes = size - end;
    await cut(disk, path, end);
  }
  replay.checkNothingLost();
  const first = segments[0];
  if (first !== undefined && replay.metadata === undefined)
    throw new WalCorruptError(join(directory, first.name), 0, 'the metadata record is missing');
  if (replay.lastRecord !== undefined) await rewriteRecord(disk, directory, replay.lastRecord);
  return replay;
}

/**
 * Rewrites and syncs a record. After a failed fsync, the page cache can hold data that never reached the disk, and a later fsync
 * does not retry it. Only the last record can be affected, because each record is written after the previous one is durable.
 */
async function rewriteRecord(
  disk: Disk,
  directory: string,
  record: { readonly path: string; readonly offset: number; readonly end: number },
): Promise<void> {
  const file = await disk.open(record.path);
  try {
    const bytes = Buffer.alloc(record.end - record.offset);
    await file.read(bytes, record.offset);
    await file.write(bytes, record.offset);
    await file.datasync();
  } finally {
    await file.close();
  }
  await disk.syncDirectory(directory);
}

/** Replays the intact records that follow the damage at `offset`. @returns the end offset of the last intact record */
function resumeAfterDamage(
  replay: WalReplay,
  { path, bytes, visitor }: { readonly path: string; readonly bytes: Buffer; readonly visitor: Visitor },
  offset: number,
): number {
  for (let end = offset; ;) {
    const next = findRecordAfter(bytes, end, replay.sequence);
    if (next === undefined) return end;
    replay.skip(new WalCorruptError(path, end, 'a record is damaged and intact records follow'));
    end = visitRecords(bytes, next, visitor);
  }
}

async function cut(disk: Disk, path: string, size: number): Promise<void> {
  const file = await disk.open(path);
  try {
    await file.truncate(size);
    await file.datasync();
  } finally {
    await file.close();
  }
}
