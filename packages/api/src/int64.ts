/**
 * Integers that a `number` cannot hold. In a JSON value, an int64 beyond ±(2^53 - 1) is a `LargeInteger` and every other number is
 * a `number`.
 */

declare global {
  interface JSON {
    rawJSON(text: string): unknown;
  }
}

const INT64_LIMIT = 2n ** 63n;
/** The number of digits of 2^53. Every integer with fewer digits is safe. */
const LARGE_DIGITS_MIN = 16;

/**
 * An immutable int64 that `JSON.stringify` and `String` print exactly. Arithmetic and `<` see the nearest `number`, so code that
 * reads a field as a number keeps working. Its `typeof` is 'object': walk JSON values with `isJsonObject`, compare them with
 * `equalJson` and copy them with `cloneJson`.
 */
export class LargeInteger extends Number {
  readonly #exact: bigint;

  /** Use `integerOf`, which returns a plain number where one is enough. */
  constructor(exact: bigint) {
    super(exact);
    this.#exact = exact;
  }

  get exact(): bigint {
    return this.#exact;
  }

  override toString(radix?: number): string {
    return this.#exact.toString(radix);
  }

  toJSON(): unknown {
    return JSON.rawJSON(this.toString());
  }
}

/** The JSON value of an integer. Outside int64 it is the nearest float, as in upstream's decoder. */
export function integerOf(exact: bigint): number | LargeInteger {
  const nearest = Number(exact);
  const isLarge = !Number.isSafeInteger(nearest) && exact >= -INT64_LIMIT && exact < INT64_LIMIT;
  return isLarge ? new LargeInteger(exact) : nearest;
}

export function isJsonNumber(value: unknown): value is number | LargeInteger {
  return typeof value === 'number' || value instanceof LargeInteger;
}

/** `JSON.parse` that keeps all of int64. Use it for text that may hold an API object. @throws SyntaxError */
export function parseJson(text: string): unknown {
  return mayHaveLargeInteger(text) ? JSON.parse(text, reviveInteger) : JSON.parse(text);
}

function reviveInteger(_key: string, value: unknown, context?: { readonly source?: string }): unknown {
  if (typeof value !== 'number' || Math.abs(value) <= Number.MAX_SAFE_INTEGER) return value;
  const source = context?.source ?? '';
  return /^-?\d{16,19}$/u.test(source) ? integerOf(BigInt(source)) : value;
}

/**
 * Whether a long run of digits starts where a JSON number can. A reviver makes parsing several times slower, so it is used only
 * then. Probing one character in LARGE_DIGITS_MIN cannot miss such a run.
 */
function mayHaveLargeInteger(text: string): boolean {
  for (let at = 0; at < text.length; at += LARGE_DIGITS_MIN) {
    if (!isDigit(text.charCodeAt(at))) continue;
    let start = at;
    while (start > 0 && isDigit(text.charCodeAt(start - 1))) start--;
    while (at < text.length && isDigit(text.charCodeAt(at))) at++;
    if (at - start >= LARGE_DIGITS_MIN && /^[-:,[\s]?$/u.test(text.charAt(start - 1))) return true;
  }
  return false;
}

const isDigit = (code: number): boolean => code >= 0x30 && code <= 0x39;
