import { isJsonNumber, LargeInteger } from './int64.ts';
import { isJsonObject, type JsonObject } from './json.ts';

const own = (object: JsonObject, key: string): unknown => (Object.hasOwn(object, key) ? object[key] : undefined);

/** Whether two JSON values are deeply equal. Field order is ignored, and undefined fields count as absent. */
export function equalJson(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' && typeof b !== 'object') return false;
  if (Array.isArray(a)) return Array.isArray(b) && equalLists(a, b);
  return isJsonObject(a) && isJsonObject(b) ? equalObjects(a, b) : isSameLargeInteger(a, b);
}

// These run several times for each write, so they allocate nothing.
function equalLists(a: readonly unknown[], b: readonly unknown[]): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (!equalJson(a[i], b[i])) return false;
  return true;
}

function equalObjects(a: JsonObject, b: JsonObject): boolean {
  let fields = 0;
  for (const key in a) {
    const value = a[key];
    if (value === undefined) continue;
    if (!equalJson(value, own(b, key))) return false;
    fields++;
  }
  for (const key in b) if (b[key] !== undefined) fields--;
  return fields === 0;
}

/** A key for a Map or Set that is the same for values that are `equalJson`. */
export function jsonKey(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(jsonKey).join()}]`;
  if (!isJsonObject(value)) return JSON.stringify(value);
  const names = Object.keys(value).filter((name) => value[name] !== undefined);
  const fields = names.sort().map((name) => `${JSON.stringify(name)}:${jsonKey(value[name])}`);
  return `{${fields.join()}}`;
}

/**
 * Deep equality like upstream's `apiequality.Semantic.DeepEqual`. Absent fields, nulls, empty lists and empty maps are all equal
 * to each other.
 */
export function semanticDeepEqual(a: unknown, b: unknown): boolean {
  if (a === b || (isEmpty(a) && isEmpty(b))) return true;
  if (Array.isArray(a))
    return Array.isArray(b) && a.length === b.length && a.every((each, i) => semanticDeepEqual(each, b[i]));
  if (!isJsonObject(a) || !isJsonObject(b)) return isSameLargeInteger(a, b);
  const keys = new Set([...Object.keys(a), ...Object.keys(b)]);
  return [...keys].every((key) => semanticDeepEqual(own(a, key), own(b, key)));
}

function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null) return true;
  return typeof value === 'object' && Object.keys(value).length === 0 && !isJsonNumber(value);
}

/** Compares the digits, because a float such as 1e18 is read back from the store as an integer. */
function isSameLargeInteger(a: unknown, b: unknown): boolean {
  if (!(a instanceof LargeInteger) && !(b instanceof LargeInteger)) return false;
  return isJsonNumber(a) && isJsonNumber(b) && String(a) === String(b);
}
