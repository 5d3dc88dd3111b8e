import { createRequire } from 'node:module';
import type * as Protobuf from 'protobufjs';
import { permissionTypes } from '../auth/permission.ts';

/*
 * The buckets of an etcd 3.4 to 3.6 database that a backup needs. Integers in keys and plain values are big-endian.
 *
 *   key        revision ['t': a tombstone] -> KeyValue        revision := main:u64 '_' sub:u64
 *   meta       finishedCompactRev, scheduledCompactRev -> revision
 *   lease      id:i64 -> Lease
 *   auth       authEnabled -> u8, authRevision -> u64
 *   authUsers  name -> User
 *   authRoles  name -> Role
 */
const PROTO = `
  syntax = "proto3";
  message KeyValue { bytes key = 1; int64 create = 2; int64 mod = 3; int64 version = 4; bytes value = 5; int64 lease = 6; }
  message Lease { int64 id = 1; int64 ttl = 2; }
  message UserOptions { bool noPassword = 1; }
  message User { string name = 1; string password = 2; repeated string roles = 3; UserOptions options = 4; }
  enum PermissionType { ${permissionTypes.map((name, i) => `${name} = ${i};`).join(' ')} }
  message Permission { PermissionType permission = 1; bytes key = 2; bytes end = 3; }
  message Role { string name = 1; repeated Permission permissions = 2; }
`;

/** The decoded protobuf records. 64-bit integers are decimal strings. */
interface Records {
  readonly KeyValue: Readonly<Record<'key' | 'value', Buffer> & Record<'create' | 'mod' | 'version' | 'lease', string>>;
  readonly Lease: { readonly id: string; readonly ttl: string };
  readonly User: {
    readonly name: string;
    readonly password: string;
    readonly roles: readonly string[];
    readonly options: { readonly noPassword: boolean } | null;
  };
  readonly Role: {
    readonly name: string;
    readonly permissions: readonly {
      readonly permission: (typeof permissionTypes)[number];
      readonly key: Buffer;
      readonly end: Buffer;
    }[];
  };
}

export const FINISHED_COMPACTION = 'finishedCompactRev';
export const SCHEDULED_COMPACTION = 'scheduledCompactRev';
export const AUTH_ENABLED = 'authEnabled';
export const AUTH_REVISION = 'authRevision';

const REVISION_BYTES = 17;
const TOMBSTONE_MARK = 0x74;

export function encodeRevision(main: number, sub: number): Buffer {
  const bytes = Buffer.alloc(REVISION_BYTES, '_');
  bytes.writeBigUInt64BE(BigInt(main), 0);
  bytes.writeBigUInt64BE(BigInt(sub), 9);
  return bytes;
}

/** @throws Error if the bytes are not a valid revision */
export function decodeRevision(bytes: Buffer): {
  readonly main: number;
  readonly sub: number;
  readonly isTombstone: boolean;
} {
  const isTombstone = bytes.length === REVISION_BYTES + 1 && bytes[REVISION_BYTES] === TOMBSTONE_MARK;
  if (bytes.length !== REVISION_BYTES && !isTombstone) throw new Error('the etcd snapshot has an invalid revision');
  return { main: toCount(bytes.readBigUInt64BE(0)), sub: toCount(bytes.readBigUInt64BE(9)), isTombstone };
}

/** Converts a 64-bit integer to a number. @throws Error if it is negative or not a safe integer */
export function toCount(value: bigint | string): number {
  const count = Number(value);
  if (count < 0 || !Number.isSafeInteger(count))
    throw new Error(`the etcd snapshot has an out-of-range integer ${value}: must be between 0 and 2^53 - 1`);
  return count;
}

/** The protobuf records in etcd's database. */
export class EtcdRecords {
  readonly #root: Protobuf.Root;

  private constructor(root: Protobuf.Root) {
    this.#root = root;
  }

  /** Loads protobufjs lazily, because a running member may never need it. */
  static async load(): Promise<EtcdRecords> {
    const protobuf = createRequire(import.meta.url)('#protobufjs') as typeof Protobuf;
    return new EtcdRecords(protobuf.parse(PROTO).root);
  }

  /** @throws Error if the bytes are not a valid `name` record */
  decode<T extends keyof Records>(name: T, bytes: Buffer): Records[T] {
    const type = this.#root.lookupType(name);
    try {
      const options = { longs: String, enums: String, bytes: Buffer, defaults: true };
      return type.toObject(type.decode(bytes), options) as Records[T];
    } catch (cause) {
      throw new Error(`the etcd snapshot is damaged: a ${name} record cannot be decoded`, { cause });
    }
  }

  encode<T extends keyof Records>(name: T, record: Records[T]): Buffer {
    const type = this.#root.lookupType(name);
    const bytes = type.encode(type.fromObject(record)).finish();
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }
}
