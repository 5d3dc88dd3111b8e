/** Validates that lists of type `set` have unique items, and that lists of type `map` have unique keys. */
import { fieldDuplicate, type FieldError } from '../field-error.ts';
import { isJsonObject, type JsonObject } from '../json.ts';
import { additionalOf, propertyOf, type JsonSchema } from './structural-schema.ts';

/** Serializes the key fields that identify an item of a `map` list. Defaults must already have been applied. */
export function mapKeyOf(item: JsonObject, schema: JsonSchema): string {
  return JSON.stringify(keysOf(item, schema));
}

function keysOf(item: JsonObject, schema: JsonSchema): Record<string, unknown> {
  const keys = schema['x-kubernetes-list-map-keys'] ?? [];
  return Object.fromEntries(keys.map((key) => [key, item[key]]));
}

export function listUniquenessErrors(value: unknown, schema: JsonSchema, path = ''): FieldError[] {
  if (Array.isArray(value)) return [...duplicates(value, schema, path), ...itemErrors(value, schema, path)];
  if (!isJsonObject(value)) return [];
  return Object.entries(value).flatMap(([name, each]) => {
    const property = propertyOf(schema, name);
    if (property !== undefined) return listUniquenessErrors(each, property, path === '' ? name : `${path}.${name}`);
    const additional = additionalOf(schema);
    return additional === undefined ? [] : listUniquenessErrors(each, additional, `${path}[${name}]`);
  });
}

function itemErrors(list: readonly unknown[], { items }: JsonSchema, path: string): FieldError[] {
  if (items === undefined) return [];
  return list.flatMap((item, i) => listUniquenessErrors(item, items, `${path}[${i}]`));
}

function duplicates(list: readonly unknown[], schema: JsonSchema, path: string): FieldError[] {
  const type = schema['x-kubernetes-list-type'];
  if (type !== 'set' && type !== 'map') return [];
  const counts = new Map<string, number>();
  return list.flatMap((item, i) => {
    const shown = type === 'map' && isJsonObject(item) ? keysOf(item, schema) : item;
    const key = JSON.stringify(shown);
    const count = (counts.get(key) ?? 0) + 1;
    counts.set(key, count);
    return count === 2 ? [fieldDuplicate(`${path}[${i}]`, shown)] : [];
  });
}
