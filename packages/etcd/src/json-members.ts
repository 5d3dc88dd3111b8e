/** Field encoders for protobuf's JSON mapping. Each returns `,"name":VALUE`, or nothing if the value is the default. */
import type { Buffer } from 'node:buffer';

/** Base64 needs no JSON escaping. */
export function bytes(name: string, value: Buffer | undefined): string {
  return value === undefined || value.length === 0 ? '' : `,"${name}":"${value.toString('base64')}"`;
}

export function integer(name: string, value: number | bigint | undefined): string {
  return value === undefined || value === 0 || value === 0n ? '' : `,"${name}":"${value}"`;
}

export function boolean(name: string, value: boolean | undefined): string {
  return value === true ? `,"${name}":true` : '';
}

export function enumeration(name: string, value: string | undefined, fallback: string): string {
  return value === undefined || value === fallback ? '' : `,"${name}":"${value}"`;
}

export function text(name: string, value: string): string {
  return value === '' ? '' : `,"${name}":${JSON.stringify(value)}`;
}

/** Concatenates, because `join` would copy the items. */
export function list(name: string, items: readonly string[]): string {
  return items.length === 0 ? '' : `,"${name}":[${items.reduce((all, item) => `${all},${item}`)}]`;
}

/** Wraps encoded fields in a JSON object. Dropping the first comma copies `members`, so fields with values belong in `large`. */
export function object(members: string, large = ''): string {
  return members === '' ? `{${large.slice(1)}}` : `{${members.slice(1)}${large}}`;
}
