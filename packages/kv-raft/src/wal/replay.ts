import { join } from 'node:path';
import { ChunkReader } from '../codec/chunk-reader.ts';
import { readFileChunks, readWhole, type Disk } from '../disk/disk.ts';
import type { ArchivedEntry, EntryArchive } from '../raft/entry-archive.ts';
import type { Entry, HardState } from '../raft/message.ts';
import {
  hasRecordAfter,
  readItems,
  RECORD_HEADER_BYTES,
  takeRecord,
  type SnapshotMark,
  type WalItem,
  type WalMetadata,
} from './record.ts';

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

export interface SegmentName {
  readonly name: string;
  /** The segment's sequence number. */
  readonly number: number;
  /** The next entry index when the segment was created. Entries below it are in earlier segments, unless overwritten later. */
  readonly firstIndex: number;
}

/** Read size for segments. Entries are views of these chunks, so a chunk stays in memory as long as any of its entries. */
const CHUNK_BYTES = 4 << 20;

const segmentPattern = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/u;

export function segmentName(number: number, firstIndex: number): string {
  const hex = (value: number): string => value.toString(16).padStart(16, '0');
  return `${hex(number)}-${hex(firstIndex)}.wal`;
}

/** Lists the WAL segments in a directory, in order. */
export async function listSegments(disk: Disk, directory: string): Promise<SegmentName[]> {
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
  segments.sort((a, b) => a.number - b.number);
  for (const [i, segment] of segments.entries()) {
    const before = segments[i - 1];
    if (before !== undefined && segment.number !== before.number + 1)
      throw new WalCorruptError(join(directory, segment.name), 0, `segment ${before.number + 1} is missing`);
  }
  return segments;
}

/** The state recovered by replaying a WAL from its start. */
export class WalReplay {
  metadata: WalMetadata | undefined;
  hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  /** The consecutive entries above index `after` are these, followed by `archived`. */
  readonly entries: Entry[] = [];
  readonly archived: ArchivedEntry[] = [];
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
  readonly #after: number;
  readonly #archive: EntryArchive | undefined;
  #readBytes = 0;

  /**
   * Entries up to index `after` are validated but not retained, because a snapshot covers them. The others can be as large as the store,
   * so those beyond the archive's limit go there.
   */
  constructor(after = 0, archive?: EntryArchive) {
    this.#archive = archive;
    this.#after = after;
  }

  add(item: WalItem): void {
    switch (item.type) {
      case 'metadata':
        this.metadata ??= item.metadata;
        return;
      case 'hard-state':
        this.hardState = item.hardState;
        return;
      case 'entry':
        this.#addEntry(item.entry);
        return;
      case 'snapshot':
        this.marks.push(item.mark);
        return;
      case 'reset':
        this.marks.push(item.mark);
        this.#truncate(0);
        this.lastIndex = item.mark.index;
        return;
      default:
        item satisfies never;
    }
  }

  #addEntry(entry: Entry): void {
    if (this.lastIndex !== 0 && entry.index > this.lastIndex + 1)
      throw new Error(`entry ${entry.index} does not follow entry ${this.lastIndex}`);
    this.lastIndex = entry.index;
    // An entry with an existing index replaces that entry and all later ones.
    this.#truncate(entry.index);
    if (entry.index <= this.#after) return;
    this.#readBytes += entry.data.length;
    if (this.#archive === undefined || this.#readBytes <= this.#archive.keptBytesMax) this.entries.push(entry);
    else this.archived.push(this.#archive.pack(entry));
  }

  /** Drops the entries from `index` on. */
  #truncate(index: number): void {
    while ((this.archived.at(-1)?.index ?? -1) >= index) this.#archive?.release(this.archived.pop() as ArchivedEntry);
    while ((this.entries.at(-1)?.index ?? -1) >= index) this.entries.pop();
  }
}

/**
 * Replays a WAL, without retaining entries up to index `after`. A torn write at the end is truncated durably.
 * @throws WalCorruptError
 */
export async function replayWal(disk: Disk, directory: string, after = 0, archive?: EntryArchive): Promise<WalReplay> {
  const replay = new WalReplay(after, archive);
  const segments = await listSegments(disk, directory);
  for (const [i, segment] of segments.entries()) {
    const path = join(directory, segment.name);
    const { end, size } = await replaySegment(replay, disk, path, { isFirst: i === 0 });
    if (end === size) continue;
    if (i < segments.length - 1) throw new WalCorruptError(path, end, 'a record is damaged and segments follow');
    if (end === 0) throw new WalCorruptError(path, 0, 'the first record is damaged');
    if (hasRecordAfter(await readWhole(disk, path), end, replay.sequence))
      throw new WalCorruptError(path, end, 'a record is damaged and intact records follow');
    replay.tornBytes = size - end;
    await cut(disk, path, end);
  }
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

/** @returns the end offset of the last intact record, and the segment's size */
async function replaySegment(
  replay: WalReplay,
  disk: Disk,
  path: string,
  options: { readonly isFirst: boolean },
): Promise<{ readonly end: number; readonly size: number }> {
  const file = await disk.open(path);
  let reader: ChunkReader | undefined;
  try {
    const size = await file.size();
    reader = new ChunkReader(readFileChunks(file, Math.min(size, CHUNK_BYTES)));
    let offset = 0;
    for (let record = await takeRecord(reader); record !== undefined; record = await takeRecord(reader)) {
      const isStart = options.isFirst && offset === 0;
      if (!isStart && record.sequence !== replay.sequence + 1)
        throw new WalCorruptError(path, offset, `record ${record.sequence} follows record ${replay.sequence}`);
      try {
        for (const item of readItems(record.payload)) replay.add(item);
      } catch (cause) {
        throw new WalCorruptError(path, offset, cause instanceof Error ? cause.message : 'unreadable', { cause });
      }
      const end = offset + RECORD_HEADER_BYTES + record.payload.length;
      replay.sequence = record.sequence;
      replay.lastRecord = { path, offset, end };
      offset = end;
    }
    return { end: offset, size };
  } finally {
    await reader?.close();
    await file.close();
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
