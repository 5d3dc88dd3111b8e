/** Prunes fields that a structural schema does not declare (k8s.io/apiextensions-apiserver/pkg/apiserver/schema/pruning). */
import { isJsonObject, type JsonObject } from '../json.ts';
import { additionalOf, propertyOf, type JsonSchema } from './structural-schema.ts';

/** Fields that every resource has implicitly. They are never pruned. */
const resourceFields: ReadonlySet<string> = new Set(['apiVersion', 'kind', 'metadata']);

/** Prunes the unknown fields of a whole resource in place, and returns their paths in document order. */
export function pruneObject(value: JsonObject, schema: JsonSchema): string[] {
  const pruned: string[] = [];
  pruneFields(value, schema, { path: '', isResource: true, preserves: preservesUnknown(schema), pruned });
  return pruned;
}

/** Like `pruneObject`, for any value. It is a resource only if its schema marks it as embedded. */
export function pruneValue(value: unknown, schema: JsonSchema): string[] {
  const pruned: string[] = [];
  prune(value, schema, { path: '', preserves: false, pruned });
  return pruned;
}

interface Place {
  readonly path: string;
  readonly isResource: boolean;
  /** Whether unknown fields stay. The marker on a list applies to its items, at any depth, but not to declared fields. */
  readonly preserves: boolean;
  readonly pruned: string[];
}

const preservesUnknown = (schema: JsonSchema): boolean => schema['x-kubernetes-preserve-unknown-fields'] === true;

function prune(value: unknown, schema: JsonSchema, place: Omit<Place, 'isResource'>): void {
  const preserves = place.preserves || preservesUnknown(schema);
  if (Array.isArray(value)) {
    for (const [i, each] of value.entries())
      prune(each, schema.items ?? {}, { ...place, path: `${place.path}[${i}]`, preserves });
  } else if (isJsonObject(value))
    pruneFields(value, schema, { ...place, preserves, isResource: schema['x-kubernetes-embedded-resource'] === true });
}

function pruneFields(value: JsonObject, schema: JsonSchema, place: Place): void {
  const { isResource, preserves, pruned } = place;
  const isMap = schema.additionalProperties !== undefined;
  for (const key of Object.keys(value)) {
    if (isResource && resourceFields.has(key)) continue;
    const path = place.path === '' ? key : `${place.path}.${key}`;
    // A boolean `additionalProperties` keeps the keys but declares no fields in their values.
    const field = propertyOf(schema, key) ?? additionalOf(schema) ?? (isMap ? {} : undefined);
    if (field !== undefined) prune(value[key], field, { path, preserves: false, pruned });
    else if (!preserves) {
      pruned.push(path);
      delete value[key];
    }
  }
}
