import type { Buffer } from 'node:buffer';
import { BinaryReader, BinaryWriter } from '../codec/binary.ts';
import { readVersion, sizeOf, writeVersion, type Version } from './version.ts';

/** Minimum size of a run. A run costs about 100 bytes of heap, and each key keeps up to this many unarchived bytes in memory. */
const RUN_BYTES_MIN = 4096;

/** Off-heap byte storage. It need not be durable, because the WAL and snapshots hold the same versions. */
export interface Scratch extends Disposable {
  /** Stores a copy of `bytes`. @returns its position */
  append(bytes: Buffer): number;
  /** Returns stored bytes, valid until the next read. */
  read(position: number, length: number): Buffer;
  release(position: number, length: number): void;
}

/** Consecutive superseded versions of one key, stored off the heap in the snapshot encoding. */
export class Run {
  /** The revision of the run's first version. */
  readonly main: number;
  readonly count: number;
  /** The versions' contribution to the store's size. */
  readonly sizeBytes: number;
  readonly #scratch: Scratch;
  readonly #position: number;
  readonly #length: number;

  constructor(versions: readonly Version[], encoded: Buffer, scratch: Scratch) {
    this.main = (versions[0] as Version).main;
    this.count = versions.length;
    this.sizeBytes = versions.reduce((sum, each) => sum + sizeOf(each), 0);
    this.#scratch = scratch;
    this.#position = scratch.append(encoded);
    this.#length = encoded.length;
  }

  encoded(): Buffer {
    return this.#scratch.read(this.#position, this.#length);
  }

  unpack(key: string): Version[] {
    const reader = new BinaryReader(this.encoded());
    return Array.from({ length: this.count }, () => readVersion(reader, key));
  }

  release(): void {
    this.#scratch.release(this.#position, this.#length);
  }
}

export const isRun = (entry: Version | Run): entry is Run => entry instanceof Run;

/** Moves superseded versions off the heap. Only historical reads, lagging watchers and snapshots read them back. */
export class VersionArchive implements Disposable {
  readonly runBytesMin: number;
  readonly #scratch: Scratch;
  readonly #writer = new BinaryWriter();

  constructor(scratch: Scratch, { runBytesMin = RUN_BYTES_MIN }: { readonly runBytesMin?: number } = {}) {
    this.#scratch = scratch;
    this.runBytesMin = runBytesMin;
  }

  pack(versions: readonly Version[]): Run {
    this.#writer.reset();
    for (const version of versions) writeVersion(this.#writer, version);
    return new Run(versions, this.#writer.view(), this.#scratch);
  }

  [Symbol.dispose](): void {
    this.#scratch[Symbol.dispose]();
  }
}
