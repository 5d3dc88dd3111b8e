import { Buffer } from 'node:buffer';
import { GrowingBuffer } from './growing-buffer.ts';

const SCRATCH_BYTES = 4096;
const noBytes = Buffer.alloc(0);

/** Writes the primitives of the store's binary formats into one growing buffer. */
export class BinaryWriter extends GrowingBuffer {
  constructor() {
    super(SCRATCH_BYTES);
  }

  /** Writes a non-negative safe integer in LEB128: 7 bits per byte, least significant first; the high bit marks continuation. */
  uvarint(value: number): void {
    let rest = value;
    while (rest >= 0x80) {
      this.u8((rest % 0x80) | 0x80);
      rest = Math.floor(rest / 0x80);
    }
    this.u8(rest);
  }

  /** Writes a signed safe integer: a sign byte (1 for negative), then the absolute value as a uvarint. */
  varint(value: number): void {
    this.u8(value < 0 ? 1 : 0);
    this.uvarint(Math.abs(value));
  }

  i64(value: bigint): void {
    const at = this.reserve(8);
    this.buffer.writeBigInt64LE(value, at);
  }

  u64(value: bigint): void {
    const at = this.reserve(8);
    this.buffer.writeBigUInt64LE(value, at);
  }

  bytes(value: Buffer): void {
    this.uvarint(value.length);
    this.raw(value);
  }

  latin1(value: string): void {
    this.uvarint(value.length);
    const at = this.reserve(value.length);
    this.buffer.write(value, at, 'latin1');
  }

  /** Returns an unpooled copy of the written bytes and resets the writer. */
  take(): Buffer {
    const taken = Buffer.allocUnsafeSlow(this.length);
    this.buffer.copy(taken, 0, 0, this.length);
    this.reset();
    return taken;
  }
}

/** Decodes the output of BinaryWriter. @throws RangeError for a truncated or out-of-range value */
export class BinaryReader {
  readonly #buffer: Buffer;
  #offset = 0;

  constructor(data: Uint8Array) {
    this.#buffer = Buffer.isBuffer(data) ? data : Buffer.from(data.buffer, data.byteOffset, data.byteLength);
  }

  get remaining(): number {
    return this.#buffer.length - this.#offset;
  }

  u8(): number {
    const value = this.#buffer[this.#offset++];
    if (value === undefined) throw new RangeError('binary: truncated');
    return value;
  }

  uvarint(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 0x80) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (value > Number.MAX_SAFE_INTEGER) throw new RangeError('binary: integer too large');
      if (byte < 0x80) return value;
    }
  }

  varint(): number {
    const negative = this.u8() === 1;
    const amount = this.uvarint();
    return negative ? -amount : amount;
  }

  i64(): bigint {
    const value = this.#buffer.readBigInt64LE(this.#offset);
    this.#offset += 8;
    return value;
  }

  u64(): bigint {
    const value = this.#buffer.readBigUInt64LE(this.#offset);
    this.#offset += 8;
    return value;
  }

  /**
   * Reads length-prefixed bytes for long-term retention. Returns a view if they make up at least half of the backing buffer, and
   * otherwise a copy, so that a small value does not pin a large buffer.
   */
  bytes(): Buffer {
    const length = this.uvarint();
    if (length === 0) return noBytes;
    const at = this.#take(length);
    if (this.#buffer.buffer.byteLength <= 2 * length) return this.#buffer.subarray(at, at + length);
    const copy = Buffer.allocUnsafeSlow(length);
    this.#buffer.copy(copy, 0, at, at + length);
    return copy;
  }

  /** Reads length-prefixed bytes as a view of the source, without copying. */
  view(): Buffer {
    const length = this.uvarint();
    const at = this.#take(length);
    return this.#buffer.subarray(at, at + length);
  }

  latin1(): string {
    const length = this.uvarint();
    const at = this.#take(length);
    return this.#buffer.toString('latin1', at, at + length);
  }

  /** Consumes `length` bytes and returns their start offset. */
  #take(length: number): number {
    if (length > this.remaining) throw new RangeError('binary: truncated');
    const at = this.#offset;
    this.#offset += length;
    return at;
  }
}
