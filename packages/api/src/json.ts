import { isJsonNumber, LargeInteger } from './int64.ts';

export type JsonObject = { [key: string]: unknown };

export function isJsonObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof LargeInteger);
}

/** The name of a value's JSON type in the errors of Go's encoding/json. */
export function jsonTypeOf(value: unknown): string {
  if (Array.isArray(value)) return 'array';
  if (isJsonNumber(value)) return 'number';
  return typeof value === 'boolean' ? 'bool' : typeof value;
}

/** A deep copy of a JSON value. */
export function cloneJson<T>(value: T): T {
  if (Array.isArray(value)) return value.map(cloneJson) as T;
  if (!isJsonObject(value)) return value;
  // A spread keeps the object's shape, and copies a field named `__proto__` as an own property.
  const copy: JsonObject = { ...value };
  for (const key in copy) {
    const field = copy[key];
    if (typeof field === 'object') copy[key] = cloneJson(field);
  }
  return copy as T;
}

/** Sets an own property, even one named `__proto__`, for which plain assignment would change the prototype. */
export function setOwn(object: JsonObject, key: string, value: unknown): void {
  if (key === '__proto__')
    Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
  else object[key] = value;
}

/** Adds the escapes that Go's encoding/json writes and JSON.stringify does not. */
export function withGoEscapes(json: string): string {
  return json.replaceAll(/[<>&\u2028\u2029]/gu, (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** A value as Go's `%v` prints it: `map[a:1 b:[x y]]`. */
export function formatGoValue(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(formatGoValue).join(' ')}]`;
  if (typeof value === 'string') return value;
  if (!isJsonObject(value)) return value === null ? '<nil>' : JSON.stringify(value);
  const entries = Object.keys(value)
    .toSorted()
    .map((key) => `${key}:${formatGoValue(value[key])}`);
  return `map[${entries.join(' ')}]`;
}

/** The name of the Go type that a JSON value is decoded into, for error messages. */
export function goTypeName(value: unknown): string {
  if (Array.isArray(value)) return '[]interface {}';
  if (isJsonObject(value)) return 'map[string]interface {}';
  if (value instanceof LargeInteger || Number.isSafeInteger(value)) return 'int64';
  if (typeof value === 'number') return 'float64';
  if (typeof value === 'boolean') return 'bool';
  return typeof value === 'string' ? 'string' : '<nil>';
}
