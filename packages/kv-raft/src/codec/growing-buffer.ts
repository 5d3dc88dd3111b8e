import { Buffer } from 'node:buffer';

/** The buffer handling that the writers of both binary formats share. */
export class GrowingBuffer {
  /** `reserve` may replace it, so read it only afterwards. */
  protected buffer: Buffer;
  #length = 0;

  constructor(capacity = 256) {
    this.buffer = Buffer.allocUnsafe(capacity);
  }

  get length(): number {
    return this.#length;
  }

  /** Appends `count` uninitialized bytes, and returns their offset. */
  protected reserve(count: number): number {
    const at = this.#length;
    this.#length += count;
    if (this.#length > this.buffer.length) {
      const grown = Buffer.allocUnsafe(Math.max(this.#length, this.buffer.length * 2));
      this.buffer.copy(grown, 0, 0, at);
      this.buffer = grown;
    }
    return at;
  }

  u8(value: number): this {
    const at = this.reserve(1);
    this.buffer[at] = value;
    return this;
  }

  /** Writes bytes without a length prefix. */
  raw(value: Uint8Array): this {
    const at = this.reserve(value.length);
    this.buffer.set(value, at);
    return this;
  }

  /** Returns a view of the written bytes, valid until the next write. */
  view(): Buffer {
    return this.buffer.subarray(0, this.#length);
  }

  /** Discards the written bytes, and reuses the buffer. */
  reset(): void {
    this.#length = 0;
  }
}
