const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN = 0x7b;
const CLOSE = 0x7d;

/** Splits a stream of concatenated JSON objects, optionally separated by whitespace, into the text of each object. */
export class JsonSplitter {
  readonly #bytesMax: number;
  #parts: Buffer[] = [];
  #length = 0;
  #depth = 0;
  #inString = false;
  #escaped = false;

  /** `bytesMax` limits the size of one object. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** True unless an object is partially read. */
  get idle(): boolean {
    return this.#depth === 0;
  }

  /** Returns the objects that `chunk` completes. @throws SyntaxError for a non-object; RangeError for an oversized object */
  push(chunk: Buffer): string[] {
    const found: string[] = [];
    let start = this.#depth === 0 ? -1 : 0;
    for (let i = 0; i < chunk.length; i++) {
      const byte = chunk[i];
      if (this.#inString) {
        if (this.#escaped) this.#escaped = false;
        else if (byte === BACKSLASH) this.#escaped = true;
        else if (byte === QUOTE) this.#inString = false;
      } else if (byte === OPEN) {
        if (this.#depth++ === 0) start = i;
      } else if (this.#depth === 0) {
        if (byte !== 0x20 && byte !== 0x0a && byte !== 0x0d && byte !== 0x09)
          throw new SyntaxError(`invalid character '${String.fromCharCode(byte ?? 0)}' looking for beginning of value`);
      } else if (byte === QUOTE) this.#inString = true;
      else if (byte === CLOSE && --this.#depth === 0) {
        this.#keep(chunk.subarray(start, i + 1));
        found.push(Buffer.concat(this.#parts).toString());
        this.#parts = [];
        this.#length = 0;
        start = -1;
      }
    }
    if (start !== -1) this.#keep(chunk.subarray(start));
    return found;
  }

  #keep(part: Buffer): void {
    this.#length += part.length;
    if (this.#length > this.#bytesMax) throw new RangeError('etcdserver: request is too large');
    this.#parts.push(part);
  }
}
