/** Checks the fields of a format's own kinds. */
import { isJsonObject } from '@naru/api';
import { arrayOf, record, type Rule } from '@naru/testing-core/calls';
import type { TestObject } from '../steps/model.ts';
import type { Problems } from './problems.ts';

/** One day, which keeps the sum of a step's timeouts within the range of a timer. */
export const TIMEOUT_SECONDS_MAX = 86_400;

export const string: Rule = { expected: 'a string', accepts: (value) => typeof value === 'string' };
export const records = arrayOf(record, 'objects');
export const labels: Rule = {
  expected: 'a map of strings',
  accepts: (value) => isJsonObject(value) && Object.values(value).every(string.accepts),
};

/** Where a value is, and where to report what is wrong with it. */
export interface Place {
  readonly file: string;
  readonly path: string;
  readonly problems: Problems;
}

export interface FieldRules<T> {
  readonly supported: { readonly [K in keyof T]-?: Rule };
  /** Fields without which a test would mean something else. With a list, as for kuttl, an unknown field only gets a warning. */
  readonly refused?: readonly string[] | 'all others';
  /** Fields that do not decide whether a test passes. */
  readonly ignored?: readonly string[];
}

/** The supported fields that are set and valid. Every other field is reported. */
export function readFields<T extends object>(
  value: object,
  { supported, refused = [], ignored = [] }: FieldRules<T>,
  { file, path, problems }: Place,
): Partial<T> {
  const fields: Record<string, unknown> = {};
  const withoutEffect: string[] = [];
  for (const [name, each] of Object.entries(value)) {
    if (each === null || each === '') continue;
    const rule = Object.hasOwn(supported, name) ? supported[name as keyof T] : undefined;
    if (rule?.accepts(each) === true) fields[name] = each;
    else if (rule !== undefined) problems.error(file, `${path}.${name} must be ${rule.expected}`);
    else if (ignored.includes(name)) withoutEffect.push(name);
    else if (refused === 'all others' || refused.includes(name))
      problems.error(file, `${path}.${name} is not supported`);
    else problems.warn(file, `ignoring ${path}.${name}, which is not a field of kuttl`);
  }
  if (withoutEffect.length > 0)
    problems.warn(file, `ignoring unsupported fields of ${path}: ${withoutEffect.join(', ')}`);
  return fields as Partial<T>;
}

/** The fields that all kinds have. */
export const headerRules = { apiVersion: string, kind: string, metadata: record };
export type Header = Required<TestObject>;
