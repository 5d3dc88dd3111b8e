import type { Buffer } from 'node:buffer';
import { BinaryReader, BinaryWriter } from '../codec/binary.ts';
import { readVersion, sizeOf, writeVersion, type Version } from './version.ts';

/** A run costs about 100 bytes of heap, and each key may have this much waiting for the next one. */
const RUN_BYTES_MIN = 4096;

/** Room for bytes outside the heap. It need not outlive the process: log and snapshots hold the same versions. */
export interface Scratch extends Disposable {
  /** Keeps a copy of `bytes`. @returns their position */
  append(bytes: Buffer): number;
  /** Valid until the next read. */
  read(position: number, length: number): Buffer;
  release(position: number, length: number): void;
}

/** Successive superseded versions of one key, kept outside the heap in the encoding of snapshots. */
export class Run {
  /** Revision of the first. */
  readonly main: number;
  readonly count: number;
  /** Their share of the store's size. */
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

/** Takes superseded versions out of the heap. Only reads of the past, lagging watchers and snapshots need them again. */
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
