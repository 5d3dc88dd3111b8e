import { join } from 'node:path';
import { readFileChunks, type Disk } from '../disk/disk.ts';
import type { SnapshotMark } from '../wal/record.ts';
import { decodeSnapshot, encodeSnapshot, type SnapshotHeader } from './snapshot-file.ts';

const snapshotPattern = /^([0-9a-f]{16})-([0-9a-f]{16})\.snap$/u;
const READ_BYTES = 256 << 10;

function snapshotName(mark: SnapshotMark): string {
  const hex = (value: number): string => value.toString(16).padStart(16, '0');
  return `${hex(mark.term)}-${hex(mark.index)}.snap`;
}

interface OpenSnapshot {
  readonly header: SnapshotHeader;
  /** The caller must exhaust it or call its `return`. It throws at a corrupt block. */
  readonly chunks: AsyncGenerator<Uint8Array>;
}

/** Manages the snapshot files in a directory. A file is renamed to its final name only once it is complete and synced. */
export class SnapshotStore {
  readonly #disk: Disk;
  readonly #directory: string;
  #temporary = 0;

  constructor(options: { readonly disk: Disk; readonly directory: string }) {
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
  async save(header: SnapshotHeader, chunks: AsyncIterable<Uint8Array>): Promise<number> {
    const path = join(this.#directory, snapshotName(header));
    const temporary = `${path}.${++this.#temporary}.tmp`;
    const file = await this.#disk.create(temporary).catch(async (error: unknown) => {
      // Iteration never started, so close the stream explicitly to release its resources.
      await chunks[Symbol.asyncIterator]().return?.();
      throw error;
    });
    let position = 0;
    try {
      for await (const piece of encodeSnapshot(header, chunks)) {
        await file.write(piece, position);
        position += piece.length;
      }
      await file.datasync();
    } catch (error) {
      await file.close();
      await this.#disk.remove(temporary);
      throw error;
    }
    await file.close();
    await this.#disk.rename(temporary, path);
    await this.#disk.syncDirectory(this.#directory);
    return position;
  }

  /** Streams a snapshot file's raw bytes, as sent to another member. */
  async *readBytes(mark: SnapshotMark): AsyncGenerator<Uint8Array> {
    const file = await this.#disk.open(join(this.#directory, snapshotName(mark)));
    try {
      yield* readFileChunks(file, READ_BYTES);
    } finally {
      await file.close();
    }
  }

  /** @throws DecodeError if the header is corrupt */
  async open(mark: SnapshotMark): Promise<OpenSnapshot> {
    return await decodeSnapshot(this.readBytes(mark));
  }

  /** Deletes old snapshots, retaining the newest `keep` of those in `valid`. @returns the oldest retained snapshot */
  async prune(valid: readonly SnapshotMark[], keep: number): Promise<SnapshotMark | undefined> {
    const names = new Set(valid.map(snapshotName));
    const there = await this.list();
    const kept = there.filter((mark) => names.has(snapshotName(mark))).slice(0, keep);
    const keptNames = new Set(kept.map(snapshotName));
    const newest = kept[0];
    for (const mark of there) {
      // Keep newer files: a snapshot that was just received may not be recorded in the WAL yet.
      if (keptNames.has(snapshotName(mark)) || (newest !== undefined && mark.index > newest.index)) continue;
      await this.#disk.remove(join(this.#directory, snapshotName(mark)));
    }
    return kept.at(-1);
  }
}
