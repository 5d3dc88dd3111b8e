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

/** Estimated bytes per version in addition to its key and value. */
export const VERSION_OVERHEAD_BYTES = 200;

/** A version's contribution to the store's size, whether or not it is archived. */
export function sizeOf(version: Version): number {
  return version.key.length + version.value.length + VERSION_OVERHEAD_BYTES;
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
  writer.latin1(version.value);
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
