/** Types with size bounds for cost estimation, derived from schemas as in k8s.io/apiserver/pkg/cel/common. */
import { additionalOf, type JsonSchema } from '@naru/api';
import type { OperandKind } from './cost-model.ts';
import { escapedName, withMetadata } from './schema-values.ts';

export interface Size {
  readonly min: number;
  readonly max: number;
}

export interface SizedType {
  readonly kind: OperandKind;
  readonly size: Size;
  /** The type of a list's elements or a map's values. */
  readonly items?: SizedType | undefined;
  /** The type of a map's keys. */
  readonly keys?: SizedType;
  readonly fields?: Pick<ReadonlyMap<string, SizedType>, 'get'>;
}

export interface SchemaType extends SizedType {
  /** The length in bytes of the shortest valid JSON encoding. */
  readonly minSerializedSize: number;
}

/** Stands for an unknown size or cost, larger than any request. Products saturate at this value. */
export const UNBOUNDED = 2 ** 64;
export const unknownSize: Size = { min: 0, max: UNBOUNDED };
export const exactly = (size: number): Size => ({ min: size, max: size });
export const unionOf = (a: Size, b: Size): Size => ({ min: Math.min(a.min, b.min), max: Math.max(a.max, b.max) });
/** The type of a computed number, boolean or other scalar. */
export const scalarType: SizedType = { kind: 'scalar', size: { min: 1, max: 1 } };
export const textOf = (size: Size): SizedType => ({ kind: 'string', size });
/** The type of map keys. Upstream estimates their size as 0. */
export const keyType: SizedType = textOf({ min: 0, max: 0 });

export const REQUEST_BYTES_MAX = 3 * 1024 * 1024;
/** The longest string that fits in a request, excluding its quotes. */
const TEXT_MAX = REQUEST_BYTES_MAX - 2;
const UTF8_CHARACTER_BYTES_MAX = 4;

/** Minimum JSON length and maximum size of the string formats that upstream maps to durations and timestamps. */
const formats: Readonly<Record<string, readonly [minSerializedSize: number, max: number]>> = {
  duration: [3, 32],
  date: [12, 12],
  'date-time': [21, 32],
};

const declared = (kind: OperandKind, max: number, minSerializedSize: number): SchemaType => ({
  kind,
  size: { min: 0, max },
  minSerializedSize,
});

/** The types computed so far. Without them, each level of a schema would repeat the work of all levels below it. */
export type SchemaTypes = Map<JsonSchema, SchemaType | undefined>;

/** Returns the sized type of a schema, or undefined if its values are not accessible from CEL. */
export function schemaType(schema: JsonSchema, known: SchemaTypes = new Map()): SchemaType | undefined {
  if (!known.has(schema)) known.set(schema, computeType(schema, known));
  return known.get(schema);
}

function computeType(schema: JsonSchema, known: SchemaTypes): SchemaType | undefined {
  const { maxLength, maxItems, maxProperties, format = '' } = schema;
  if (schema['x-kubernetes-int-or-string'] === true) return declared('dyn', charactersMax(maxLength), 1);
  switch (schema.type) {
    // Upstream gives declared numbers and booleans size 0, so comparing them is estimated as free.
    case 'boolean':
      return declared('scalar', 0, 4);
    case 'integer':
    case 'number':
      return declared('scalar', 0, 1);
    case 'string': {
      const [minSerializedSize, max] = formats[format] ?? [];
      if (minSerializedSize !== undefined && max !== undefined) return declared('scalar', max, minSerializedSize);
      if (format === 'byte') return declared('bytes', maxLength ?? TEXT_MAX, 2);
      return declared('string', maxLength === undefined ? longestOf(schema.enum) : charactersMax(maxLength), 2);
    }
    case 'array': {
      const items = schema.items === undefined ? undefined : schemaType(schema.items, known);
      if (items === undefined) return undefined;
      const max = maxItems ?? Math.floor(TEXT_MAX / (items.minSerializedSize + 1));
      return { ...declared('list', max, 2), items };
    }
    case 'object':
      return objectType(
        schema['x-kubernetes-embedded-resource'] === true ? withMetadata(schema) : schema,
        maxProperties,
        known,
      );
    default:
      return undefined;
  }
}

function objectType(schema: JsonSchema, maxProperties: number | undefined, known: SchemaTypes): SchemaType | undefined {
  const additional = additionalOf(schema);
  if (additional !== undefined) {
    const items = schemaType(additional, known);
    if (items === undefined) return undefined;
    // Each entry also needs a key, its quotes, a colon and a comma.
    const max = maxProperties ?? Math.floor(TEXT_MAX / (items.minSerializedSize + 6));
    return { ...declared('map', max, 2), items, keys: keyType };
  }
  const fields = new Map<string, SchemaType>();
  const required = new Set(schema.required);
  let minSerializedSize = 2;
  for (const [name, each] of Object.entries(schema.properties ?? {})) {
    const type = schemaType(each, known);
    if (type === undefined) continue;
    // As upstream, a reserved word such as `namespace` has its size bounds only in its escaped form.
    const celName = escapedName(name);
    if (celName !== undefined) fields.set(celName, type);
    if (required.has(name) && each.default === undefined) minSerializedSize += name.length + type.minSerializedSize + 4;
  }
  return { ...declared('object', 0, minSerializedSize), fields };
}

const charactersMax = (maxLength: number | undefined): number =>
  maxLength === undefined ? TEXT_MAX : Math.max(maxLength, 0) * UTF8_CHARACTER_BYTES_MAX;

function longestOf(values: readonly unknown[] | undefined): number {
  if (values === undefined || values.length === 0) return TEXT_MAX;
  return values.reduce(
    (max: number, each) => (typeof each === 'string' ? Math.max(max, Buffer.byteLength(each)) : max),
    0,
  );
}
