/** Finds the parts of encoded JSON without parsing it. Invalid JSON gives wrong offsets, but every scan ends. */
import { parseJson } from '@naru/api';

export const QUOTE = 0x22;
export const OPEN_LIST = 0x5b;
export const OPEN_OBJECT = 0x7b;
const CLOSE_LIST = 0x5d;
const CLOSE_OBJECT = 0x7d;
const BACKSLASH = 0x5c;
const SPACE = 0x20;
const COMMA = 0x2c;
const COLON = 0x3a;
const ZERO = 0x30;
const NINE = 0x39;
/** Up to this length, a loop finds the end of a string faster than `indexOf`. */
const SHORT_STRING_BYTES = 128;

const isSeparator = (byte: number): boolean => byte <= SPACE || byte === COMMA || byte === COLON;
export const isClosing = (byte: number): boolean => byte === CLOSE_OBJECT || byte === CLOSE_LIST;

/** The offset of the quote that closes the string opening at `start`, or the length if it is unterminated. */
export function endOfString(bytes: Buffer, start: number): number {
  let at = start + 1;
  for (const end = Math.min(at + SHORT_STRING_BYTES, bytes.length); at < end; at++) {
    const byte = bytes[at];
    if (byte === QUOTE) return at;
    if (byte === BACKSLASH) at++;
  }
  for (at = bytes.indexOf(QUOTE, at); at !== -1; at = bytes.indexOf(QUOTE, at + 1)) {
    let backslashes = 0;
    while (bytes[at - 1 - backslashes] === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return at;
  }
  return bytes.length;
}

/** The offset after the value that begins at `start`. */
export function endOfValue(bytes: Buffer, start: number): number {
  const first = bytes[start];
  if (first === QUOTE) return endOfString(bytes, start) + 1;
  let at = start + 1;
  if (first === OPEN_OBJECT || first === OPEN_LIST)
    for (let depth = 1; depth > 0 && at < bytes.length; at++) {
      const byte = bytes[at] ?? 0;
      if (byte === QUOTE) at = endOfString(bytes, at);
      else if (byte === OPEN_OBJECT || byte === OPEN_LIST) depth++;
      else if (isClosing(byte)) depth--;
    }
  else while (!isSeparator(bytes[at] ?? 0) && !isClosing(bytes[at] ?? 0)) at++;
  return at;
}

/** Steps through the keys and values of valid JSON. */
export class JsonCursor {
  readonly bytes: Buffer;
  at = 0;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  /** Moves to the next key, value or closing bracket. @returns its first byte; a closing brace at the end of the input */
  peek(): number {
    for (; ; this.at++) {
      const byte = this.bytes[this.at] ?? CLOSE_OBJECT;
      if (!isSeparator(byte)) return byte;
    }
  }

  /** Enters the next value if it begins with this bracket, and otherwise skips it. */
  enter(bracket: typeof OPEN_OBJECT | typeof OPEN_LIST): boolean {
    const matches = this.peek() === bracket;
    if (matches) this.at++;
    else this.skip();
    return matches;
  }

  /** Whether the entered object or list has another member. If not, the cursor leaves it. */
  hasNext(): boolean {
    if (!isClosing(this.peek())) return true;
    this.at++;
    return false;
  }

  /** Moves past the next key or value. @returns the offset at which it began */
  skip(): number {
    this.peek();
    const start = this.at;
    this.at = endOfValue(this.bytes, start);
    return start;
  }

  /** Reads the next key or value as JSON text. */
  text(): string {
    const start = this.skip();
    return this.bytes.toString('utf8', start, this.at);
  }

  /** Reads the next value if it is an integer from 0 to 999,999,999, as most are. Returns undefined otherwise. */
  smallInteger(): number | undefined {
    let byte = this.peek();
    let { at } = this;
    let value = 0;
    for (const end = at + 9; at < end && byte >= ZERO && byte <= NINE; byte = this.bytes[++at] ?? 0)
      value = 10 * value + byte - ZERO;
    if (!isSeparator(byte) && !isClosing(byte)) return undefined;
    this.at = at;
    return value;
  }

  /** Reads and parses the next key or value. */
  value(): unknown {
    return parseJson(this.text());
  }
}
