import { crc32c } from '../codec/crc.ts';
import { ByteReader, DecodeError, type ByteWriter } from '../codec/bytes.ts';
import type { Entry, HardState } from '../raft/message.ts';

/** Identifies the member and cluster that own the WAL. Written at the start of every segment. */
export interface WalMetadata {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

/** Identifies a snapshot file by its last index and term. */
export interface SnapshotMark {
  readonly index: number;
  readonly term: number;
}

export type WalItem =
  | { readonly type: 'metadata'; readonly metadata: WalMetadata }
  | { readonly type: 'entry'; readonly entry: Entry }
  | { readonly type: 'hard-state'; readonly hardState: HardState }
  /** A snapshot created by this member is on disk. Earlier entries remain valid. */
  | { readonly type: 'snapshot'; readonly mark: SnapshotMark }
  /** A snapshot received from the leader is on disk, and replaces all earlier entries. */
  | { readonly type: 'reset'; readonly mark: SnapshotMark };

/*
 * segment    := record*
 * record     := magic:u32 length:u32 sequence:u64 crc:u32 payload        length: of the payload
 * payload    := item+                                                    crc: CRC-32C of length, sequence, payload
 * item       := 1 member-id:u64 cluster-id:u64                           metadata
 *             | 2 index:u64 term:u64 type:u8 length:u32 data             entry
 *             | 3 term:u64 vote:u64 commit:u64                           hard state
 *             | 4 index:u64 term:u64                                     snapshot
 *             | 5 index:u64 term:u64                                     reset
 *
 * All big-endian. Each record takes one write and one sync, and is written only after the previous one is durable. Therefore only
 * the last record of the last segment can be torn. Sequence numbers count records across all segments.
 */
const MAGIC = 0x4e52574c;
export const RECORD_HEADER_BYTES = 20;
/** A new record starts once the pending one exceeds this size. The last batch may overshoot it. */
export const RECORD_BYTES_TARGET = 4 << 20;
const RECORD_BYTES_MAX = 256 << 20;
const ITEM_METADATA = 1;
const ITEM_ENTRY = 2;
const ITEM_HARD_STATE = 3;
const ITEM_SNAPSHOT = 4;
const ITEM_RESET = 5;

const entryTypes = ['normal', 'conf-change'] as const;

/** Clears the writer and reserves space for a record header. */
export function beginRecord(writer: ByteWriter): void {
  writer.reset();
  writer.u32(MAGIC).u32(0).u53(0).u32(0);
}

/** Fills in the record header. @returns the record's bytes, valid until the writer is reused */
export function endRecord(writer: ByteWriter, sequence: number): Buffer {
  const bytes = writer.view();
  bytes.writeUInt32BE(bytes.length - RECORD_HEADER_BYTES, 4);
  bytes.writeUInt32BE(Math.floor(sequence / 0x1_0000_0000), 8);
  bytes.writeUInt32BE(sequence % 0x1_0000_0000, 12);
  bytes.writeUInt32BE(crc32c(bytes.subarray(RECORD_HEADER_BYTES), crc32c(bytes.subarray(4, 16))), 16);
  return bytes;
}

export function writeItem(writer: ByteWriter, item: WalItem): void {
  switch (item.type) {
    case 'metadata':
      writer.u8(ITEM_METADATA).u64(item.metadata.memberId).u64(item.metadata.clusterId);
      return;
    case 'entry':
      writeEntry(writer, item.entry);
      return;
    case 'hard-state':
      writer.u8(ITEM_HARD_STATE).u53(item.hardState.term).u64(item.hardState.vote).u53(item.hardState.commit);
      return;
    case 'snapshot':
      writer.u8(ITEM_SNAPSHOT).u53(item.mark.index).u53(item.mark.term);
      return;
    case 'reset':
      writer.u8(ITEM_RESET).u53(item.mark.index).u53(item.mark.term);
      return;
    default:
      item satisfies never;
  }
}

export function writeEntry(writer: ByteWriter, entry: Entry): void {
  writer.u8(ITEM_ENTRY).u53(entry.index).u53(entry.term).u8(entryTypes.indexOf(entry.type)).bytes(entry.data);
}

function readItem(reader: ByteReader): WalItem {
  switch (reader.u8()) {
    case ITEM_METADATA:
      return { type: 'metadata', metadata: { memberId: reader.u64(), clusterId: reader.u64() } };
    case ITEM_ENTRY: {
      const index = reader.u53();
      const term = reader.u53();
      const type = entryTypes[reader.u8()];
      if (type === undefined) throw new DecodeError('unknown entry type');
      return { type: 'entry', entry: { index, term, type, data: reader.bytes() } };
    }
    case ITEM_HARD_STATE:
      return { type: 'hard-state', hardState: { term: reader.u53(), vote: reader.u64(), commit: reader.u53() } };
    case ITEM_SNAPSHOT:
      return { type: 'snapshot', mark: { index: reader.u53(), term: reader.u53() } };
    case ITEM_RESET:
      return { type: 'reset', mark: { index: reader.u53(), term: reader.u53() } };
    default:
      throw new DecodeError('unknown item');
  }
}

/** Parses a record header; undefined if it is invalid. */
function readHeader(bytes: Buffer): { readonly length: number; readonly sequence: number } | undefined {
  if (bytes.length < RECORD_HEADER_BYTES || bytes.readUInt32BE(0) !== MAGIC) return undefined;
  const length = bytes.readUInt32BE(4);
  if (length > RECORD_BYTES_MAX) return undefined;
  return { length, sequence: bytes.readUInt32BE(8) * 0x1_0000_0000 + bytes.readUInt32BE(12) };
}

function isIntact(header: Buffer, payload: Buffer): boolean {
  return crc32c(payload, crc32c(header.subarray(4, 16))) === header.readUInt32BE(16);
}

interface WalRecord {
  readonly sequence: number;
  readonly payload: Buffer;
  /** The offset of the next record. */
  readonly end: number;
}

/** Parses the record at `offset`; undefined if it is torn or corrupt. */
export function recordAt(segment: Buffer, offset: number): WalRecord | undefined {
  const head = segment.subarray(offset, offset + RECORD_HEADER_BYTES);
  const header = readHeader(head);
  if (header === undefined) return undefined;
  const end = offset + RECORD_HEADER_BYTES + header.length;
  if (end > segment.length) return undefined;
  const payload = segment.subarray(offset + RECORD_HEADER_BYTES, end);
  return isIntact(head, payload) ? { sequence: header.sequence, payload, end } : undefined;
}

/** Visits the records from `start` up to the first that is torn or corrupt. @returns the end offset of the last intact one */
export function visitRecords(
  segment: Buffer,
  start: number,
  visitor: (record: WalRecord, offset: number) => void,
): number {
  let at = start;
  for (let record = recordAt(segment, at); record !== undefined; record = recordAt(segment, at)) {
    visitor(record, at);
    at = record.end;
  }
  return at;
}

/** The offset of the first intact record after `offset` that has a sequence number above `sequence`. */
export function findRecordAfter(segment: Buffer, offset: number, sequence: number): number | undefined {
  const magic = Buffer.alloc(4);
  magic.writeUInt32BE(MAGIC);
  for (let at = segment.indexOf(magic, offset + 1); at !== -1; at = segment.indexOf(magic, at + 1)) {
    const record = recordAt(segment, at);
    if (record !== undefined && record.sequence > sequence) return at;
  }
  return undefined;
}

/** Decodes a record's items. Entry data are views of `payload`. @throws DecodeError */
export function readItems(payload: Buffer): WalItem[] {
  const reader = new ByteReader(payload);
  const items: WalItem[] = [];
  while (reader.remaining > 0) items.push(readItem(reader));
  return items;
}
