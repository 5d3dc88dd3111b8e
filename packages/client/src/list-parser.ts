import { parseJson } from '@naru/api';

/** Parses a list response of any size. One that is too large to hold as a single string is parsed an item at a time. */

/** A body up to this size is parsed with a single JSON.parse, which is faster. */
const WHOLE_BYTES_MAX = 32 * 1024 * 1024;

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
/** The JSON nesting depth inside `items`, the list's only top-level array. */
const ITEMS_DEPTH = 2;

/** Parses a JSON list response. @throws SyntaxError if the body is invalid or truncated. */
export async function parseList(body: AsyncIterable<Buffer>, wholeBytesMax = WHOLE_BYTES_MAX): Promise<unknown> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  let splitter: ItemSplitter | undefined;
  for await (const chunk of body) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes <= wholeBytesMax) continue;
    splitter ??= new ItemSplitter();
    for (const each of chunks.splice(0)) splitter.push(each);
  }
  return splitter === undefined ? parse(chunks) : splitter.end();
}

function parse(parts: readonly Buffer[]): unknown {
  return parseJson(Buffer.concat(parts).toString());
}

/** Index of the next quote or backslash, or the chunk's length. Large lists are mostly long strings. */
function endOfPlainText(chunk: Buffer, from: number): number {
  const { length } = chunk;
  let i = from;
  while (i < length && chunk[i] !== QUOTE && chunk[i] !== BACKSLASH) i++;
  return i;
}

/** Separates the items of a list from the text around them by tracking depth and strings; JSON.parse checks the rest. */
class ItemSplitter {
  readonly #items: unknown[] = [];
  /** The list's text with an empty array of items. */
  readonly #envelope: Buffer[] = [];
  #item: Buffer[] = [];
  #depth = 0;
  #inItems = false;
  #inString = false;
  #escaped = false;

  push(chunk: Buffer): void {
    let start = 0;
    for (let i = 0; i < chunk.length; i++) {
      const byte = chunk[i];
      if (this.#escaped) this.#escaped = false;
      else if (byte === QUOTE) this.#inString = !this.#inString;
      else if (this.#inString && byte === BACKSLASH) this.#escaped = true;
      else if (this.#inString) i = endOfPlainText(chunk, i) - 1;
      else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) {
        this.#depth++;
        if (this.#depth === ITEMS_DEPTH && byte === OPEN_BRACKET) {
          this.#envelope.push(chunk.subarray(start, i + 1));
          this.#inItems = true;
        } else if (this.#inItems && this.#depth === ITEMS_DEPTH + 1) start = i;
      } else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) {
        this.#depth--;
        if (!this.#inItems || this.#depth > ITEMS_DEPTH) continue;
        if (this.#depth === ITEMS_DEPTH) {
          this.#items.push(parse([...this.#item, chunk.subarray(start, i + 1)]));
          this.#item = [];
        } else {
          this.#inItems = false;
          start = i;
        }
      }
    }
    if (!this.#inItems) this.#envelope.push(chunk.subarray(start));
    else if (this.#depth > ITEMS_DEPTH) this.#item.push(chunk.subarray(start));
  }

  end(): unknown {
    return { ...(parse(this.#envelope) as object), items: this.#items };
  }
}
