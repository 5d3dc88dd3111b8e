/** Runs the validators that ajv has compiled ahead of time, and formats their errors. */
import { createRequire } from 'node:module';
import type { ErrorObject } from 'ajv';
import { UsageError } from '../process/flags.ts';
import type { NamedSchema, Schema } from './json-schema.ts';

interface Validator {
  (value: unknown): boolean;
  readonly errors?: readonly ErrorObject[] | null;
}

/** The origin of a value, for error messages. */
export interface Origin {
  /** The prefix of each error message: a flag or a file name. */
  readonly source?: string;
  /** The value's field path, if it is part of a larger document. */
  readonly at?: string;
}

/** Builds a UsageError of the form `SOURCE: FIELD: WHY`, omitting empty parts. */
export function fieldError(source: string, field: string, why: string): UsageError {
  return new UsageError([source, field, why].filter((part) => part !== '').join(': '));
}

/** Upstream's message for a value outside an enumeration. */
export function unsupportedValue(value: unknown, supported: readonly unknown[]): string {
  return `Unsupported value: ${JSON.stringify(value)}: supported values: ${supported.map((each) => JSON.stringify(each)).join(', ')}`;
}

/** Validates `value`, deletes its null fields in place and returns it. @throws UsageError that names the field. */
export function validate<T>(schema: NamedSchema<T>, value: unknown, { source = '', at = '' }: Origin = {}): T {
  const validator = createRequire(import.meta.url)(`#component/generated/${schema.$id}.cjs`) as Validator;
  if (validator(value)) {
    deleteNulls(schema, value);
    return value as T;
  }
  const errors = validator.errors ?? [];
  // A misspelled field is reported as both unknown and missing. Prefer "unknown", which is more helpful.
  const error =
    errors.find(({ keyword }) => keyword === 'additionalProperties') ??
    errors.find(({ keyword }) => keyword !== 'required' && keyword !== 'if') ??
    errors[0];
  if (error === undefined) throw new Error('a failed validation must report errors');
  const { additionalProperty, missingProperty, i, j } = error.params as Readonly<Record<string, string | undefined>>;
  const path = (...below: readonly string[]): string =>
    pathOf(at, [...error.instancePath.split('/').slice(1), ...below]);
  if (additionalProperty !== undefined)
    throw fieldError(source, '', `strict decoding error: unknown field "${path(additionalProperty)}"`);
  if (missingProperty !== undefined) throw fieldError(source, path(missingProperty), 'Required value');
  if (error.keyword !== 'uniqueItems') throw fieldError(source, path(), reasonOf(error));
  const second = Math.max(Number(i), Number(j));
  throw fieldError(
    source,
    path(String(second)),
    `Duplicate value: ${JSON.stringify((error.data as unknown[])[second])}`,
  );
}

function pathOf(at: string, steps: readonly string[]): string {
  return steps.reduce(
    (path, step) => (/^\d+$/u.test(step) ? `${path}[${step}]` : `${path}${path === '' ? '' : '.'}${step}`),
    at,
  );
}

const typeNames: Readonly<Record<string, string>> = { array: 'a list', object: 'an object', integer: 'an integer' };

/** The message for a validation error. It includes a string value only for enumerations, because others may be secrets. */
function reasonOf({ keyword, data, message = 'Invalid value', parentSchema = {} }: ErrorObject): string {
  const schema = parentSchema as Schema & {
    readonly minimum?: number;
    readonly maximum?: number;
    readonly maxItems?: number;
  };
  if (data === null || (data === '' && schema.type === 'string' && keyword !== 'format')) return 'Required value';
  switch (keyword) {
    case 'type':
      return `must be ${typeNames[schema.type ?? ''] ?? `a ${schema.type}`}`;
    case 'format':
      return 'must be a duration';
    case 'enum':
      return unsupportedValue(data, schema.enum?.filter((each) => each !== null) ?? []);
    case 'minimum':
    case 'maximum':
      return `not in valid range [${schema.minimum}, ${schema.maximum === undefined ? 'inf)' : `${schema.maximum}]`}`;
    case 'minItems':
      return 'Required value: must not be empty';
    case 'maxItems':
      return `Too many: ${(data as unknown[]).length}: must have at most ${schema.maxItems} items`;
    default:
      return message;
  }
}

function deleteNulls({ properties = {}, items }: Schema, value: unknown): void {
  if (items !== undefined) for (const item of value as unknown[]) deleteNulls(items, item);
  for (const [name, schema] of Object.entries(properties)) {
    const object = value as Record<string, unknown>;
    if (object[name] === null) delete object[name];
    else if (object[name] !== undefined) deleteNulls(schema, object[name]);
  }
}
