import assert from 'node:assert/strict';
import { VersionArchive, type Scratch } from '../../src/mvcc/version-archive.ts';

/** Fails on any use of released bytes. */
export class MemoryScratch implements Scratch {
  readonly items = new Map<number, Buffer>();
  #next = 0;

  append(bytes: Buffer): number {
    this.items.set(this.#next, Buffer.from(bytes));
    return this.#next++;
  }

  read(position: number, length: number): Buffer {
    const bytes = this.items.get(position);
    assert(bytes?.length === length, 'only what is kept is read');
    return bytes;
  }

  release(position: number): void {
    assert(this.items.delete(position), 'bytes are released once');
  }

  /** Arbitrary, so that each compaction moves some values. */
  isFragment(position: number): boolean {
    return position % 3 === 0;
  }

  [Symbol.dispose](): void {
    this.items.clear();
  }
}

/** By default two small versions make a run, and values of a few bytes are large, so that short tests have many of both. */
export function newArchive(scratch = new MemoryScratch(), runBytesMin = 400, valueBytesMin = 2): VersionArchive {
  return new VersionArchive(scratch, { runBytesMin, valueBytesMin, cacheBytes: 16 });
}
