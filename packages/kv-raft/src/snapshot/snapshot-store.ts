import { join } from 'node:path';
import type { ByteSource } from '../codec/extent.ts';
import { GrowingBuffer } from '../codec/growing-buffer.ts';
import type { StateMachine } from '../consensus.ts';
import { readFileChunks, type Disk, type DiskFile } from '../disk/disk.ts';
import { FileSources } from '../disk/file-sources.ts';
import type { SnapshotMark } from '../wal/record.ts';
import { BlockIndex } from './block-index.ts';
import { decodeSnapshot, encodeSnapshot, headerBytes, type SnapshotHeader } from './snapshot-file.ts';

const snapshotPattern = /^([0-9a-f]{16})-([0-9a-f]{16})\.snap$/u;
const READ_BYTES = 256 << 10;
/** A snapshot is synced in steps of this size, because a sync of the log waits for what the disk is already writing. */
const SYNC_BYTES = 512 << 10;

function snapshotName(mark: SnapshotMark): string {
  const hex = (value: number): string => value.toString(16).padStart(16, '0');
  return `${hex(mark.term)}-${hex(mark.index)}.snap`;
}

interface SaveOptions {
  /** Called before each step of `bytes`. It may throw to give up. */
  readonly beforeWrite?: (writtenBytes: number, bytes: number) => Promise<void> | void;
  /** Called with the stored copy of the chunks. It must retain the source at once to use it. */
  readonly onSaved?: ((source: ByteSource) => void) | undefined;
}

/** Closes the file. @returns the size of the file */
async function writeInSteps(
  file: DiskFile,
  pieces: AsyncIterable<Uint8Array>,
  { beforeWrite }: SaveOptions,
): Promise<number> {
  const pending = new GrowingBuffer();
  let position = 0;
  const flush = async (): Promise<void> => {
    await beforeWrite?.(position, pending.length);
    await file.write(pending.view(), position);
    await file.datasync();
    position += pending.length;
    pending.reset();
  };
  try {
    for await (const piece of pieces) if (pending.raw(piece).length >= SYNC_BYTES) await flush();
    await flush();
    return position;
  } finally {
    await file.close();
  }
}

/** Manages the snapshot files in a directory. A file is renamed to its final name only once it is complete and synced. */
export class SnapshotStore {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #sources: FileSources;
  #temporary = 0;

  constructor(options: { readonly disk: Disk; readonly directory: string; readonly sources?: FileSources }) {
    this.#sources = options.sources ?? new FileSources(options.disk);
    this.#disk = options.disk;
    this.#directory = options.directory;
  }

  /** Creates the directory and removes temporary files left by a crash. */
  async start(): Promise<void> {
    await this.#disk.makeDirectory(this.#directory);
    for (const name of await this.#disk.list(this.#directory))
      if (name.endsWith('.tmp')) await this.#disk.remove(join(this.#directory, name));
  }

  /** Lists the snapshots, newest first. */
  async list(): Promise<SnapshotMark[]> {
    const marks: SnapshotMark[] = [];
    for (const name of await this.#disk.list(this.#directory)) {
      const match = snapshotPattern.exec(name);
      if (match === null) continue;
      marks.push({ term: Number.parseInt(match[1] ?? '', 16), index: Number.parseInt(match[2] ?? '', 16) });
    }
    return marks.sort((a, b) => b.index - a.index || b.term - a.term);
  }

  /** Writes a snapshot durably and resolves with its size. A failed write leaves no file. `chunks` is closed in either case. */
  async save(header: SnapshotHeader, chunks: AsyncIterable<Uint8Array>, options: SaveOptions = {}): Promise<number> {
    const path = join(this.#directory, snapshotName(header));
    const temporaryPath = `${path}.${++this.#temporary}.tmp`;
    const blocks = new BlockIndex(headerBytes(header));
    const source = this.#sources.of(path, { temporaryPath, read: blocks.read });
    try {
      const file = await this.#disk.create(temporaryPath, { syncsEachWrite: true });
      const pieces = encodeSnapshot(header, chunks, (bytes) => blocks.add(bytes));
      const size = await writeInSteps(file, pieces, options);
      // Opened before the rename, because the leader's snapshot of the same index may take the name, and has other blocks.
      source.retain();
      using _ = { [Symbol.dispose]: () => source.release() };
      await this.#disk.rename(temporaryPath, path);
      await this.#disk.syncDirectory(this.#directory);
      options.onSaved?.(source);
      return size;
    } catch (error) {
      // The iteration may not have started.
      await chunks[Symbol.asyncIterator]().return?.();
      await this.#disk.remove(temporaryPath);
      throw error;
    }
  }

  /** Streams a snapshot file's raw bytes. */
  async *readBytes(mark: SnapshotMark): AsyncGenerator<Uint8Array> {
    const file = await this.#disk.open(join(this.#directory, snapshotName(mark)));
    try {
      yield* readFileChunks(file, READ_BYTES);
    } finally {
      await file.close();
    }
  }

  /** Loads a snapshot into a state machine. @throws DecodeError if it is corrupt */
  async restore(
    mark: SnapshotMark,
    machine: Pick<StateMachine<unknown>, 'restore'>,
  ): Promise<{ readonly header: SnapshotHeader; readonly bytes: number }> {
    const file = this.readBytes(mark);
    try {
      const { header, chunks } = await decodeSnapshot(file);
      const blocks = new BlockIndex(headerBytes(header));
      const source = this.#sources.of(join(this.#directory, snapshotName(mark)), { read: blocks.read });
      await machine.restore(indexed(chunks, blocks), source);
      return { header, bytes: blocks.streamBytes };
    } finally {
      await file.return(undefined);
    }
  }

  async remove(isObsolete: (mark: SnapshotMark) => boolean): Promise<void> {
    for (const mark of await this.list())
      if (isObsolete(mark)) await this.#disk.remove(join(this.#directory, snapshotName(mark)));
  }
}

async function* indexed(chunks: AsyncIterable<Uint8Array>, blocks: BlockIndex): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    blocks.add(chunk.length);
    yield chunk;
  }
}
