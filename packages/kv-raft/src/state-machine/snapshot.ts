/**
 * Encodes the store at one revision as a sequence of payloads. Compacted versions are omitted, so that equal stores encode the
 * same records regardless of how far physical compaction has progressed.
 *
 *   payload  = header | auth (or none) | records | end
 *   header   = 1:u8  appliedIndex:uvarint  revision:uvarint  compactRevision:varint
 *              n:uvarint (lease:i64 ttl:varint renewedIndex:uvarint)*n   n:uvarint (member:u64 alarm:u8)*n
 *   auth     = 4:u8  state, to the end of the payload: see AuthStore.encode
 *   records  = 2:u8  (key:bytes  n:uvarint version*n)*, to the end of the payload
 *   version  = see writeVersion
 *   end      = 3:u8  keys:uvarint
 */
import { Buffer } from 'node:buffer';
import { LeaseStore } from '../lease/lease-store.ts';
import { BinaryReader, BinaryWriter } from '../codec/binary.ts';
import type { Place, StoredBytes } from '../codec/extent.ts';
import { alarmTypes, type AlarmType } from './command.ts';
import { NO_END } from '../mvcc/operation.ts';
import { MvccStore } from '../mvcc/store.ts';
import { isRun, type Run, type VersionArchive } from '../mvcc/version-archive.ts';
import { Archived, ArchivedVersion, readVersion, sizeOf, writeVersion, type Version } from '../mvcc/version.ts';

const HEADER = 1;
const RECORDS = 2;
const END = 3;
const AUTH = 4;

/** Target size of a records payload. It ends after the first key that reaches this size. */
const RECORDS_BYTES = 256 * 1024;
/** A value on disk counts as at least this toward that size, which bounds the synchronous reads per payload. */
const READ_BYTES_MIN = 4096;
/** Maximum number of keys visited per payload, which bounds how long the event loop is blocked. */
const RECORDS_KEYS = 2000;
/** A part of a payload ends after the first version that reaches this size. */
const PART_BYTES = 2 * RECORDS_BYTES;

/**
 * Encodes a payload in parts, because the versions of one key can be as large as the store. A part is valid until the next one is
 * encoded. Each call gives the same bytes. It yields undefined before each read from the archive.
 */
export type Payload = (onCopied?: OnCopied) => Iterable<Buffer | undefined>;

/** Called with the offset of each archived item's copy. */
export type OnCopied = (item: Archived, offset: number) => void;

function onePart(bytes: Buffer): Payload {
  return () => [bytes];
}

interface VisibleRecord {
  readonly key: string;
  readonly versions: readonly (Version | Run)[];
}

export interface Alarm {
  readonly memberId: bigint;
  readonly alarm: AlarmType;
}

/** The part of a snapshot other than the key records. */
export interface SnapshotHeader {
  readonly appliedIndex: number;
  readonly revision: number;
  readonly compactRevision: number;
  readonly leases: readonly { readonly id: bigint; readonly ttl: number; readonly renewedIndex: number }[];
  readonly alarms: readonly Alarm[];
  /** The encoded users, roles and permissions; absent if there are none. */
  readonly auth?: Uint8Array;
}

/** Yields the payloads of `store` at the header's revision. The store may be written between payloads, but must be pinned. */
export function* snapshotPayloads(store: MvccStore, header: SnapshotHeader): Generator<Payload, void, undefined> {
  const writer = new BinaryWriter();
  writer.u8(HEADER);
  writer.uvarint(header.appliedIndex);
  writer.uvarint(header.revision);
  writer.varint(header.compactRevision);
  writer.uvarint(header.leases.length);
  for (const lease of header.leases) {
    writer.i64(lease.id);
    writer.varint(lease.ttl);
    writer.uvarint(lease.renewedIndex);
  }
  writer.uvarint(header.alarms.length);
  for (const alarm of header.alarms) {
    writer.u64(alarm.memberId);
    writer.u8(alarmTypes.indexOf(alarm.alarm) + 1);
  }
  yield onePart(writer.take());
  if (header.auth !== undefined) yield onePart(Buffer.concat([Buffer.of(AUTH), header.auth]));
  const keys = yield* recordPayloads(store, header);
  writer.u8(END);
  writer.uvarint(keys);
  yield onePart(writer.take());
}

/**
 * Yields the key records at `revision`, and returns the number of keys. Equal stores yield equal records, but may split them into
 * payloads differently. Each payload starts with a type byte.
 */
export function* recordPayloads(
  store: MvccStore,
  at: { readonly revision: number; readonly compactRevision: number },
): Generator<Payload, number, undefined> {
  const writer = new BinaryWriter();
  let keys = 0;
  for (let next: string | undefined = ''; next !== undefined;) {
    const from: string = next;
    next = undefined;
    let seen = 0;
    let bytes = 0;
    const records: VisibleRecord[] = [];
    store.visitRecords(from, NO_END, (record) => {
      if (++seen > RECORDS_KEYS || bytes >= RECORDS_BYTES) {
        next = record.key;
        return false;
      }
      const versions = record.visible(at);
      if (versions.length === 0) return true;
      records.push({ key: record.key, versions });
      for (const each of versions)
        bytes += isRun(each)
          ? each.sizeBytes
          : Math.max(sizeOf(each), each instanceof ArchivedVersion ? READ_BYTES_MIN : 0);
      return true;
    });
    keys += records.length;
    yield (onCopied) => recordParts(records, writer, onCopied);
  }
  return keys;
}

function* recordParts(
  records: readonly VisibleRecord[],
  writer: BinaryWriter,
  onCopied?: OnCopied,
): Generator<Buffer | undefined, void, undefined> {
  let partOffset = 0;
  writer.reset();
  writer.u8(RECORDS);
  for (const { key, versions } of records) {
    writer.latin1(key);
    writer.uvarint(versions.reduce((sum, each) => sum + (isRun(each) ? each.count : 1), 0));
    for (const each of versions) {
      if (writer.length >= PART_BYTES) {
        partOffset += writer.length;
        yield writer.view();
        writer.reset();
      }
      if (each instanceof Archived) yield;
      const end = isRun(each) ? writer.raw(each.bytes()).length : writeVersion(writer, each);
      if (each instanceof Archived) onCopied?.(each, partOffset + end - each.length);
    }
  }
  yield writer.view();
}

/** Builds a store from snapshot payloads. @throws RangeError if the payloads are not a valid snapshot */
export class SnapshotLoader {
  readonly #store: MvccStore;
  #header: SnapshotHeader | undefined;
  #keys = 0;
  #ended = false;

  constructor(archive?: VersionArchive) {
    this.#store = new MvccStore(new LeaseStore(), archive);
  }

  /** Without the `place` of its stored copy, the payload's values stay in memory. */
  add(payload: Uint8Array, place?: Place): void {
    if (this.#ended) throw new RangeError('snapshot: trailing data');
    const reader = new BinaryReader(payload);
    const kind = reader.u8();
    if (kind === HEADER && this.#header === undefined) this.#readHeader(reader);
    else if (kind === AUTH && this.#header !== undefined) this.#header = { ...this.#header, auth: payload.slice(1) };
    else if (kind === RECORDS && this.#header !== undefined)
      this.#readRecords(reader, place && { ...place, data: payload });
    else if (kind === END && this.#header !== undefined) {
      if (reader.uvarint() !== this.#keys) throw new RangeError('snapshot: keys are missing');
      this.#ended = true;
    } else throw new RangeError(`snapshot: unexpected payload ${kind}`);
  }

  /** @throws RangeError when the snapshot is not complete */
  finish(): { readonly store: MvccStore; readonly header: SnapshotHeader } {
    if (this.#header === undefined || !this.#ended) throw new RangeError('snapshot: incomplete');
    this.#store.finishRestore(this.#header.revision, this.#header.compactRevision);
    return { store: this.#store, header: this.#header };
  }

  #readHeader(reader: BinaryReader): void {
    const appliedIndex = reader.uvarint();
    const revision = reader.uvarint();
    const compactRevision = reader.varint();
    const leases = Array.from({ length: reader.uvarint() }, () => ({
      id: reader.i64(),
      ttl: reader.varint(),
      renewedIndex: reader.uvarint(),
    }));
    const alarms = Array.from({ length: reader.uvarint() }, () => {
      const memberId = reader.u64();
      const alarm = alarmTypes[reader.u8() - 1];
      if (alarm === undefined) throw new RangeError('snapshot: unknown alarm');
      return { memberId, alarm };
    });
    for (const lease of leases) this.#store.leases.grant(lease.id, lease.ttl, lease.renewedIndex);
    this.#header = { appliedIndex, revision, compactRevision, leases, alarms };
  }

  #readRecords(reader: BinaryReader, stored: StoredBytes | undefined): void {
    const archive = (version: Omit<Version, 'value'>, value: Buffer): Version | undefined =>
      this.#store.archive?.keep(version, value, stored);
    while (reader.remaining > 0) {
      const key = reader.latin1();
      const versions: Version[] = [];
      const places: Place[] = [];
      for (let left = reader.uvarint(); left > 0; left--) {
        if (stored !== undefined)
          places.push({ source: stored.source, position: stored.position + stored.data.length - reader.remaining });
        versions.push(readVersion(reader, key, archive));
      }
      const newest = versions.at(-1);
      if (newest === undefined) throw new RangeError('snapshot: a key without versions');
      this.#store.restoreRecord(key, versions, places);
      if (newest.version !== 0) this.#store.leases.move(key, 0n, newest.lease);
      this.#keys++;
    }
  }
}
