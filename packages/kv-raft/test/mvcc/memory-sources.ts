import assert from 'node:assert/strict';
import { checksumOf, type ByteSource } from '../../src/codec/extent.ts';
import { LeaseStore } from '../../src/lease/lease-store.ts';
import type { PutOperation } from '../../src/mvcc/operation.ts';
import { MvccStore } from '../../src/mvcc/store.ts';
import { VersionArchive } from '../../src/mvcc/version-archive.ts';

/** Stands in for files. Fails on any use of released bytes. */
export class MemorySources {
  readonly retained = new Set<ByteSource>();
  readBytes = 0;

  of(bytes: Uint8Array): ByteSource {
    const copy = Buffer.from(bytes);
    const source: ByteSource = {
      retain: () => void this.retained.add(source),
      release: () => assert(this.retained.delete(source), 'a source is released once'),
      read: ({ position, length, checksum }) => {
        assert(this.retained.has(source), 'released bytes are not read');
        this.readBytes += length;
        const part = copy.subarray(position, position + length);
        assert.equal(checksumOf(part), checksum);
        return part;
      },
      readAll: (extents) => extents.map((each) => source.read(each)),
    };
    return source;
  }
}

/** By default two small versions make a run, and values of a few bytes are large, so that short tests have many of both. */
export function newArchive(runBytesMin = 400, valueBytesMin = 2): VersionArchive {
  return new VersionArchive({ runBytesMin, valueBytesMin });
}

/** A store whose every put comes from a log entry of its own. */
export class LoggedStore extends MvccStore {
  readonly sources = new MemorySources();

  constructor(archive = newArchive()) {
    super(new LeaseStore(), archive);
  }

  override put(operation: PutOperation): ReturnType<MvccStore['put']> {
    this.begin({ source: this.sources.of(operation.value), position: 0, data: operation.value });
    return super.put(operation);
  }
}
