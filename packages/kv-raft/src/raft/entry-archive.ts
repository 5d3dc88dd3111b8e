import { Buffer } from 'node:buffer';
import type { Entry } from './message.ts';

/** Bytes of the latest applied entries that stay in memory. Only a follower that lags by more needs the others. */
export const KEPT_BYTES_MAX = 4 << 20;

/** Off-heap byte storage. It need not be durable, because the WAL holds the same entries. */
export interface EntryScratch {
  /** Stores a copy of `bytes`. @returns its position */
  append(bytes: Buffer): number;
  /** Returns stored bytes, valid until the next read. */
  read(position: number, length: number): Buffer;
  release(position: number, length: number): void;
}

/** An entry whose data is in the archive. */
export interface ArchivedEntry extends Omit<Entry, 'data'> {
  readonly position: number;
  readonly length: number;
}

/**
 * Moves the data of applied entries out of memory. The log must reach back to the last snapshot, which in a large store is hundreds
 * of MiB ago, but only a lagging follower reads those entries again.
 */
export class EntryArchive {
  readonly keptBytesMax: number;
  readonly #scratch: EntryScratch;

  constructor(
    scratch: EntryScratch,
    { keptBytesMax = KEPT_BYTES_MAX }: { readonly keptBytesMax?: number | undefined } = {},
  ) {
    this.#scratch = scratch;
    this.keptBytesMax = keptBytesMax;
  }

  pack({ index, term, type, data }: Entry): ArchivedEntry {
    const position = this.#scratch.append(Buffer.from(data.buffer, data.byteOffset, data.length));
    return { index, term, type, position, length: data.length };
  }

  unpack({ index, term, type, position, length }: ArchivedEntry): Entry {
    return { index, term, type, data: Buffer.from(this.#scratch.read(position, length)) };
  }

  release({ position, length }: ArchivedEntry): void {
    this.#scratch.release(position, length);
  }
}
