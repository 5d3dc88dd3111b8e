import { crc32 } from './crc.ts';

/** Immutable bytes outside the heap, such as a WAL segment or a snapshot. They are readable while anyone retains them. */
export interface ByteSource {
  retain(): void;
  release(): void;
  /** The result is valid until the next read from any source. @throws Error if it does not match the checksum */
  read(extent: Extent): Buffer;
  /** Reads ascending extents, with the bytes between them, into one new buffer. @throws like `read` */
  readAll(extents: readonly Extent[]): readonly Buffer[];
}

/** A position in a source. */
export interface Place {
  readonly source: ByteSource;
  readonly position: number;
}

/** Bytes in memory, and the place of their stored copy. */
export interface StoredBytes extends Place {
  readonly data: Uint8Array;
}

/** A range of a source. It has a checksum of its own, because those of the files cover up to megabytes. */
export interface Extent extends Place {
  readonly length: number;
  readonly checksum: number;
}

/** The result is signed, so that V8 stores it unboxed. */
export function checksumOf(bytes: Uint8Array): number {
  return crc32(bytes) | 0;
}

/** The extent of a view of the stored bytes; undefined if `part` is a copy. */
export function extentOf(part: Uint8Array, { source, position, data }: StoredBytes): Extent | undefined {
  const offset = part.byteOffset - data.byteOffset;
  if (part.buffer !== data.buffer || offset < 0 || offset + part.length > data.length) return undefined;
  return { source, position: position + offset, length: part.length, checksum: checksumOf(part) };
}
