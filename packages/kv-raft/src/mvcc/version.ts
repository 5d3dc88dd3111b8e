import { Buffer } from 'node:buffer';
import type { BinaryReader, BinaryWriter } from '../codec/binary.ts';

/**
 * The state of one key as written at revision `main`/`sub`. Versions are immutable, so readers, watchers and snapshots can share
 * them.
 */
export interface Version {
  /** The key's bytes as a latin-1 string: one character per byte, so that strings compare as the bytes do. */
  readonly key: string;
  /** The revision of the transaction that wrote this version: etcd's mod_revision. */
  readonly main: number;
  /** The position of this change within its transaction, starting at 0. */
  readonly sub: number;
  /** The revision at which the key was created; 0 for a tombstone. */
  readonly create: number;
  /** Number of puts since the key was created, starting at 1; 0 for a tombstone. */
  readonly version: number;
  readonly lease: bigint;
  /**
   * The value's bytes as a latin-1 string. Strings live in V8's compacting heap and take half the memory of Buffers, whose native
   * memory fragments.
   */
  readonly value: string;
}

/** Holds the values of archived versions. */
export interface ValueSource {
  bytesOf(version: ArchivedVersion): Buffer;
}

/**
 * A version whose value is read from the archive on each access. The access can throw once compaction has removed the version, so a
 * holder that cannot fail takes a copy with `inMemory`.
 */
export class ArchivedVersion implements Version {
  readonly key: string;
  readonly main: number;
  readonly sub: number;
  readonly create: number;
  readonly version: number;
  readonly lease: bigint;
  readonly valueLength: number;
  /** The archive changes this when it moves the value. */
  position: number;
  readonly #source: ValueSource;

  constructor(from: Version, position: number, source: ValueSource) {
    this.key = from.key;
    this.main = from.main;
    this.sub = from.sub;
    this.create = from.create;
    this.version = from.version;
    this.lease = from.lease;
    this.valueLength = from.value.length;
    this.position = position;
    this.#source = source;
  }

  get value(): string {
    return this.bytes().toString('latin1');
  }

  /** The value without a copy on the heap, valid until the archive's next read. */
  bytes(): Buffer {
    return this.#source.bytesOf(this);
  }
}

/** Returns a version that stays readable after compaction. */
export function inMemory(from: Version | undefined): Version | undefined {
  if (!(from instanceof ArchivedVersion)) return from;
  const { key, main, sub, create, version, lease, value } = from;
  return { key, main, sub, create, version, lease, value };
}

/** The length of a value, without reading it from the archive. */
export function valueLength(version: Version): number {
  return version instanceof ArchivedVersion ? version.valueLength : version.value.length;
}

/** A copy of a value's bytes. */
export function valueBytes(version: Version): Buffer {
  return version instanceof ArchivedVersion ? Buffer.from(version.bytes()) : Buffer.from(version.value, 'latin1');
}

/** Estimated bytes per version in addition to its key and value. */
export const VERSION_OVERHEAD_BYTES = 200;

/** A version's contribution to the store's size, whether or not it is archived. */
export function sizeOf(version: Version): number {
  return version.key.length + valueLength(version) + VERSION_OVERHEAD_BYTES;
}

/**
 * Writes a version in the snapshot encoding, which omits the key:
 *
 *   version  = flags:u8 (1 has a lease)  main:uvarint  sub:uvarint  create:uvarint  version:uvarint  value:bytes  [lease:i64]
 */
export function writeVersion(writer: BinaryWriter, version: Version): void {
  writer.u8(version.lease === 0n ? 0 : 1);
  writer.uvarint(version.main);
  writer.uvarint(version.sub);
  writer.uvarint(version.create);
  writer.uvarint(version.version);
  if (version instanceof ArchivedVersion) writer.bytes(version.bytes());
  else writer.latin1(version.value);
  if (version.lease !== 0n) writer.i64(version.lease);
}

export function readVersion(reader: BinaryReader, key: string): Version {
  const flags = reader.u8();
  return {
    key,
    main: reader.uvarint(),
    sub: reader.uvarint(),
    create: reader.uvarint(),
    version: reader.uvarint(),
    value: reader.latin1(),
    lease: (flags & 1) === 0 ? 0n : reader.i64(),
  };
}
