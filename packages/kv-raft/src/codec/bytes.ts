import assert from 'node:assert/strict';
import { GrowingBuffer } from './growing-buffer.ts';

/** Writes big-endian fields into a buffer that grows. */
export class ByteWriter extends GrowingBuffer {
  u32(value: number): this {
    const at = this.reserve(4);
    this.buffer.writeUInt32BE(value, at);
    return this;
  }

  /** Writes a non-negative safe integer as 64 bits. */
  u53(value: number): this {
    assert(Number.isSafeInteger(value) && value >= 0, 'value must be a non-negative safe integer');
    const at = this.reserve(8);
    this.buffer.writeUInt32BE(Math.floor(value / 0x1_0000_0000), at);
    this.buffer.writeUInt32BE(value % 0x1_0000_0000, at + 4);
    return this;
  }

  u64(value: bigint): this {
    const at = this.reserve(8);
    this.buffer.writeBigUInt64BE(value, at);
    return this;
  }

  /** Writes bytes with a u32 length prefix. */
  bytes(value: Uint8Array): this {
    return this.u32(value.length).raw(value);
  }

  text(value: string): this {
    return this.bytes(Buffer.from(value, 'utf8'));
  }

  /** Overwrites a u32 that was written at `at`. */
  patchU32(at: number, value: number): this {
    this.buffer.writeUInt32BE(value, at);
    return this;
  }
}

/** The input does not match the binary format. */
export class DecodeError extends Error {
  override readonly name = 'DecodeError';
}

/**
 * Reads big-endian fields. Byte fields are views of the input.
 * @throws DecodeError for truncated input or an out-of-range number
 */
export class ByteReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  #take(count: number): number {
    const at = this.#at;
    if (count > this.#bytes.length - at) throw new DecodeError('unexpected end of data');
    this.#at = at + count;
    return at;
  }

  u8(): number {
    return this.#bytes[this.#take(1)] ?? 0;
  }

  u32(): number {
    const at = this.#take(4);
    return this.#bytes.readUInt32BE(at);
  }

  u53(): number {
    const at = this.#take(8);
    const value = this.#bytes.readUInt32BE(at) * 0x1_0000_0000 + this.#bytes.readUInt32BE(at + 4);
    if (!Number.isSafeInteger(value)) throw new DecodeError('number out of range');
    return value;
  }

  u64(): bigint {
    const at = this.#take(8);
    return this.#bytes.readBigUInt64BE(at);
  }

  raw(count: number): Buffer {
    const at = this.#take(count);
    return this.#bytes.subarray(at, at + count);
  }

  bytes(): Buffer {
    return this.raw(this.u32());
  }

  text(): string {
    return this.bytes().toString('utf8');
  }

  /** Reads an item count, and rejects it unless the remaining input can hold that many items of `itemBytesMin` bytes. */
  count(itemBytesMin: number): number {
    const count = this.u32();
    if (count * itemBytesMin > this.remaining) throw new DecodeError('count out of range');
    return count;
  }

  /** @throws DecodeError if unread bytes remain */
  end(): void {
    if (this.remaining > 0) throw new DecodeError('trailing bytes');
  }
}
