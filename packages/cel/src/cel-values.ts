/** Conversion between JSON and CEL values. A CEL int is a bigint and a CEL double is a number. */
import { Optional } from '@marcbachmann/cel-js';
import { integerOf, LargeInteger } from '@naru/api';

/** Deep-copies a JSON value into a CEL value. Integers become ints, and `undefined` becomes null. */
export function toCel(value: unknown): unknown {
  if (typeof value === 'number') return Number.isSafeInteger(value) ? BigInt(value) : value;
  if (value instanceof LargeInteger) return value.exact;
  if (Array.isArray(value)) return value.map(toCel);
  if (typeof value === 'object' && value !== null)
    return Object.fromEntries(
      Object.entries(value)
        .filter(([, each]) => each !== undefined)
        .map(([key, each]) => [key, toCel(each)]),
    );
  return value ?? null;
}

/** Limits the output: a CEL value can reference the same list many times, and each reference is expanded in JSON. */
const JSON_VALUES_MAX = 1_000_000;

/** Converts a CEL value to JSON. @throws TypeError if the value has no JSON representation or is too large. */
export function fromCel(value: unknown): unknown {
  return jsonOf(value, { left: JSON_VALUES_MAX });
}

function jsonOf(value: unknown, bound: { left: number }): unknown {
  if (bound.left-- <= 0) throw new TypeError('the value is too large');
  if (typeof value === 'bigint') return integerOf(value);
  if (isUnsigned(value)) return integerOf(value.valueOf());
  if (value instanceof Optional) return value.hasValue() ? jsonOf(value.value(), bound) : null;
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64');
  if (value instanceof Date) return value.toISOString();
  if (Array.isArray(value)) return value.map((each) => jsonOf(each, bound));
  if (value instanceof Map)
    return Object.fromEntries([...value].map(([key, each]) => [String(key), jsonOf(each, bound)]));
  if (typeof value === 'object' && value !== null) {
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype !== Object.prototype && prototype !== null) throw new TypeError('not a JSON value');
    return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, jsonOf(each, bound)]));
  }
  return value;
}

function isUnsigned(value: unknown): value is { valueOf(): bigint } {
  return typeof value === 'object' && value !== null && typeof value.valueOf() === 'bigint';
}
