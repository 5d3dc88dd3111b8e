/**
 * Parses protobuf's JSON mapping as grpc-gateway does. Field names may be snake_case or camelCase, int64 a string or a number,
 * and enums a name or a number. Bytes are base64, null means the default, and unknown fields are ignored.
 */
import { Buffer } from 'node:buffer';
import { EtcdError } from './errors.ts';

export type JsonObject = Readonly<Record<string, unknown>>;

const empty: JsonObject = Object.freeze({});

function invalid(message: string): EtcdError {
  return new EtcdError('invalidRequest', { message });
}

function kindOf(value: unknown): string {
  if (Array.isArray(value)) return 'array';
  return typeof value === 'boolean' ? 'bool' : typeof value;
}

function mismatch(value: unknown, goType: string): EtcdError {
  return invalid(`json: cannot unmarshal ${kindOf(value)} into Go value of type ${goType}`);
}

/** Reads a message field. Null or undefined yields the empty message. */
export function objectOf(value: unknown, goType: string): JsonObject {
  if (value === undefined || value === null) return empty;
  if (typeof value !== 'object' || Array.isArray(value)) throw mismatch(value, goType);
  return value as JsonObject;
}

/** Looks up a field by its protobuf name, then by its camelCase name. */
export function field(source: JsonObject, name: string, camel: string): unknown {
  const value = source[name];
  return value === undefined ? source[camel] : value;
}

export function arrayOf(value: unknown): readonly unknown[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) throw mismatch(value, '[]json.RawMessage');
  return value;
}

export function booleanOf(value: unknown): boolean {
  if (value === undefined || value === null) return false;
  if (typeof value !== 'boolean') throw mismatch(value, 'bool');
  return value;
}

/** Reads an int64 as a safe integer. */
export function integerOf(value: unknown): number {
  if (value === undefined || value === null) return 0;
  if (typeof value === 'number') {
    if (!Number.isSafeInteger(value))
      throw invalid(`json: cannot unmarshal number ${value} into Go value of type int64`);
    return value;
  }
  if (typeof value !== 'string') throw mismatch(value, 'int64');
  if (!/^-?\d{1,19}$/u.test(value)) throw invalid(`json: cannot unmarshal string into Go value of type int64`);
  const number = Number(value);
  // Clamp to the safe range. Larger values are meaningful only as sentinels, such as MaxInt64 for "any revision".
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, number));
}

const INT64_MAX = 2n ** 63n - 1n;
const UINT64_MAX = 2n ** 64n - 1n;

/** Reads a 64-bit ID: an int64 by default, or a uint64 if `max` is UINT64_MAX. */
export function idOf(value: unknown, max: bigint = INT64_MAX): bigint {
  if (value === undefined || value === null) return 0n;
  if (typeof value !== 'string' && typeof value !== 'number') throw mismatch(value, 'int64');
  if (typeof value === 'string' && !/^-?\d{1,20}$/u.test(value))
    throw invalid('json: cannot unmarshal string into Go value of type int64');
  if (typeof value === 'number' && !Number.isInteger(value))
    throw invalid(`json: cannot unmarshal number ${value} into Go value of type int64`);
  const id = BigInt(value);
  if (id > max || id < (max === INT64_MAX ? -INT64_MAX - 1n : 0n))
    throw invalid(`json: cannot unmarshal number ${value} into Go value of type int64`);
  return id;
}

export function memberIdOf(value: unknown): bigint {
  return idOf(value, UINT64_MAX);
}

/**
 * Reads a bytes field from base64 or a Buffer. Returns undefined if it is absent or empty, which protobuf does not distinguish.
 */
export function bytesOf(value: unknown): Buffer | undefined {
  if (value === undefined || value === null || value === '') return undefined;
  if (Buffer.isBuffer(value)) return value.length === 0 ? undefined : value;
  if (typeof value !== 'string') throw mismatch(value, '[]uint8');
  const bytes = Buffer.from(value, 'base64');
  // Buffer.from silently skips invalid characters, so detect them by the decoded length.
  const padding = value.endsWith('==') ? 2 : value.endsWith('=') ? 1 : 0;
  if (value.length % 4 !== 0 || bytes.length !== (value.length / 4) * 3 - padding)
    throw invalid(`illegal base64 data at input byte ${illegalAt(value)}`);
  return bytes;
}

function illegalAt(text: string): number {
  const at = text.search(/[^A-Za-z0-9+/]/u);
  return at === -1 ? text.length - (text.length % 4) : at;
}

/** Reads an enum by name or number. `names` must be in numeric order. */
export function enumOf<T extends string>(value: unknown, names: readonly [T, ...T[]], goType: string): T {
  if (value === undefined || value === null) return names[0];
  if (typeof value === 'number') {
    const name = names[value];
    if (name === undefined) throw invalid(`unknown value ${JSON.stringify(value)} for enum ${goType}`);
    return name;
  }
  const name = names.find((each) => each === value);
  if (name === undefined) throw invalid(`unknown value ${JSON.stringify(value)} for enum ${goType}`);
  return name;
}

export function stringOf(value: unknown): string {
  if (value === undefined || value === null) return '';
  if (typeof value !== 'string') throw mismatch(value, 'string');
  return value;
}

export function stringsOf(value: unknown): readonly string[] {
  return arrayOf(value).map(stringOf);
}
