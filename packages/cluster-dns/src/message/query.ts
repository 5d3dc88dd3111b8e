// This codec is naru's own. dns-packet 5.6.1 costs the same CPU time, but does not compress names, so only a third as many addresses
// fit in a response. It also splits a label that contains a dot, and alters a question that is not UTF-8 or has an unknown class.
// Repairing that would take most of this codec, so the tests use dns-packet as an oracle instead.
import { CLASS_IN, LABEL_BYTES_MAX, NAME_BYTES_MAX, recordTypes, type Name } from './resource-record.ts';

/**
 * A DNS query (RFC 1035, section 4.1):
 *
 *     message  = id:16 flags:16 qdcount:16 ancount:16 nscount:16 arcount:16 question* record*
 *     flags    = qr:1 opcode:4 aa:1 tc:1 rd:1 ra:1 z:3 rcode:4
 *     question = name type:16 class:16
 *     record   = name type:16 class:16 ttl:32 rdlength:16 rdata
 *     name     = (length:8 byte{length})* (0:8 | 11:2 offset:14)
 *
 * In an OPT record (RFC 6891), class is the maximum UDP payload size and ttl is `rcode:8 version:8 do:1 z:15`.
 */
export interface Query {
  readonly message: Buffer;
  /** Whether the message could not be parsed beyond its header; the question fields are then empty. */
  readonly isMalformed: boolean;
  readonly id: number;
  readonly flags: number;
  readonly opcode: number;
  readonly recursionDesired: boolean;
  /** The raw question section, including type and class, which the response echoes. */
  readonly question: Buffer;
  readonly name: Name;
  readonly type: number;
  readonly class: number;
  readonly edns: { readonly udpSize: number; readonly version: number; readonly dnssecOk: boolean } | undefined;
  /** Whether the response is for this client alone: the query has a client subnet, or a record such as a signature. */
  readonly isPersonal: boolean;
}

/** A record whose data is not decoded. It lies between the offsets `start` and `end` of its message. */
export interface RawRecord {
  readonly name: Name;
  readonly type: number;
  readonly class: number;
  readonly ttl: number;
  readonly start: number;
  readonly end: number;
}

export const HEADER_BYTES = 12;
/** The EDNS buffer size that avoids IP fragmentation, as recommended by DNS Flag Day 2020. */
export const EDNS_UDP_BYTES = 1232;
/** The tag of a name compression pointer. Pointers must point backward, which rules out endless loops. */
const POINTER = 0xc0;
/** A name has at most this many labels. The limit keeps the cost of a message linear in its size. */
const POINTERS_MAX = 127;
/** The EDNS option code of RFC 7871. */
const CLIENT_SUBNET = 8;

export class MessageError extends Error {
  override readonly name = 'MessageError';
}

/** Decodes the name at `offset`; `end` is the offset just after it. @throws MessageError */
export function readName(message: Buffer, offset: number): { readonly name: Name; readonly end: number } {
  const labels: string[] = [];
  let at = offset;
  let end: number | undefined;
  let bytes = 1;
  let pointers = 0;
  let earliest = offset;
  for (;;) {
    const length = message[at];
    if (length === undefined) throw new MessageError('truncated name');
    if (length >= POINTER) {
      const low = message[at + 1];
      if (low === undefined) throw new MessageError('truncated name');
      end ??= at + 2;
      const target = ((length & ~POINTER) << 8) | low;
      if (target >= earliest || target < HEADER_BYTES)
        throw new MessageError('compression pointer must point to an earlier name');
      if (++pointers > POINTERS_MAX) throw new MessageError('too many compression pointers');
      at = earliest = target;
      continue;
    }
    if (length > LABEL_BYTES_MAX) throw new MessageError('unknown label type');
    if (length === 0) return { name: labels, end: end ?? at + 1 };
    bytes += length + 1;
    if (bytes > NAME_BYTES_MAX) throw new MessageError('name is too long');
    if (at + 1 + length > message.length) throw new MessageError('truncated name');
    labels.push(message.toString('latin1', at + 1, at + 1 + length));
    at += length + 1;
  }
}

/** @throws MessageError */
export function readRecord(message: Buffer, offset: number): RawRecord {
  const { name, end: at } = readName(message, offset);
  const start = at + 10;
  const end = start > message.length ? start : start + message.readUInt16BE(at + 8);
  if (end > message.length) throw new MessageError('truncated record');
  const type = message.readUInt16BE(at);
  return { name, type, class: message.readUInt16BE(at + 2), ttl: message.readUInt32BE(at + 4), start, end };
}

/** A map key for a raw question section. Only ASCII letters have a case (RFC 4343), and only those of the name. */
export function questionKey(question: Buffer): string {
  const text = question.toString('latin1');
  return text.slice(0, -4).replaceAll(/[A-Z]+/gu, (letters) => letters.toLowerCase()) + text.slice(-4);
}

/** Decodes a query. Returns undefined for a response or a truncated header, which must not be answered. */
export function readQuery(message: Buffer): Query | undefined {
  if (message.length < HEADER_BYTES) return undefined;
  const flags = message.readUInt16BE(2);
  // Ignore responses (QR flag set); replying to them could create a packet loop.
  if ((flags & 0x8000) !== 0) return undefined;
  const header = {
    message,
    flags,
    isMalformed: false,
    id: message.readUInt16BE(0),
    opcode: (flags >> 11) & 0xf,
    recursionDesired: (flags & 0x100) !== 0,
  };
  const nothing = {
    ...header,
    question: Buffer.alloc(0),
    name: [],
    type: 0,
    class: 0,
    edns: undefined,
    isPersonal: false,
  };
  if (header.opcode !== 0) return nothing;
  try {
    return { ...header, ...readQuestion(message) };
  } catch (error) {
    if (error instanceof MessageError) return { ...nothing, isMalformed: true };
    throw error;
  }
}

function readQuestion(message: Buffer): Pick<Query, 'question' | 'name' | 'type' | 'class' | 'edns' | 'isPersonal'> {
  if (message.readUInt16BE(4) !== 1) throw new MessageError('query must have exactly one question');
  const { name, end } = readName(message, HEADER_BYTES);
  if (end + 4 > message.length) throw new MessageError('truncated question');
  const records = [6, 8, 10].reduce((sum, at) => sum + message.readUInt16BE(at), 0);
  return {
    question: message.subarray(HEADER_BYTES, end + 4),
    name,
    type: message.readUInt16BE(end),
    class: message.readUInt16BE(end + 2),
    ...readEdns(message, end + 4, records),
  };
}

function readEdns(message: Buffer, start: number, records: number): Pick<Query, 'edns' | 'isPersonal'> {
  let at = start;
  for (let i = 0; i < records; i++) {
    const record = readRecord(message, at);
    if (record.type === recordTypes.OPT)
      return {
        edns: { udpSize: record.class, version: (record.ttl >>> 16) & 0xff, dnssecOk: (record.ttl & 0x8000) !== 0 },
        isPersonal: records > 1 || hasOption(message, record, CLIENT_SUBNET),
      };
    at = record.end;
  }
  return { edns: undefined, isPersonal: records > 0 };
}

/** The data of an OPT record is `(code:16 length:16 byte{length})*`. */
function hasOption(message: Buffer, { start, end }: RawRecord, code: number): boolean {
  for (let at = start; at + 4 <= end; at += 4 + message.readUInt16BE(at + 2))
    if (message.readUInt16BE(at) === code) return true;
  return false;
}

/** Encodes a recursive query with EDNS and message ID 0. */
export function writeQuery({ name, type }: { readonly name: Name; readonly type: number }): Buffer {
  const labels = name.flatMap((label) => [Buffer.from([label.length]), Buffer.from(label, 'latin1')]);
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt16BE(0x100, 2);
  header.writeUInt16BE(1, 4);
  header.writeUInt16BE(1, 10);
  const tail = Buffer.alloc(1 + 4 + 11);
  tail.writeUInt16BE(type, 1);
  tail.writeUInt16BE(CLASS_IN, 3);
  tail.writeUInt16BE(recordTypes.OPT, 6);
  tail.writeUInt16BE(EDNS_UDP_BYTES, 8);
  return Buffer.concat([header, ...labels, tail]);
}
