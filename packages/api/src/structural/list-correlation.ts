import { equalJson } from '../equality.ts';
import { isJsonObject } from '../json.ts';
import { mapKeyOf } from './list-uniqueness.ts';
import { additionalOf, propertyOf, type JsonSchema } from './structural-schema.ts';

/** Returns a function that finds an item's counterpart in the old list. Only lists of type `map` can be correlated. */
export function listCorrelation(old: unknown, schema: JsonSchema): (item: unknown) => unknown {
  if (schema['x-kubernetes-list-type'] !== 'map' || !Array.isArray(old)) return () => undefined;
  const byKey = new Map<string, unknown>();
  for (const item of old) if (isJsonObject(item)) byKey.set(mapKeyOf(item, schema), item);
  return (item) => (isJsonObject(item) ? byKey.get(mapKeyOf(item, schema)) : undefined);
}

/** Equality for validation ratcheting: the order of the items of a `map` list is not a change. */
export function isUnchanged(value: unknown, old: unknown, schema: JsonSchema | undefined): boolean {
  if (value === old) return true;
  if (schema === undefined) return equalJson(value, old);
  if (isJsonObject(value) && isJsonObject(old)) {
    const keys = Object.keys(value);
    const isSame = (key: string): boolean =>
      Object.hasOwn(old, key) && isUnchanged(value[key], old[key], propertyOf(schema, key) ?? additionalOf(schema));
    return keys.length === Object.keys(old).length && keys.every(isSame);
  }
  if (equalJson(value, old)) return true;
  if (!Array.isArray(value) || !Array.isArray(old) || value.length !== old.length) return false;
  const oldOf = listCorrelation(old, schema);
  return value.every((item) => isUnchanged(item, oldOf(item), schema.items));
}
