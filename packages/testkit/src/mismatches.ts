// The comparisons behind `t.match` and `t.same`.
import { inspect, isDeepStrictEqual } from 'node:util';

type Fields = Readonly<Record<string, unknown>>;

/** The constructors that stand for a primitive type in a pattern. */
const typeOfConstructor = new Map<unknown, string>([
  [String, 'string'],
  [Number, 'number'],
  [Boolean, 'boolean'],
  [BigInt, 'bigint'],
]);

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

/** Whether an object's fields are its whole state, unlike those of a Map, a Date or a Buffer. */
const isRecord = (value: unknown): value is Fields =>
  isObject(value) && (value instanceof Error || Object.prototype.toString.call(value) === '[object Object]');

const keysOf = (value: Fields): string[] => [
  ...(value instanceof Error ? ['name', 'message'] : []),
  ...Object.keys(value),
];

const show = (value: unknown): string => inspect(value, { depth: 4, breakLength: 120, maxStringLength: 2000 });

/** As in tap, a RegExp also applies to the text of an error, a list or a Buffer. */
const textOf = (value: unknown): string => String(value);

function isOfType(found: unknown, type: Function): boolean {
  if (typeOfConstructor.has(type)) return typeof found === typeOfConstructor.get(type) && !Number.isNaN(found);
  return type === Object ? isObject(found) : type.prototype !== undefined && found instanceof type;
}

function compare(found: unknown, wanted: unknown, isPattern: boolean, path: string): string[] {
  const unless = (isOk: boolean, detail = ''): string[] =>
    isOk ? [] : [`${path}: ${detail}expected ${show(wanted)}, found ${show(found)}`];
  if (found === wanted) return [];
  if (isPattern && wanted instanceof RegExp)
    return unless(found !== undefined && found !== null && textOf(found).search(wanted) !== -1);
  if (isPattern && typeof wanted === 'function') return unless(isOfType(found, wanted));
  if (Array.isArray(wanted) && Array.isArray(found))
    return found.length === wanted.length
      ? wanted.flatMap((item, i) => compare(found[i], item, isPattern, `${path}[${i}]`))
      : unless(false, `length is ${found.length}, not ${wanted.length}; `);
  if (!isRecord(wanted)) return unless(isDeepStrictEqual(found, wanted));
  const wantedKeys = keysOf(wanted);
  const isPartial = isPattern && wantedKeys.length > 0;
  if (!(isPartial ? isObject(found) && !Array.isArray(found) : isRecord(found))) return unless(false);
  const fields = found as Fields;
  const keys = new Set(isPartial ? wantedKeys : [...wantedKeys, ...keysOf(fields)]);
  return [...keys].flatMap((key) => compare(fields[key], wanted[key], isPattern, `${path}.${key}`));
}

/**
 * Describes each place where a value does not match a pattern. An object may have fields that its pattern does not list, but `{}`
 * matches only an empty object. A RegExp matches text, and a class or `String`, `Number`, `Boolean` or `BigInt` matches its instances.
 * Everything else must be equal, including whole strings and the lengths of arrays.
 */
export const mismatches = (found: unknown, pattern: unknown): string[] => compare(found, pattern, true, 'value');

/** Describes each place where two values differ. Prototypes and fields that are `undefined` do not count; types are never coerced. */
export const differences = (found: unknown, wanted: unknown): string[] => compare(found, wanted, false, 'value');
