import { createHash } from 'node:crypto';
import { buffer } from 'node:stream/consumers';

/*
 * The backup file that `etcdctl snapshot save` writes: the member's snapshot stream, followed by a SHA-256.
 *
 *   backup := stream zero* length:u64 sha256        stream: see state-machine/snapshot-stream.ts; length: its size, big-endian
 *
 * The checksum covers all preceding bytes. Zeros pad those to a multiple of 512 bytes, like an etcd database, because etcdctl
 * detects the checksum by the file size.
 */
const PAGE_BYTES = 512;
const LENGTH_BYTES = 8;
export const CHECKSUM_BYTES = 32;

/** Returns the size of the backup file for a stream of `length` bytes. */
export function backupBytes(length: number): number {
  return Math.ceil((length + LENGTH_BYTES) / PAGE_BYTES) * PAGE_BYTES + CHECKSUM_BYTES;
}

/**
 * Wraps a snapshot stream in the backup format. The last chunk is the checksum.
 * @throws RangeError if the stream's size differs from `length`
 */
export async function* encodeBackup(chunks: AsyncIterable<Uint8Array>, length?: number): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256');
  let written = 0;
  for await (const chunk of chunks) {
    hash.update(chunk);
    written += chunk.length;
    yield chunk;
  }
  if (length !== undefined && written !== length)
    throw new RangeError('backup: stream length differs from the declared size');
  const tail = Buffer.alloc(backupBytes(written) - CHECKSUM_BYTES - written);
  tail.writeBigUInt64BE(BigInt(written), tail.length - LENGTH_BYTES);
  hash.update(tail);
  yield tail;
  yield hash.digest();
}

/** A backup file with random access, because it is read twice: for the checksum, then for the content. */
export interface BackupSource {
  readonly size: number;
  /** Streams the bytes in [start, end). */
  read(start: number, end: number): AsyncIterable<Uint8Array>;
}

/** etcd's rule for whether a snapshot of this size ends with a checksum. */
export function hasChecksum(size: number): boolean {
  return size > PAGE_BYTES && size % PAGE_BYTES === CHECKSUM_BYTES;
}

/** Verifies the trailing SHA-256 of a kv-raft or etcd snapshot. @throws Error on a mismatch */
export async function verifyChecksum(source: BackupSource): Promise<void> {
  const end = source.size - CHECKSUM_BYTES;
  const hash = createHash('sha256');
  for await (const chunk of source.read(0, end)) hash.update(chunk);
  const expected = await buffer(source.read(end, source.size));
  const actual = hash.digest();
  if (!actual.equals(expected))
    throw new Error(`expected sha256 ${expected.toString('hex')}, got ${actual.toString('hex')}`);
}

/** Returns the snapshot stream inside a backup. @throws Error if the file is not a backup or is corrupt */
export async function openBackup(
  source: BackupSource,
  options: { readonly skipHashCheck: boolean },
): Promise<AsyncIterable<Uint8Array>> {
  const { size } = source;
  if (!hasChecksum(size)) throw new Error('not a kv-raft or etcd snapshot: the trailing checksum is missing');
  if (!options.skipHashCheck) await verifyChecksum(source);
  const end = size - CHECKSUM_BYTES;
  const length = Number((await buffer(source.read(end - LENGTH_BYTES, end))).readBigUInt64BE());
  if (backupBytes(length) !== size) throw new Error('not a kv-raft or etcd snapshot');
  return source.read(0, length);
}
