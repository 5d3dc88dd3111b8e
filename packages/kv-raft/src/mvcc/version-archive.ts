import { Buffer } from 'node:buffer';
import { BinaryReader, BinaryWriter } from '../codec/binary.ts';
import { ArchivedVersion, readVersion, sizeOf, writeVersion, type ValueSource, type Version } from './version.ts';

/** Minimum size of a run. A run costs about 100 bytes of heap, and each key keeps up to this many unarchived bytes in memory. */
const RUN_BYTES_MIN = 4096;
/** A value of this size is archived as soon as it is written. A smaller one costs little more than its ArchivedVersion would. */
const VALUE_BYTES_MIN = 512;
/** The cache holds the values that were read last. Beyond it, the kernel's page cache keeps as much as there is room for. */
const CACHE_BYTES = 2 << 20;
/** Limits of one step of defragmentation. */
const STEP_VALUES = 1000;
const STEP_BYTES = 256 << 10;

/** Off-heap byte storage. It need not be durable, because the WAL and snapshots hold the same versions. */
export interface Scratch extends Disposable {
  /** Stores a copy of `bytes`. @returns its position */
  append(bytes: Buffer): number;
  /** Returns stored bytes, valid until the next read. */
  read(position: number, length: number): Buffer;
  release(position: number, length: number): void;
  /** Whether these bytes keep several times their size from being reused. */
  isFragment(position: number, length: number): boolean;
}

/** Consecutive small, superseded versions of one key, stored off the heap in the snapshot encoding. */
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

interface VersionArchiveOptions {
  readonly runBytesMin?: number;
  readonly valueBytesMin?: number;
  readonly cacheBytes?: number;
}

/** Moves data off the heap: each large value, and runs of small versions once they are superseded. */
export class VersionArchive implements ValueSource, Disposable {
  readonly runBytesMin: number;
  readonly #valueBytesMin: number;
  readonly #scratch: Scratch;
  readonly #writer = new BinaryWriter();
  readonly #archived = new Set<ArchivedVersion>();
  /** The versions that the current pass of defragmentation has yet to check. */
  #unchecked: ArchivedVersion[] = [];
  /** Filled from the start, and emptied as a whole when it is full. */
  readonly #cache: Buffer;
  readonly #cacheOffsets = new Map<ArchivedVersion, number>();
  #cacheEnd = 0;
  #savedBytes = 0;

  constructor(scratch: Scratch, options: VersionArchiveOptions = {}) {
    this.#scratch = scratch;
    this.runBytesMin = options.runBytesMin ?? RUN_BYTES_MIN;
    this.#valueBytesMin = options.valueBytesMin ?? VALUE_BYTES_MIN;
    this.#cache = Buffer.allocUnsafeSlow(options.cacheBytes ?? CACHE_BYTES);
  }

  /** The heap that archiving values saves. Each still counts with the minimum size, for its bookkeeping. */
  get savedBytes(): number {
    return this.#savedBytes;
  }

  /** Returns the form in which the store keeps a new version. `bytes` is its value, if the caller already has it as a Buffer. */
  keep(version: Version, bytes?: Buffer): Version {
    if (version.value.length < this.#valueBytesMin) return version;
    const position = this.#scratch.append(bytes ?? Buffer.from(version.value, 'latin1'));
    const archived = new ArchivedVersion(version, position, this);
    this.#archived.add(archived);
    this.#savedBytes += archived.valueLength - this.#valueBytesMin;
    return archived;
  }

  bytesOf(version: ArchivedVersion): Buffer {
    const offset = this.#cacheOffsets.get(version);
    if (offset !== undefined) return this.#cache.subarray(offset, offset + version.valueLength);
    const bytes = this.#scratch.read(version.position, version.valueLength);
    if (bytes.length > this.#cache.length) return bytes;
    if (this.#cacheEnd + bytes.length > this.#cache.length) {
      this.#cacheOffsets.clear();
      this.#cacheEnd = 0;
    }
    this.#cacheOffsets.set(version, this.#cacheEnd);
    this.#cacheEnd += bytes.copy(this.#cache, this.#cacheEnd);
    return bytes;
  }

  release(entry: Version | Run): void {
    if (isRun(entry)) entry.release();
    else if (entry instanceof ArchivedVersion && this.#archived.delete(entry)) {
      this.#scratch.release(entry.position, entry.valueLength);
      this.#savedBytes -= entry.valueLength - this.#valueBytesMin;
    }
  }

  /**
   * Moves some values that have outlived their neighbors, which would otherwise each hold a page of the scratch file indefinitely.
   * @returns whether the pass has more steps
   */
  defragmentStep(): boolean {
    if (this.#unchecked.length === 0) this.#unchecked = [...this.#archived];
    for (let count = 0, bytes = 0; count < STEP_VALUES && bytes < STEP_BYTES; count++) {
      const version = this.#unchecked.pop();
      if (version === undefined) break;
      const { position, valueLength } = version;
      if (!this.#archived.has(version) || !this.#scratch.isFragment(position, valueLength)) continue;
      version.position = this.#scratch.append(this.#scratch.read(position, valueLength));
      this.#scratch.release(position, valueLength);
      bytes += valueLength;
    }
    return this.#unchecked.length > 0;
  }

  pack(versions: readonly Version[]): Run {
    this.#writer.reset();
    for (const version of versions) writeVersion(this.#writer, version);
    return new Run(versions, this.#writer.view(), this.#scratch);
  }

  [Symbol.dispose](): void {
    this.#archived.clear();
    this.#scratch[Symbol.dispose]();
  }
}
