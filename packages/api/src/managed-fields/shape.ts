/**
 * Schema queries for field ownership (structured-merge-diff's schema): which values are atomic or granular, and how list elements
 * are keyed.
 */
import { getOrInsert } from '../get-or-insert.ts';
import { isJsonNumber } from '../int64.ts';
import { isJsonObject, type JsonObject } from '../json.ts';
import type { FieldSchema, FieldType } from '../schema.ts';
import { schemaOf } from '../schemas.ts';
import { additionalOf, propertyOf, type JsonSchema } from '../structural/structural-schema.ts';
import { zeroValueOf } from '../zero-values.ts';

/** A type defined by a custom resource's structural schema. */
export interface StructuralType {
  readonly type: 'structural';
  readonly schema: JsonSchema;
  /** Whether this schema or an enclosing one preserves unknown fields. */
  readonly preserves: boolean;
  /** Whether the value is a root or embedded resource, which implicitly has apiVersion, kind and metadata. */
  readonly isResource: boolean;
}

/** A value's type. `undefined` means unknown: maps are then granular and lists atomic. */
export type Typed = FieldSchema | FieldType | StructuralType | undefined;

/** Wraps a structural schema as a type. By default it is the root of a custom resource. */
export function structuralType(schema: JsonSchema, isResource = true, preserves = false): StructuralType {
  return {
    type: 'structural',
    schema,
    preserves: preserves || schema['x-kubernetes-preserve-unknown-fields'] === true,
    isResource: isResource || schema['x-kubernetes-embedded-resource'] === true,
  };
}

function within({ preserves }: StructuralType, schema: JsonSchema): StructuralType {
  return structuralType(schema, false, preserves);
}

const resourceFields: Readonly<Record<string, FieldType>> = {
  apiVersion: { type: 'string' },
  kind: { type: 'string' },
  metadata: { type: 'ref', ref: 'V1ObjectMeta' },
};

/** The type of a declared property, or undefined if the schema does not declare it. */
function propertyTypeOf(type: StructuralType, name: string): Typed {
  if (type.isResource && Object.hasOwn(resourceFields, name)) return resourceFields[name];
  const property = propertyOf(type.schema, name);
  return property === undefined ? undefined : within(type, property);
}

/** Whether the type allows a field of this name. */
export function isDeclared(type: Typed, name: string): boolean {
  if (type?.type === 'ref') return schemaOf(type.ref) === undefined || fieldTypeOf(type, name) !== undefined;
  if (type?.type !== 'structural' || propertyTypeOf(type, name) !== undefined) return true;
  const { schema, preserves, isResource } = type;
  if (schema.additionalProperties !== undefined) return schema.additionalProperties !== false;
  return preserves || (!isResource && Object.keys(schema.properties ?? {}).length === 0);
}

/** Whether lists or maps of the type are owned as a whole. */
export function isAtomic(type: Typed): boolean {
  switch (type?.type) {
    case 'structural': {
      const { schema } = type;
      if (schema.type === 'array') return !['set', 'map'].includes(schema['x-kubernetes-list-type'] ?? '');
      return schema['x-kubernetes-map-type'] === 'atomic';
    }
    case 'array':
      return !['set', 'map'].includes((type as FieldSchema).listType ?? '');
    case 'ref':
      // A field's mapType overrides that of its type.
      return ((type as FieldSchema).mapType ?? schemaOf(type.ref)?.mapType) === 'atomic';
    case 'map':
      return (type as FieldSchema).mapType === 'atomic';
    default:
      return type?.type === 'any';
  }
}

/** Whether a value in a custom resource has the JSON type that its schema declares. */
export function isOfType({ schema, isResource }: StructuralType, value: unknown): boolean {
  switch (isResource ? 'object' : schema.type) {
    case 'array':
      return Array.isArray(value);
    case 'object':
      return isJsonObject(value);
    case 'string':
    case 'boolean':
      return typeof value === schema.type;
    case 'integer':
    case 'number':
      return isJsonNumber(value);
    default:
      return true;
  }
}

function structuralShape(type: StructuralType, value: unknown): Shape {
  if (!isOfType(type, value) || isAtomic(type)) return 'leaf';
  if (isJsonObject(value)) return 'map';
  if (!Array.isArray(value)) return 'leaf';
  const listType = type.schema['x-kubernetes-list-type'];
  return listType === 'map' ? 'list-map' : listType === 'set' ? 'set' : 'leaf';
}

type Shape = 'leaf' | 'map' | 'set' | 'list-map';

export function shapeOf(type: Typed, value: unknown): Shape {
  if (type?.type === 'structural') return structuralShape(type, value);
  if (Array.isArray(value)) {
    if (type?.type !== 'array') return 'leaf';
    const { listType } = type as FieldSchema;
    return listType === 'map' ? 'list-map' : listType === 'set' ? 'set' : 'leaf';
  }
  if (!isJsonObject(value)) return 'leaf';
  switch (type?.type) {
    case undefined:
      return 'map';
    case 'ref':
    case 'map':
      return isAtomic(type) ? 'leaf' : 'map';
    default:
      return 'leaf';
  }
}

/** The type of a struct field or map value, or undefined if it is unknown. */
export function fieldTypeOf(type: Typed, name: string): Typed {
  if (type?.type === 'map') return type.items;
  if (type?.type === 'structural') {
    const additional = additionalOf(type.schema);
    return propertyTypeOf(type, name) ?? (additional === undefined ? undefined : within(type, additional));
  }
  if (type?.type !== 'ref') return undefined;
  const fields = schemaOf(type.ref)?.fields;
  // Even a kind without a schema has standard ObjectMeta.
  if (fields === undefined) return name === 'metadata' ? { type: 'ref', ref: 'V1ObjectMeta' } : undefined;
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}

/** Whether `name` is a struct field rather than a map key. A custom resource's declared properties are struct fields. */
export function isNamedField(type: Typed, name: string): boolean {
  if (type?.type === 'structural') return propertyTypeOf(type, name) !== undefined;
  return type?.type === 'ref' && (fieldTypeOf(type, name) !== undefined || schemaOf(type.ref) === undefined);
}

export function itemsOf(type: Typed): Typed {
  if (type?.type === 'array') return type.items;
  const items = type?.type === 'structural' ? type.schema.items : undefined;
  return items === undefined || type?.type !== 'structural' ? undefined : within(type, items);
}

/** The path element `k:{…}` of an associative list item. Missing keys take their default, or are omitted if they have none. */
function keyElement(type: Typed, item: JsonObject): string {
  const listMapKeys = mapKeysOf(type);
  const keys: JsonObject = {};
  const ordered = listMapKeys.length > 1 ? listMapKeys.toSorted() : listMapKeys;
  for (const key of ordered) {
    const value = Object.hasOwn(item, key) ? item[key] : defaultOf(itemsOf(type), key);
    if (value !== undefined) keys[key] = value;
  }
  return `k:${JSON.stringify(keys)}`;
}

/** The path element of an associative list item that has none of its key fields. */
export const KEYLESS = 'k:{}';

export function mapKeysOf(type: Typed): readonly string[] {
  if (type?.type === 'structural') return type.schema['x-kubernetes-list-map-keys'] ?? [];
  return (type as Partial<FieldSchema> | undefined)?.listMapKeys ?? [];
}

/** The default of a missing key field. Required fields of built-in kinds get their zero value, which validation catches later. */
function defaultOf(type: Typed, field: string): unknown {
  if (type?.type === 'structural') return propertyOf(type.schema, field)?.default;
  const fieldType = fieldTypeOf(type, field) as Partial<FieldSchema> | undefined;
  if (fieldType?.default !== undefined || fieldType?.required !== true) return fieldType?.default;
  return fieldType.type === 'integer' ? 0 : '';
}

/** The path element of an item in a set (`v:…`) or an associative list (`k:…`). */
export function elementOf(shape: Shape, type: Typed, item: unknown): string {
  return shape === 'list-map' && isJsonObject(item) ? keyElement(type, item) : `v:${JSON.stringify(item)}`;
}

/**
 * The implicit value of an unset field: its zero value if Go always serializes the field, and otherwise undefined.
 */
export function zeroOf(type: Typed, name: string): unknown {
  if (type?.type === 'structural') return type.isResource && name === 'metadata' ? {} : undefined;
  if (type?.type !== 'ref') return undefined;
  const field = fieldTypeOf(type, name) as FieldSchema | undefined;
  if (field?.zero !== 'written') return undefined;
  if (field.type === 'array') return [];
  return field.type === 'map' ? {} : zeroValueOf(field);
}

/** Lazily filled cache. Its contents depend only on the generated schemas. */
const nullFields = new Map<string, readonly string[]>();

/** The fields of a struct that Go serializes as null when they are unset, such as `lastProbeTime`. A null has a manager too. */
export function nullFieldsOf(type: Typed): readonly string[] {
  if (type?.type !== 'ref') return [];
  return getOrInsert(nullFields, type.ref, () =>
    Object.entries(schemaOf(type.ref)?.fields ?? {})
      .filter(([, field]) => field.zero === 'written' && zeroValueOf(field) === undefined)
      .map(([name]) => name),
  );
}
