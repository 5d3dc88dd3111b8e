/** Derives from a kind's schema the ways to grow an object: each string, list and map, with each style of content. */
import { cloneJson, schemaOf, type FieldSchema, type JsonObject } from '@naru/api';
import { listOf } from './growth.ts';
import { sampleKey, sampleValue } from './sample-values.ts';
import type { SeededRandom } from './seeded-random.ts';

/** A string of a given size has this many repetitions per unit, because a character costs less than an item. */
const REPETITIONS = 10;
const separators = ['/', 'a/', 'a.', '0,', '0', ' ', '-', '$(', '*', '\n'];

/** `distinct` items are valid where the field can have that many. */
type Style = 'distinct' | 'repeated' | 'invalid';

export interface GrownField {
  /** Such as `spec.containers.env (repeated)`. */
  readonly title: string;
  readonly path: readonly string[];
  readonly style: Style;
  readonly isString: boolean;
  /** Returns a copy of the object in which the field has this size. Items are numbered from `first`. */
  grow<T extends object>(object: T, size: number, first?: number): T;
}

interface Step {
  readonly name: string;
  readonly field: FieldSchema;
}

/** Visits each model once. Kinds that share `visited` do not repeat their common models, such as the pod spec. */
export function grownFields(model: string, random: SeededRandom, visited = new Set<string>()): GrownField[] {
  const fieldsOf = (parent: string, above: readonly Step[]): GrownField[] => {
    if (visited.has(parent)) return [];
    visited.add(parent);
    return Object.entries(schemaOf(parent)?.fields ?? {}).flatMap(([name, field]) => {
      if (above.length === 0 && (name === 'apiVersion' || name === 'kind')) return [];
      const steps = [...above, { name, field }];
      const item = 'items' in field ? field.items : field;
      const own: GrownField[] = [];
      if ('items' in field)
        for (const style of ['distinct', 'repeated', 'invalid'] as const)
          if (field.type === 'array' || style !== 'repeated') own.push(grownCollection(above, { name, field }, style));
      if (item.type === 'string' || item.type === 'IntOrString' || item.type === 'Quantity')
        own.push(grownString(steps, 'a'), grownString(steps, random.pick(separators)));
      return item.type === 'ref' ? [...own, ...fieldsOf(item.ref, steps)] : own;
    });
  };
  return fieldsOf(model, []);
}

function grownCollection(above: readonly Step[], { name, field }: Step, style: Style): GrownField {
  const path = [...above.map((step) => step.name), name];
  const isValid = style !== 'invalid';
  const item = (i: number): unknown => sampleValue(name, itemOf(field), { i: style === 'repeated' ? 0 : i, isValid });
  return {
    title: `${path.join('.')} (${style})`,
    path,
    style,
    isString: false,
    grow(object, size, first = 0) {
      const numbers = listOf(size, (i) => first + i);
      const value =
        field.type === 'array'
          ? numbers.map(item)
          : Object.fromEntries(numbers.map((i) => [sampleKey(field, { i, isValid }), item(i)]));
      return update(cloneJson(object), above, (parent) => ({ ...(parent as object), [name]: value })) as typeof object;
    },
  };
}

function grownString(steps: readonly Step[], unit: string): GrownField {
  const path = steps.map(({ name }) => name);
  return {
    title: `${path.join('.')} (string of ${JSON.stringify(unit)})`,
    path,
    style: 'repeated',
    isString: true,
    grow: (object, size, first = 0) =>
      update(cloneJson(object), steps, () => `1${unit.repeat(size * REPETITIONS)}x${first}`) as typeof object,
  };
}

const itemOf = (field: FieldSchema): FieldSchema => ('items' in field ? { ...field, ...field.items } : field);

/** Replaces the value at the end of the steps. It enters one item of each list and map, and creates missing values. */
function update(value: unknown, [step, ...rest]: readonly Step[], change: (value: unknown) => unknown): unknown {
  if (step === undefined) return change(value);
  const { name, field } = step;
  const sample = { i: 0, isValid: true };
  const enter = (child: unknown): unknown => update(child ?? sampleValue(name, itemOf(field), sample), rest, change);
  const parent = value as JsonObject;
  if (field.type === 'array') parent[name] = [enter((parent[name] as unknown[] | undefined)?.[0])];
  else if (field.type === 'map') parent[name] = { [sampleKey(field, sample)]: enter(undefined) };
  else parent[name] = enter(parent[name]);
  return parent;
}
