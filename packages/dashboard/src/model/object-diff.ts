/** Field-by-field differences between two versions of an object. */
import { isJsonObject, wellKnownAnnotations } from '@naru/api';
import type { Change } from '../protocol.ts';

/** A field name, or a list item that is identified by one of its fields or by its index. */
export type PathStep = string | { readonly key: string; readonly value: string } | { readonly index: number };

export interface Difference {
  readonly path: readonly PathStep[];
  readonly before: unknown;
  readonly after: unknown;
}

const TEXT_LENGTH_MAX = 200;

/** Bookkeeping that every write changes, or that repeats the whole object. */
const ignored: ReadonlySet<string> = new Set([
  'resourceVersion',
  'managedFields',
  'uid',
  'creationTimestamp',
  'apiVersion',
  wellKnownAnnotations.lastApplied,
]);

/** The field that is unique among the items of both lists, so that an insertion does not change every later item. */
function keyOfLists(lists: readonly (readonly unknown[])[]): string | undefined {
  return ['name', 'type', 'ip'].find((key) =>
    lists.every((list) => {
      const values = list.map((item) => (isJsonObject(item) ? item[key] : undefined));
      return values.every((each) => typeof each === 'string') && new Set(values).size === list.length;
    }),
  );
}

function* walk(before: unknown, after: unknown, path: readonly PathStep[]): Generator<Difference> {
  if (before === after) return;
  const present = [before, after].filter((each) => each !== undefined);
  if (present.every(isJsonObject)) {
    const [left, right] = [before, after].map((each) => new Map(Object.entries(each ?? {})));
    for (const key of new Set([...(left?.keys() ?? []), ...(right?.keys() ?? [])]))
      if (!ignored.has(key)) yield* walk(left?.get(key), right?.get(key), [...path, key]);
  } else if (present.every((each) => Array.isArray(each))) {
    const [left = [], right = []] = [before, after].map((each) => (each ?? []) as readonly unknown[]);
    const key = keyOfLists([left, right]);
    if (key === undefined) {
      for (let index = 0; index < Math.max(left.length, right.length); index++)
        yield* walk(left[index], right[index], [...path, { index }]);
      return;
    }
    const byKey = (list: readonly unknown[]): Map<string, unknown> =>
      new Map(
        list.map((item) => {
          const { [key]: value, ...rest } = item as Record<string, unknown>;
          return [value as string, Object.keys(rest).length === 0 ? item : rest];
        }),
      );
    const [from, to] = [byKey(left), byKey(right)];
    for (const value of new Set([...from.keys(), ...to.keys()]))
      yield* walk(from.get(value), to.get(value), [...path, { key, value }]);
  } else if (String(before) !== String(after) || typeof before !== typeof after) yield { path, before, after };
}

/** The changed leaves. An undefined object stands for a creation or a deletion. */
export function differences(before: object | undefined, after: object | undefined): Difference[] {
  return [...walk(before, after, [])];
}

export function shorten(text: string, lengthMax = TEXT_LENGTH_MAX): string {
  return text.length <= lengthMax ? text : `${text.slice(0, lengthMax)}…`;
}

const textOf = (value: unknown): string => shorten(typeof value === 'string' ? value : JSON.stringify(value));

export function describeDifference({ path, before, after }: Difference): Change {
  const steps = path.map((step, i) => {
    if (typeof step === 'string') return i === 0 ? step : `.${step}`;
    return `[${'index' in step ? step.index : step.value}]`;
  });
  return {
    path: shorten(steps.join('')),
    ...(before === undefined ? {} : { before: textOf(before) }),
    ...(after === undefined ? {} : { after: textOf(after) }),
  };
}
