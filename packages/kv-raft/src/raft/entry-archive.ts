import { Buffer } from 'node:buffer';
import { checksumOf, type Extent, type Place } from '../codec/extent.ts';
import type { Entry } from './message.ts';

/** Bytes of the latest applied entries that stay in memory. Only a follower that lags by more needs the others. */
export const KEPT_BYTES_MAX = 4 << 20;

/** Neighboring entries are read together up to this size. malloc would map and unmap each larger buffer. */
const READ_BYTES_MAX = 64 << 10;

/** An entry whose data is only in the WAL. */
export interface ArchivedEntry extends Omit<Entry, 'data'>, Extent {}

/**
 * Lets the log drop the data of applied entries from memory. The log must reach back to the last snapshot, which in a large store is
 * hundreds of MiB ago, but only a lagging follower reads those entries again.
 */
export interface EntryArchive {
  readonly keptBytesMax: number;
  /** The place of a stable entry's data, which stays readable until the log is compacted beyond it. */
  placeOf(entry: Pick<Entry, 'index' | 'term'>): Place;
}

export function archiveEntry({ index, term, type, data }: Entry, { source, position }: Place): ArchivedEntry {
  return { index, term, type, source, position, length: data.length, checksum: checksumOf(data) };
}

export function readEntry(entry: Entry | ArchivedEntry): Entry {
  if ('data' in entry) return entry;
  return { index: entry.index, term: entry.term, type: entry.type, data: Buffer.from(entry.source.read(entry)) };
}

/** Like `readEntry` for consecutive entries, with one system call for several of them. */
export function readEntries(entries: readonly (Entry | ArchivedEntry)[]): readonly Entry[] {
  const read: Entry[] = [];
  while (read.length < entries.length) {
    const first = entries[read.length] as Entry | ArchivedEntry;
    if ('data' in first) {
      read.push(first);
      continue;
    }
    const group = [first];
    for (let next = entries[read.length + 1]; isNear(first, next); next = entries[read.length + group.length])
      group.push(next);
    const data = first.source.readAll(group);
    read.push(...group.map(({ index, term, type }, i) => ({ index, term, type, data: data[i] as Buffer })));
  }
  return read;
}

function isNear(first: ArchivedEntry, entry: Entry | ArchivedEntry | undefined): entry is ArchivedEntry {
  if (entry === undefined || 'data' in entry || entry.source !== first.source) return false;
  return entry.position + entry.length - first.position <= READ_BYTES_MAX;
}
