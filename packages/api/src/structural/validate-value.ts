/**
 * Validation by the schema of a custom resource; errors and their wording are upstream's
 * (k8s.io/kube-openapi/pkg/validation, k8s.io/apiextensions-apiserver/pkg/apiserver/validation).
 */
import { getOrInsert } from '../get-or-insert.ts';
import { isJsonNumber, LargeInteger } from '../int64.ts';
import {
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  fieldTooLong,
  fieldTypeInvalid,
  type FieldError,
} from '../field-error.ts';
import { jsonKey } from '../equality.ts';
import { isJsonObject, type JsonObject } from '../json.ts';
import { pushAll } from '../push-all.ts';
import { hasFormat } from './formats.ts';
import { isUnchanged, listCorrelation } from './list-correlation.ts';
import { compilePattern, isPattern } from './pattern.ts';
import { additionalOf, propertyOf, type JsonSchema } from './structural-schema.ts';

/**
 * Validates a value against its schema; `path` is '' for the root object. Validation ratcheting: values unchanged from `old` are
 * not revalidated, because the CRD may have become stricter since they were stored.
 */
export function validateValue(value: unknown, schema: JsonSchema, path = '', old?: unknown): FieldError[] {
  if (old !== undefined && isUnchanged(value, old, schema)) return [];
  if (value === null && schema.nullable === true) return enumErrors(value, schema, path);
  const wrongType = typeErrors(value, schema, path);
  if (wrongType.length > 0) return wrongType;
  return [
    ...enumErrors(value, schema, path),
    ...numberErrors(value, schema, path),
    ...stringErrors(value, schema, path),
    ...listErrors(value, schema, { path, old }),
    ...objectErrors(value, schema, { path, old }),
    ...compositionErrors(value, schema, path),
  ];
}

const inBody = (path: string): string => `${path} in body`;

function typeOf(value: unknown): string {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'array';
  if (value instanceof LargeInteger) return 'integer';
  if (typeof value === 'number') return Number.isSafeInteger(value) ? 'integer' : 'number';
  return typeof value;
}

function typeErrors(value: unknown, schema: JsonSchema, path: string): FieldError[] {
  const type = typeOf(value);
  if (schema['x-kubernetes-int-or-string'] === true) {
    if (type === 'integer' || type === 'string') return [];
    return [fieldTypeInvalid(path, type, `${inBody(path)} must be of type integer,string: ${JSON.stringify(type)}`)];
  }
  const { type: wanted } = schema;
  if (wanted === undefined || wanted === '' || wanted === type || (wanted === 'number' && type === 'integer'))
    return [];
  return [fieldTypeInvalid(path, type, `${inBody(path)} must be of type ${wanted}: ${JSON.stringify(type)}`)];
}

/** The members of each enum that has been used, and its error. Every item of a list is checked against the same enum. */
const enums = new WeakMap<readonly unknown[], { readonly keys: ReadonlySet<string>; error?: FieldError }>();

function enumErrors(value: unknown, { enum: values }: JsonSchema, path: string): FieldError[] {
  if (values === undefined) return [];
  const known = getOrInsert(enums, values, () => ({ keys: new Set(values.map(jsonKey)) }));
  if (known.keys.has(jsonKey(value))) return [];
  known.error ??= fieldNotSupported(
    '',
    undefined,
    values.map((each) => (typeof each === 'string' ? each : JSON.stringify(each))),
  );
  return [{ ...known.error, field: path, value }];
}

function numberErrors(value: unknown, schema: JsonSchema, path: string): FieldError[] {
  if (!isJsonNumber(value)) return [];
  const exact = typeof value === 'number' ? value : value.exact;
  // Bounds are floats, also where their JSON reads as a large integer.
  const [maximum, minimum] = [schema.maximum?.valueOf(), schema.minimum?.valueOf()];
  const multipleOf = schema.multipleOf?.valueOf();
  const errors: FieldError[] = [];
  const refuse = (what: string): void =>
    void errors.push(fieldInvalid(path, value, `${inBody(path)} should be ${what}`));
  if (maximum !== undefined) {
    if (schema.exclusiveMaximum === true) {
      if (exact >= maximum) refuse(`less than ${maximum}`);
    } else if (exact > maximum) refuse(`less than or equal to ${maximum}`);
  }
  if (minimum !== undefined) {
    if (schema.exclusiveMinimum === true) {
      if (exact <= minimum) refuse(`greater than ${minimum}`);
    } else if (exact < minimum) refuse(`greater than or equal to ${minimum}`);
  }
  if (multipleOf !== undefined && multipleOf > 0 && !isMultiple(exact, multipleOf))
    refuse(`a multiple of ${multipleOf}`);
  const { format } = schema;
  const isOutOfRange =
    (format === 'int32' && schema.type === 'integer' && (exact >= 2 ** 31 || exact < -(2 ** 31))) ||
    (format === 'float' && schema.type === 'number' && !Number.isFinite(Math.fround(Number(exact))));
  if (isOutOfRange)
    errors.push(
      fieldInvalid('<nil>', '', `Checked value must be of type ${schema.type} with format ${format} in ${path}`),
    );
  return errors;
}

function isMultiple(value: number | bigint, factor: number): boolean {
  if (Number.isInteger(Number(value)) && Number.isInteger(factor)) return BigInt(value) % BigInt(factor) === 0n;
  return Number.isInteger(Number((Number(value) / factor).toPrecision(15)));
}

function stringErrors(value: unknown, schema: JsonSchema, path: string): FieldError[] {
  if (typeof value !== 'string') return [];
  const { maxLength, minLength, pattern, format } = schema;
  const length = maxLength === undefined && minLength === undefined ? 0 : Array.from(value).length;
  const errors: FieldError[] = [];
  // A string that is too long is not matched against the pattern.
  if (maxLength !== undefined && length > maxLength) errors.push(fieldTooLong(path, maxLength));
  else if (minLength !== undefined && length < minLength)
    errors.push(fieldInvalid(path, value, `${inBody(path)} should be at least ${minLength} chars long`));
  else if (pattern !== undefined && pattern !== '' && isPattern(pattern) && !compilePattern(pattern).test(value))
    errors.push(fieldInvalid(path, value, `${inBody(path)} should match '${pattern}'`));
  if (format !== undefined && !hasFormat(format, value))
    errors.push(fieldTypeInvalid(path, value, `${inBody(path)} must be of type ${format}: ${JSON.stringify(value)}`));
  return errors;
}

const tooMany = (field: string, value: number, max: number): FieldError => ({
  type: 'FieldValueTooMany',
  field,
  value,
  detail: `must have at most ${max} ${max === 1 ? 'item' : 'items'}`,
});

interface Place {
  readonly path: string;
  readonly old: unknown;
}

function listErrors(value: unknown, schema: JsonSchema, { path, old }: Place): FieldError[] {
  if (!Array.isArray(value)) return [];
  const { maxItems, minItems, items } = schema;
  const errors: FieldError[] = [];
  if (items !== undefined) {
    const oldOf = listCorrelation(old, schema);
    for (const [i, each] of value.entries())
      for (const error of validateValue(each, items, `${path}[${i}]`, oldOf(each))) errors.push(error);
  }
  if (minItems !== undefined && value.length < minItems)
    errors.push(fieldInvalid(path, value.length, `${inBody(path)} should have at least ${minItems} items`));
  if (maxItems !== undefined && value.length > maxItems) errors.push(tooMany(path, value.length, maxItems));
  if (schema.uniqueItems === true && hasDuplicates(value))
    errors.push(fieldInvalid(path, value, `${inBody(path)} shouldn't contain duplicates`));
  return errors;
}

function hasDuplicates(list: readonly unknown[]): boolean {
  return new Set(list.map(jsonKey)).size < list.length;
}

function objectErrors(value: unknown, schema: JsonSchema, { path, old }: Place): FieldError[] {
  if (!isJsonObject(value)) return [];
  const { maxProperties, minProperties } = schema;
  const errors: FieldError[] = [];
  const at = (key: string): string => (path === '' ? key : `${path}.${key}`);
  for (const name of schema.required ?? []) if (!Object.hasOwn(value, name)) errors.push(fieldRequired(at(name)));
  for (const error of propertyErrors(value, schema, { at, old: isJsonObject(old) ? old : {} })) errors.push(error);
  const count = Object.keys(value).length;
  if (minProperties !== undefined && count < minProperties)
    errors.push(fieldInvalid(path, count, `${inBody(path)} should have at least ${minProperties} properties`));
  if (maxProperties !== undefined && count > maxProperties) errors.push(tooMany(path, count, maxProperties));
  if (schema.additionalProperties === false)
    for (const key of Object.keys(value))
      if (propertyOf(schema, key) === undefined)
        errors.push(fieldInvalid(path, key, `${inBody(at(key))} is a forbidden property`));
  return errors;
}

function propertyErrors(
  value: JsonObject,
  schema: JsonSchema,
  { at, old }: { readonly at: (key: string) => string; readonly old: JsonObject },
): FieldError[] {
  const additional = additionalOf(schema);
  return Object.entries(value).flatMap(([key, each]) => {
    const field = propertyOf(schema, key) ?? additional;
    return field === undefined
      ? []
      : validateValue(each, field, at(key), Object.hasOwn(old, key) ? old[key] : undefined);
  });
}

/** Upstream reports allOf, anyOf, oneOf and not failures without a field path. */
const composition = (detail: string): FieldError => fieldInvalid('<nil>', '', detail);

function compositionErrors(value: unknown, schema: JsonSchema, path: string): FieldError[] {
  const { allOf = [], anyOf = [], oneOf = [], not } = schema;
  if (allOf.length + anyOf.length + oneOf.length === 0 && not === undefined) return [];
  const errors: FieldError[] = [];
  const quoted = JSON.stringify(path);
  if (anyOf.length > 0) {
    const all = anyOf.map((each) => validateValue(value, each, path));
    if (all.every((each) => each.length > 0))
      pushAll(errors, [composition(`${quoted} must validate at least one schema (anyOf)`), ...fewest(all)]);
  }
  if (oneOf.length > 0) {
    const all = oneOf.map((each) => validateValue(value, each, path));
    const valid = all.filter((each) => each.length === 0).length;
    if (valid !== 1) {
      const found = valid === 0 ? 'Found none valid' : `Found ${valid} valid alternatives`;
      errors.push(composition(`${quoted} must validate one and only one schema (oneOf). ${found}`));
      if (valid === 0) pushAll(errors, fewest(all));
    }
  }
  const failed = allOf.map((each) => validateValue(value, each, path)).filter((each) => each.length > 0);
  if (failed.length > 0) {
    const none = failed.length === allOf.length ? '. None validated' : '';
    pushAll(errors, [...failed.flat(), composition(`${quoted} must validate all the schemas (allOf)${none}`)]);
  }
  if (not !== undefined && validateValue(value, not, path).length === 0)
    errors.push(composition(`${quoted} must not validate the schema (not)`));
  return errors;
}

function fewest(all: readonly FieldError[][]): FieldError[] {
  return all.reduce((best, each) => (each.length < best.length ? each : best), all[0] ?? []);
}
