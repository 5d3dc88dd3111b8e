/**
 * The store's snapshot as a stream of bytes.
 *
 *   stream = "naruKV" format:u16 (1)  frame*
 *   frame  = length:u32  crc32:u32 (of the payload)  payload      all little endian; payloads: see snapshot.ts
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ChunkReader } from '../codec/chunk-reader.ts';
import { crc32 } from '../codec/crc.ts';
import type { ByteSource } from '../codec/extent.ts';
import type { SnapshotOptions } from '../consensus.ts';
import { payloadParts } from './payload-parts.ts';
import { SnapshotLoader, snapshotPayloads, type OnCopied, type Payload, type SnapshotHeader } from './snapshot.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { VersionArchive } from '../mvcc/version-archive.ts';

const MAGIC = Buffer.from('naruKV\u0001\u0000', 'latin1');
const FRAME_HEAD_BYTES = 8;
/** Maximum frame size. A payload can far exceed its target size, because a key's versions are never split across payloads. */
const FRAME_BYTES_MAX = 2 ** 31 - 1;
const CHUNK_BYTES_MAX = 1024 * 1024;

interface WriteOptions extends SnapshotOptions {
  readonly onCopied?: OnCopied;
  /** A monotonic clock, which limits how long reads from the disk block the thread. */
  readonly now?: () => number;
}

/**
 * Streams a snapshot of `store` in chunks of at most 1 MiB. Calls `unpin` when the stream ends or its `return` is called, even if
 * iteration never started.
 */
export function writeSnapshot(
  store: MvccStore,
  header: SnapshotHeader,
  unpin: () => void,
  options: WriteOptions = {},
): AsyncGenerator<Uint8Array, void, undefined> {
  const chunks = chunksOf(store, header, unpin, options);
  // `return` on an unstarted generator does not run its `finally` block, so unpin explicitly.
  const giveUp = chunks.return.bind(chunks);
  chunks.return = async (value) => {
    unpin();
    return await giveUp(value);
  };
  return chunks;
}

async function* chunksOf(
  store: MvccStore,
  header: SnapshotHeader,
  unpin: () => void,
  { reusesBuffers = false, onCopied, now }: WriteOptions,
): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    yield MAGIC;
    let position = MAGIC.length;
    for (const payload of snapshotPayloads(store, header)) {
      const start = position + FRAME_HEAD_BYTES;
      for await (const chunk of frameOf(payload, (item, offset) => onCopied?.(item, start + offset), now)) {
        position += chunk.length;
        yield reusesBuffers ? chunk : Buffer.from(chunk);
      }
    }
  } finally {
    unpin();
  }
}

/** The length and checksum come first, so a payload of several parts is encoded twice instead of being held in memory. */
async function* frameOf(
  payload: Payload,
  onCopied: OnCopied,
  now: WriteOptions['now'],
): AsyncGenerator<Uint8Array, void, undefined> {
  let [length, checksum] = [0, 0];
  let only: Buffer | undefined;
  for await (const part of payloadParts(payload(onCopied), now)) {
    if (length > 0) await nextTurn();
    only = length === 0 ? part : undefined;
    length += part.length;
    checksum = crc32(part, checksum);
  }
  const head = Buffer.alloc(FRAME_HEAD_BYTES);
  head.writeUInt32LE(length, 0);
  head.writeUInt32LE(checksum, 4);
  yield head;
  for await (const part of only === undefined ? payloadParts(payload(), now) : [only]) {
    for (let at = 0; at < part.length; at += CHUNK_BYTES_MAX) yield part.subarray(at, at + CHUNK_BYTES_MAX);
    await nextTurn();
  }
}

/**
 * Builds a store from a snapshot stream. With an archive, large values are read from `source`, a stored copy of the stream.
 * @throws RangeError if the stream is truncated or corrupt
 */
export async function readSnapshot(
  chunks: AsyncIterable<Uint8Array>,
  archive?: VersionArchive,
  source?: ByteSource,
): Promise<{ readonly store: MvccStore; readonly header: SnapshotHeader }> {
  const loader = new SnapshotLoader(archive);
  const reader = new ChunkReader(chunks);
  if (!(await reader.take(MAGIC.length)).equals(MAGIC)) throw new RangeError('snapshot: unknown format');
  for (let position = MAGIC.length; ;) {
    const head = await reader.take(FRAME_HEAD_BYTES);
    if (head.length === 0) return loader.finish();
    if (head.length < FRAME_HEAD_BYTES) throw new RangeError('snapshot: truncated');
    const length = head.readUInt32LE(0);
    if (length > FRAME_BYTES_MAX) throw new RangeError('snapshot: frame too large');
    const payload = await reader.take(length);
    if (payload.length < length) throw new RangeError('snapshot: truncated');
    if (crc32(payload) !== head.readUInt32LE(4)) throw new RangeError('snapshot: checksum mismatch');
    loader.add(payload, source && { source, position: position + FRAME_HEAD_BYTES });
    position += FRAME_HEAD_BYTES + length;
  }
}
