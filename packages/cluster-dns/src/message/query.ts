import { CLASS_IN, recordTypes, type Name } from './resource-record.ts';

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
  /** Whether the message could not be parsed beyond its header; the question fields are then empty. */
  readonly isMalformed: boolean;
  readonly id: number;
  readonly opcode: number;
  readonly recursionDesired: boolean;
  /** The raw question section, including type and class, which the response echoes. */
  readonly question: Buffer;
  readonly name: Name;
  readonly type: number;
  readonly class: number;
  readonly edns: { readonly udpSize: number; readonly version: number; readonly dnssecOk: boolean } | undefined;
}

export const HEADER_BYTES = 12;
/** The EDNS buffer size that avoids IP fragmentation, as recommended by DNS Flag Day 2020. */
export const EDNS_UDP_BYTES = 1232;
const LABEL_BYTES_MAX = 63;
const NAME_BYTES_MAX = 255;
/** The tag of a name compression pointer. Pointers must point backward, which rules out endless loops. */
const POINTER = 0xc0;

export class MessageError extends Error {
  override readonly name = 'MessageError';
}

/** Decodes the name at `offset`; `end` is the offset just after it. @throws MessageError */
export function readName(message: Buffer, offset: number): { readonly name: Name; readonly end: number } {
  const labels: string[] = [];
  let at = offset;
  let end: number | undefined;
  let bytes = 1;
  for (;;) {
    const length = message[at];
    if (length === undefined) throw new MessageError('truncated name');
    if (length >= POINTER) {
      const low = message[at + 1];
      if (low === undefined) throw new MessageError('truncated name');
      end ??= at + 2;
      const target = ((length & ~POINTER) << 8) | low;
      if (target >= at) throw new MessageError('compression pointer must point backward');
      at = target;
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

/** Decodes a query. Returns undefined for a response or a truncated header, which must not be answered. */
export function readQuery(message: Buffer): Query | undefined {
  if (message.length < HEADER_BYTES) return undefined;
  const flags = message.readUInt16BE(2);
  // Ignore responses (QR flag set); replying to them could create a packet loop.
  if ((flags & 0x8000) !== 0) return undefined;
  const header = {
    isMalformed: false,
    id: message.readUInt16BE(0),
    opcode: (flags >> 11) & 0xf,
    recursionDesired: (flags & 0x100) !== 0,
  };
  const nothing = { ...header, question: Buffer.alloc(0), name: [], type: 0, class: 0, edns: undefined };
  if (header.opcode !== 0) return nothing;
  try {
    return { ...header, ...readQuestion(message) };
  } catch (error) {
    if (error instanceof MessageError) return { ...nothing, isMalformed: true };
    throw error;
  }
}

function readQuestion(message: Buffer): Pick<Query, 'question' | 'name' | 'type' | 'class' | 'edns'> {
  if (message.readUInt16BE(4) !== 1) throw new MessageError('query must have exactly one question');
  const { name, end } = readName(message, HEADER_BYTES);
  if (end + 4 > message.length) throw new MessageError('truncated question');
  const records = [6, 8, 10].reduce((sum, at) => sum + message.readUInt16BE(at), 0);
  return {
    question: message.subarray(HEADER_BYTES, end + 4),
    name,
    type: message.readUInt16BE(end),
    class: message.readUInt16BE(end + 2),
    edns: readEdns(message, end + 4, records),
  };
}

function readEdns(message: Buffer, start: number, records: number): Query['edns'] {
  let at = start;
  for (let i = 0; i < records; i++) {
    const { end } = readName(message, at);
    if (end + 10 > message.length) throw new MessageError('truncated record');
    if (message.readUInt16BE(end) === recordTypes.OPT)
      return {
        udpSize: message.readUInt16BE(end + 2),
        version: message.readUInt8(end + 5),
        dnssecOk: (message.readUInt8(end + 6) & 0x80) !== 0,
      };
    at = end + 10 + message.readUInt16BE(end + 8);
  }
  return undefined;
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
