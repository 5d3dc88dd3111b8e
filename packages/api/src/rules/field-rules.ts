/** Field validators shared by many kinds. Each returns upstream's errors for the field at `path`, or none if it is valid. */
import { semanticDeepEqual } from '../equality.ts';
import {
  fieldDuplicate,
  fieldInvalid,
  fieldNotSupported,
  fieldRequired,
  fieldTooLong,
  type FieldError,
} from '../field-error.ts';
import type { IntOrString } from '../object.ts';
import {
  isConfigMapKey,
  isDns1123Label,
  isDns1123Subdomain,
  isNegativeErrorMessage,
  isQualifiedName,
  isValidLabelValue,
  isValidPathSegmentName,
  isValidPercent,
  isValidPortName,
  isValidPortNum,
} from '../validation.ts';

export const immutableMessage = 'field is immutable';

/** Builds one Invalid error per message. */
export function invalidAll(path: string, value: unknown, messages: readonly string[]): FieldError[] {
  return messages.map((message) => fieldInvalid(path, value, message));
}

export const dnsLabel = (path: string, value: string): FieldError[] => invalidAll(path, value, isDns1123Label(value));
export const dnsSubdomain = (path: string, value: string): FieldError[] =>
  invalidAll(path, value, isDns1123Subdomain(value));
// A missing value is treated as the empty string, as in Go.
export const labelName = (path: string, value = ''): FieldError[] => invalidAll(path, value, isQualifiedName(value));

/** Requires a non-empty DNS label. */
export function requiredDnsLabel(path: string, value: string | undefined): FieldError[] {
  return value === undefined || value === '' ? [fieldRequired(path)] : dnsLabel(path, value);
}

export function required(path: string, value: unknown, detail = ''): FieldError[] {
  return value === undefined || value === null || value === '' ? [fieldRequired(path, detail)] : [];
}

export function nonNegative(path: string, value: number | undefined): FieldError[] {
  return value !== undefined && value < 0 ? [fieldInvalid(path, value, isNegativeErrorMessage)] : [];
}

export function positive(path: string, value: number | undefined): FieldError[] {
  return value !== undefined && value <= 0 ? [fieldInvalid(path, value, 'must be greater than 0')] : [];
}

/** Requires a non-empty value that is one of `values`. */
export function oneOf(path: string, value: string | undefined, values: readonly string[]): FieldError[] {
  if (value === undefined || value === '') return [fieldRequired(path)];
  return optionalOneOf(path, value, values);
}

export function optionalOneOf(path: string, value: string | undefined, values: readonly string[]): FieldError[] {
  return value === undefined || values.includes(value) ? [] : [fieldNotSupported(path, value, values)];
}

export function portNumber(path: string, value: number): FieldError[] {
  return invalidAll(path, value, isValidPortNum(value));
}

export function portNumberOrName(path: string, value: IntOrString = 0): FieldError[] {
  return typeof value === 'number' ? portNumber(path, value) : invalidAll(path, value, isValidPortName(value));
}

export function labelsOf(path: string, labels: Readonly<Record<string, string>> | undefined): FieldError[] {
  return Object.entries(labels ?? {}).flatMap(([key, value]) => [
    ...invalidAll(path, key, isQualifiedName(key)),
    ...invalidAll(path, value, isValidLabelValue(value)),
  ]);
}

/** Requires a non-negative integer or a percentage. */
export function intOrPercent(path: string, value: IntOrString): FieldError[] {
  return typeof value === 'number' ? nonNegative(path, value) : invalidAll(path, value, isValidPercent(value));
}

export function notOver100Percent(path: string, value: IntOrString): FieldError[] {
  if (typeof value === 'number' || isValidPercent(value).length > 0 || Number.parseInt(value, 10) <= 100) return [];
  return [fieldInvalid(path, value, 'must not be greater than 100%')];
}

/** Validates a data key of a ConfigMap or Secret. */
export function dataKey(path: string, key: string): FieldError[] {
  return invalidAll(path, key, isConfigMapKey(key));
}

export function immutable(path: string, value: unknown, old: unknown): FieldError[] {
  return semanticDeepEqual(value, old) ? [] : [fieldInvalid(path, value ?? null, immutableMessage)];
}

/** The error for a list with more than `max` items. */
export function tooMany(field: string, count: number, max: number): FieldError {
  return { type: 'FieldValueTooMany', field, value: count, detail: `must have at most ${max} items` };
}

export function maxItems(path: string, items: readonly unknown[] | undefined, max: number): FieldError[] {
  return items !== undefined && items.length > max ? [tooMany(path, items.length, max)] : [];
}

export function maxBytes(path: string, value: string | undefined, max: number): FieldError[] {
  return value !== undefined && Buffer.byteLength(value) > max ? [fieldTooLong(path, max)] : [];
}

/** Collects the errors or warnings of each item of a list, at `path[i]`. */
export function eachOf<T, Finding = FieldError>(
  path: string,
  items: readonly T[] | undefined,
  check: (path: string, item: T) => readonly Finding[],
): Finding[] {
  return (items ?? []).flatMap((item, i) => check(`${path}[${i}]`, item));
}

/** Requires a key that is not in `seen` yet, and adds it. */
export function unique<K>(path: string, key: K, seen: Set<K>): FieldError[] {
  if (seen.has(key)) return [fieldDuplicate(path, key)];
  seen.add(key);
  return [];
}

/** Reports each repeated key of a list at `path[i]`, followed by `suffix`. */
export function duplicates(path: string, keys: readonly (string | number)[] | undefined, suffix = ''): FieldError[] {
  const seen = new Set<string | number>();
  return eachOf(path, keys, (at, key) => unique(`${at}${suffix}`, key, seen));
}

export const labelValue = (path: string, value = ''): FieldError[] => invalidAll(path, value, isValidLabelValue(value));

export const pathSegment = (path: string, value = ''): FieldError[] =>
  invalidAll(path, value, isValidPathSegmentName(value));

export function requiredPathSegment(path: string, value = ''): FieldError[] {
  return value === '' ? [fieldRequired(path)] : pathSegment(path, value);
}

/** Requires a name such as `example.com/controller`. */
export function domainPrefixedPath(path: string, value = ''): FieldError[] {
  if (value === '') return [fieldRequired(path)];
  const [, domain, rest] = /^([^/]+)\/(.+)$/su.exec(value) ?? [];
  if (domain === undefined || rest === undefined)
    return [fieldInvalid(path, value, 'must be a domain-prefixed path (such as "acme.io/foo")')];
  const isPath = /^[\w/~%!$&'()*+,;=:.-]+$/u.test(rest);
  return [...dnsSubdomain(path, domain), ...(isPath ? [] : [fieldInvalid(path, rest, 'Invalid path')])];
}

const DRIVER_NAME_BYTES_MAX = 63;

/** Validates the name of a CSI or DRA driver. */
export function driverName(path: string, name = ''): FieldError[] {
  if (name === '') return [fieldRequired(path)];
  return [
    ...maxBytes(path, name, DRIVER_NAME_BYTES_MAX),
    ...invalidAll(path, name, isDns1123Subdomain(name.toLowerCase())),
  ];
}
