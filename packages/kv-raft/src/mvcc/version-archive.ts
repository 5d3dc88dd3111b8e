import { Buffer } from 'node:buffer';
import { BinaryReader, BinaryWriter } from '../codec/binary.ts';
import { checksumOf, extentOf, type ByteSource, type Extent, type Place, type StoredBytes } from '../codec/extent.ts';
import { SlabAllocator } from '../codec/slab-allocator.ts';
import { Archived, ArchivedVersion, readVersion, sizeOf, writeVersion, type Version } from './version.ts';

/** Minimum size of a run. A run costs about 100 bytes of heap, and each key keeps up to this many unarchived bytes in memory. */
const RUN_BYTES_MIN = 4096;
/** A value of this size is archived as soon as it is written. A smaller one costs little more than its ArchivedVersion would. */
const VALUE_BYTES_MIN = 512;

/** Consecutive small, superseded versions of one key, stored off the heap in the snapshot encoding. */
export class Run extends Archived {
  /** The revision of the run's first version. */
  readonly main: number;
  readonly count: number;
  /** The versions' contribution to the store's size. */
  readonly sizeBytes: number;

  constructor(versions: readonly Version[], extent: Extent) {
    super(extent);
    this.main = (versions[0] as Version).main;
    this.count = versions.length;
    this.sizeBytes = versions.reduce((sum, each) => sum + sizeOf(each), 0);
  }

  unpack(key: string): Version[] {
    const reader = new BinaryReader(this.bytes());
    return Array.from({ length: this.count }, () => readVersion(reader, key));
  }
}

export const isRun = (entry: Version | Run): entry is Run => entry instanceof Run;

/** Holds a run until a snapshot does. The WAL has its versions too, but neither together nor in this encoding. */
class UnsavedRun implements ByteSource {
  readonly #bytes: Buffer;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  retain(): void {}

  release(): void {}

  read(): Buffer {
    return this.#bytes;
  }

  readAll(extents: readonly Extent[]): readonly Buffer[] {
    return extents.map(() => this.#bytes);
  }
}

interface VersionArchiveOptions {
  readonly runBytesMin?: number;
  readonly valueBytesMin?: number;
}

/**
 * Keeps data off the heap: each large value, and runs of small versions once they are superseded. It writes nothing. A value is read
 * from its entry in the WAL, and later from the latest snapshot.
 */
export class VersionArchive implements Disposable {
  readonly runBytesMin: number;
  readonly #valueBytesMin: number;
  readonly #writer = new BinaryWriter();
  readonly #slabs = new SlabAllocator();
  /** The number of items in each retained source. */
  readonly #counts = new Map<ByteSource, number>();
  #savedBytes = 0;
  #isDisposed = false;

  constructor(options: VersionArchiveOptions = {}) {
    this.runBytesMin = options.runBytesMin ?? RUN_BYTES_MIN;
    this.#valueBytesMin = options.valueBytesMin ?? VALUE_BYTES_MIN;
  }

  /** The heap that archiving values saves. Each still counts with the minimum size, for its bookkeeping. */
  get savedBytes(): number {
    return this.#savedBytes;
  }

  /** Archives a version whose `value` is a view of `stored`. @returns undefined if the value must stay in memory */
  keep(version: Omit<Version, 'value'>, value: Buffer, stored: StoredBytes | undefined): ArchivedVersion | undefined {
    const extent = value.length < this.#valueBytesMin ? undefined : stored && extentOf(value, stored);
    return extent && this.keepAt(version, extent);
  }

  keepAt(version: Omit<Version, 'value'>, value: Extent): ArchivedVersion {
    this.#count(value.source, 1);
    this.#savedBytes += value.length - this.#valueBytesMin;
    return new ArchivedVersion(version, value);
  }

  /** `end` is where the versions end in the snapshot that they were loaded from, if any. */
  pack(versions: readonly Version[], end?: Place): Run {
    this.#writer.reset();
    for (const version of versions) writeVersion(this.#writer, version);
    const encoded = this.#writer.view();
    const { length } = encoded;
    const source = end?.source ?? new UnsavedRun(this.#slabs.copy(Buffer.from(encoded)));
    this.#count(source, 1);
    return new Run(versions, {
      source,
      position: (end?.position ?? length) - length,
      length,
      checksum: checksumOf(encoded),
    });
  }

  /** Reads an item from a newer copy from now on. */
  move(item: Archived, source: ByteSource, position: number): void {
    if (item.isReleased || this.#isDisposed) return;
    this.#count(source, 1);
    this.#count(item.source, -1);
    item.source = source;
    item.position = position;
  }

  release(entry: Version | Archived): void {
    if (!(entry instanceof Archived)) return;
    entry.isReleased = true;
    this.#count(entry.source, -1);
    if (entry instanceof ArchivedVersion) this.#savedBytes -= entry.length - this.#valueBytesMin;
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    for (const source of this.#counts.keys()) source.release();
    this.#counts.clear();
  }

  #count(source: ByteSource, change: 1 | -1): void {
    const before = this.#counts.get(source) ?? 0;
    if (before === 0) source.retain();
    this.#counts.set(source, before + change);
    if (before + change > 0) return;
    this.#counts.delete(source);
    source.release();
  }
}
