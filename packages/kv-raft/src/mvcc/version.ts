import { Buffer } from 'node:buffer';
import type { BinaryReader, BinaryWriter } from '../codec/binary.ts';
import type { ByteSource, Extent } from '../codec/extent.ts';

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

/** Bytes of the store that are not on the heap. The archive changes their place when a snapshot copies them. */
export class Archived implements Extent {
  source: ByteSource;
  position: number;
  readonly length: number;
  readonly checksum: number;
  isReleased = false;

  constructor({ source, position, length, checksum }: Extent) {
    this.source = source;
    this.position = position;
    this.length = length;
    this.checksum = checksum;
  }

  /** The result is valid until the next read of archived bytes. */
  bytes(): Buffer {
    return this.source.read(this);
  }
}

/** A version whose value is read from the archive on each access. The access can throw once compaction has removed the version. */
export class ArchivedVersion extends Archived implements Version {
  readonly key: string;
  readonly main: number;
  readonly sub: number;
  readonly create: number;
  readonly version: number;
  readonly lease: bigint;

  constructor(from: Omit<Version, 'value'>, value: Extent) {
    super(value);
    this.key = from.key;
    this.main = from.main;
    this.sub = from.sub;
    this.create = from.create;
    this.version = from.version;
    this.lease = from.lease;
  }

  get value(): string {
    return this.bytes().toString('latin1');
  }
}

/** A change whose large value is still a view of its log entry, so that watchers need neither a copy nor a read. */
export class AppliedVersion implements Version {
  readonly key: string;
  readonly main: number;
  readonly sub: number;
  readonly create: number;
  readonly version: number;
  readonly lease: bigint;
  readonly view: Buffer;

  constructor(from: Omit<Version, 'value'>, view: Buffer) {
    this.key = from.key;
    this.main = from.main;
    this.sub = from.sub;
    this.create = from.create;
    this.version = from.version;
    this.lease = from.lease;
    this.view = view;
  }

  get value(): string {
    return this.view.toString('latin1');
  }
}

/** The length of a value, without reading it from the archive. */
export function valueLength(version: Version): number {
  if (version instanceof AppliedVersion) return version.view.length;
  return version instanceof ArchivedVersion ? version.length : version.value.length;
}

/** A value's bytes, which stay valid but must not be changed. */
export function valueBytes(version: Version): Buffer {
  if (version instanceof AppliedVersion) return version.view;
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
 *
 * @returns the writer's offset at the end of the value
 */
export function writeVersion(writer: BinaryWriter, version: Version): number {
  writer.u8(version.lease === 0n ? 0 : 1);
  writer.uvarint(version.main);
  writer.uvarint(version.sub);
  writer.uvarint(version.create);
  writer.uvarint(version.version);
  if (version instanceof ArchivedVersion) writer.bytes(version.bytes());
  else writer.latin1(version.value);
  const valueEnd = writer.length;
  if (version.lease !== 0n) writer.i64(version.lease);
  return valueEnd;
}

/** `archive` gets a view of the value, and may return a version that does not hold it in memory. */
export function readVersion(
  reader: BinaryReader,
  key: string,
  archive?: (version: Omit<Version, 'value'>, value: Buffer) => Version | undefined,
): Version {
  const flags = reader.u8();
  const version = {
    key,
    main: reader.uvarint(),
    sub: reader.uvarint(),
    create: reader.uvarint(),
    version: reader.uvarint(),
    lease: 0n,
    value: '',
  };
  const value = reader.view();
  if ((flags & 1) !== 0) version.lease = reader.i64();
  const archived = archive?.(version, value);
  if (archived !== undefined) return archived;
  version.value = value.toString('latin1');
  return version;
}
