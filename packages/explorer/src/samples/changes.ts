/** Derives changes of single fields from a sample and its CRD's schema. Pure. */
import { isJsonObject, type JsonObject } from '@naru/api';

export const changeTypes = ['increase', 'switch', 'remove'] as const;

type Path = readonly (string | number)[];

export interface Change {
  readonly type: (typeof changeTypes)[number];
  readonly path: Path;
  /** Undefined removes the field. */
  readonly value: unknown;
}

/** The parts of an OpenAPI schema that matter here. The API server checks the rest. */
export interface Schema {
  readonly type?: string;
  readonly properties?: Readonly<Record<string, Schema | undefined>>;
  readonly items?: Schema;
  readonly required?: readonly string[];
  readonly enum?: readonly unknown[];
}

interface Field {
  readonly path: Path;
  readonly schema: Schema;
  /** As the API server has stored it. */
  readonly value: unknown;
  /** In order of preference. */
  readonly origin: (typeof origins)[number];
  readonly isOptional: boolean;
}

const origins = ['sample', 'default', 'schema'] as const;
const NOT_SPEC: ReadonlySet<string> = new Set(['apiVersion', 'kind', 'metadata', 'status']);
/** Numbers that make an operator do the most. */
const COUNT = /replicas$|^(?:size|count|instances|members|nodes|shards)$/iu;
/** These tell the operator to leave the objects as they are. */
const STOPS_OPERATOR = /pause|suspend|unmanaged|management.?state/iu;

/** Schemas call these optional in a pod template, but a pod needs them. */
const NEEDED: ReadonlySet<string> = new Set(['image', 'containers', 'spec']);

const nameOf = ({ path }: { readonly path: Path }): string => String(path.at(-1));

export const formatPath = (path: Path): string =>
  path
    .map((each) => (typeof each === 'number' ? `[${each}]` : `.${each}`))
    .join('')
    .slice(1);

/** The fields of the sample and their defaults, and the unset fields of its `spec`. Of a list, only the first item counts. */
function* fieldsOf(given: unknown, stored: unknown, schema: Schema, path: Path): Generator<Field> {
  if (Array.isArray(given) && Array.isArray(stored))
    yield* fieldsOf(given[0], stored[0], schema.items ?? {}, [...path, 0]);
  if (!isJsonObject(given) || !isJsonObject(stored)) return;
  const unset = formatPath(path) === 'spec' ? Object.keys(schema.properties ?? {}) : [];
  for (const key of new Set([...Object.keys(given), ...Object.keys(stored), ...unset])) {
    if ((path.length === 0 && NOT_SPEC.has(key)) || STOPS_OPERATOR.test(key)) continue;
    const own = schema.properties?.[key];
    const origin = Object.hasOwn(given, key) ? 'sample' : Object.hasOwn(stored, key) ? 'default' : 'schema';
    const isOptional =
      own !== undefined && path.length > 0 && !NEEDED.has(key) && schema.required?.includes(key) !== true;
    yield { path: [...path, key], schema: own ?? {}, value: stored[key], origin, isOptional };
    yield* fieldsOf(given[key], stored[key], own ?? {}, [...path, key]);
  }
}

function* changesOf(field: Field): Generator<Change> {
  const { path, schema, value, origin, isOptional } = field;
  if (typeof value === 'number') yield { type: 'increase', path, value: value + 1 };
  // An unset count usually means 1.
  if (origin === 'schema' && schema.type === 'integer' && COUNT.test(nameOf(field)))
    yield { type: 'increase', path, value: 2 };
  if (typeof value === 'boolean' || schema.type === 'boolean') yield { type: 'switch', path, value: value !== true };
  const other = typeof value === 'string' ? schema.enum?.find((each) => each && each !== value) : undefined;
  if (other !== undefined) yield { type: 'switch', path, value: other };
  if (isOptional && origin === 'sample') yield { type: 'remove', path, value: undefined };
}

/** The most promising first. @param stored the sample with its defaults */
export function possibleChanges(sample: object, stored: object, schema: Schema): Change[] {
  const rankOf = (field: Field): number => origins.indexOf(field.origin) - (COUNT.test(nameOf(field)) ? 1.5 : 0);
  return [...fieldsOf({ spec: {}, ...sample }, { spec: {}, ...stored }, schema, [])]
    .toSorted((a, b) => rankOf(a) - rankOf(b) || a.path.length - b.path.length)
    .flatMap((each) => [...changesOf(each)]);
}

/** Whether one of two changes would hide the other. */
export const overlaps = (a: Change, b: Change): boolean => a.path.every((each, i) => each === (b.path[i] ?? each));

export function withChanges<T extends object>(sample: T, changes: readonly Change[]): T {
  const copy = structuredClone(sample);
  for (const change of changes) {
    const parent = change.path
      .slice(0, -1)
      .reduce((object, key) => (object[key] ??= {}) as JsonObject, copy as JsonObject);
    if (change.value === undefined) delete parent[nameOf(change)];
    else parent[nameOf(change)] = change.value;
  }
  return copy;
}
