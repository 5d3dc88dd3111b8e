const INITIAL_BYTES = 64 * 1024;
const VARINT_BYTES_MAX = 10;
const UINT32_BYTES_MAX = 5;
/** Up to this length, a loop copies faster than a native call. */
const SHORT_COPY_BYTES = 96;
const BACKSLASH = 0x5c;

/** A reusable buffer for the primitives of protobuf's wire format. protobufjs' writer allocates an object for each of them. */
export class WireBuffer {
  #bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  #at = 0;

  /** What was written since `reset`. Further writes overwrite it. */
  get written(): Buffer {
    return this.#bytes.subarray(0, this.#at);
  }

  reset(): void {
    this.#at = 0;
  }

  #reserve(count: number): Buffer {
    if (this.#at + count > this.#bytes.length) {
      const grown = Buffer.allocUnsafeSlow(Math.ceil(1.5 * (this.#at + count)));
      this.#bytes.copy(grown, 0, 0, this.#at);
      this.#bytes = grown;
    }
    return this.#bytes;
  }

  uint32(value: number): void {
    this.#at = putUint32(this.#reserve(UINT32_BYTES_MAX), this.#at, value);
  }

  /** Also for int32, which has the same encoding. */
  int64(value: bigint): void {
    const bytes = this.#reserve(VARINT_BYTES_MAX);
    let rest = BigInt.asUintN(64, value);
    for (; rest > 0x7fn; rest >>= 7n) bytes[this.#at++] = Number(rest & 0x7fn) | 0x80;
    bytes[this.#at++] = Number(rest);
  }

  double(value: number): void {
    this.#at = this.#reserve(8).writeDoubleLE(value, this.#at);
  }

  /** Writes the bytes that `text` encodes, after their length. */
  string(text: string, encoding: 'utf8' | 'base64' = 'utf8'): void {
    const start = this.begin();
    this.#at += this.#reserve(Buffer.byteLength(text, encoding)).write(text, start, encoding);
    this.end(start);
  }

  /** Writes a part of `source` after its length, unless it contains a backslash. @returns whether it did */
  unescaped(source: Buffer, from: number, to: number): boolean {
    const length = to - from;
    const bytes = this.#reserve(UINT32_BYTES_MAX + length);
    const start = putUint32(bytes, this.#at, length);
    if (length > SHORT_COPY_BYTES) {
      const part = source.subarray(from, to);
      if (part.includes(BACKSLASH)) return false;
      bytes.set(part, start);
    } else
      for (let i = 0; i < length; i++) {
        const byte = source[from + i] ?? 0;
        if (byte === BACKSLASH) return false;
        bytes[start + i] = byte;
      }
    this.#at = start + length;
    return true;
  }

  /** Begins a value whose length precedes it. @returns the argument for `end` */
  begin(): number {
    this.#reserve(1);
    return ++this.#at;
  }

  /** Fills in the length. If that takes more than the one byte that `begin` left for it, the value is moved. */
  end(start: number): void {
    const length = this.#at - start;
    if (length > 0x7f) {
      const extra = Math.floor((31 - Math.clz32(length)) / 7);
      this.#reserve(extra).copyWithin(start + extra, start, this.#at);
      this.#at += extra;
    }
    putUint32(this.#bytes, start - 1, length);
  }
}

function putUint32(bytes: Buffer, offset: number, value: number): number {
  let at = offset;
  let rest = value;
  for (; rest > 0x7f; rest >>>= 7) bytes[at++] = rest | 0x80;
  bytes[at] = rest;
  return at + 1;
}
