/** Defaulting by a structural schema (k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting). */
import { getOrInsert } from '../get-or-insert.ts';
import { cloneJson, isJsonObject, setOwn } from '../json.ts';
import { dropMalformedEmbeddedMetadata } from './embedded-resources.ts';
import { additionalOf, propertyOf, type JsonSchema } from './structural-schema.ts';

export interface DefaultingOptions {
  /** Leaves a forbidden null that has no default for validation to reject, as server-side apply does. */
  readonly keepsNulls?: boolean;
}

/** Applies defaults in place. A null in a non-nullable field counts as absent: it is defaulted, or else removed. */
export function applySchemaDefaults(value: unknown, schema: JsonSchema, options: DefaultingOptions = {}): void {
  if (Array.isArray(value)) {
    const { items } = schema;
    if (items === undefined) return;
    for (const i of value.keys()) {
      if (isForbiddenNull(value[i], items) && items.default !== undefined) value[i] = defaultOf(items);
      applySchemaDefaults(value[i], items, options);
    }
    return;
  }
  if (!isJsonObject(value)) return;
  for (const [name, property] of defaultedPropertiesOf(schema))
    if (!Object.hasOwn(value, name)) setOwn(value, name, defaultOf(property));
  const additional = additionalOf(schema);
  for (const key of Object.keys(value)) {
    const field = propertyOf(schema, key) ?? additional;
    if (field === undefined) continue;
    if (isForbiddenNull(value[key], field)) {
      if (field.default !== undefined) setOwn(value, key, defaultOf(field));
      else if (options.keepsNulls !== true) delete value[key];
    }
    if (Object.hasOwn(value, key)) applySchemaDefaults(value[key], field, options);
  }
}

const defaultedProperties = new WeakMap<JsonSchema, readonly (readonly [string, JsonSchema])[]>();

/** Cached, so that each item of a list does not cost a pass over all properties of its schema. */
function defaultedPropertiesOf(schema: JsonSchema): readonly (readonly [string, JsonSchema])[] {
  return getOrInsert(defaultedProperties, schema, () =>
    Object.entries(schema.properties ?? {}).filter(([, property]) => property.default !== undefined),
  );
}

function defaultOf(schema: JsonSchema): unknown {
  const value = cloneJson(schema.default);
  if (typeof value === 'object') dropMalformedEmbeddedMetadata(value, schema);
  return value;
}

function isForbiddenNull(value: unknown, schema: JsonSchema): boolean {
  return value === null && schema.nullable !== true;
}
