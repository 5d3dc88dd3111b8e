/** Interprets Go's type expressions. */
import type { FieldSchema, FieldType } from '../../packages/api/src/schema.ts';
import type { Facts, FieldFacts } from './facts.ts';

const any: FieldType = { type: 'any' };

/** Types with their own JSON encoding. `overlays/custom-encodings.json` has their protobuf messages. */
export const customTypes: Readonly<Record<string, FieldType>> = {
  'apiextensions.v1.CustomResourceSubresourceStatus': any,
  'apiextensions.v1.JSON': any,
  'apiextensions.v1.JSONSchemaPropsOrArray': any,
  'apiextensions.v1.JSONSchemaPropsOrBool': any,
  'apiextensions.v1.JSONSchemaPropsOrStringArray': any,
  'intstr.IntOrString': { type: 'IntOrString' },
  'meta.v1.FieldsV1': any,
  'meta.v1.MicroTime': { type: 'MicroTime' },
  'meta.v1.Time': { type: 'Time' },
  'resource.Quantity': { type: 'Quantity' },
  'runtime.RawExtension': any,
};

const scalars: Readonly<Record<string, FieldType>> = {
  string: { type: 'string' },
  bool: { type: 'boolean' },
  int32: { type: 'integer', format: 'int32' },
  int64: { type: 'integer', format: 'int64' },
  float64: { type: 'number' },
  '[]byte': { type: 'bytes' },
  'interface{}': any,
};

/** A type expression without its pointer, and the element type if it is a list or a map. */
export function parseType(expression: string): { type: string; container?: 'array' | 'map'; element?: string } {
  const type = expression.replace(/^\*/u, '');
  const [, key, element] = type === '[]byte' ? [] : (/^(?:map)?\[([^\]]*)\](.+)$/u.exec(type) ?? []);
  return element === undefined ? { type } : { type, container: key === '' ? 'array' : 'map', element };
}

/** The JSON type. A reference holds the struct's qualified name. */
export function fieldTypeOf(facts: Facts, expression: string): FieldType {
  const { type, container, element = '' } = parseType(expression);
  if (container !== undefined) return { type: container, items: fieldTypeOf(facts, element) };
  const known = customTypes[type] ?? scalars[type];
  if (known !== undefined) return known;
  const named = facts[type];
  if (named === undefined) throw new Error(`packages/api/data has no type ${type}`);
  return named.type === undefined ? { type: 'ref', ref: type } : fieldTypeOf(facts, named.type);
}

/** The named type of a field or its elements, unless that is a struct. */
export function namedTypeOf(facts: Facts, expression: string): string | undefined {
  const { type, element } = parseType(expression);
  if (element !== undefined) return namedTypeOf(facts, element);
  return facts[type]?.type === undefined ? undefined : type;
}

/** Whether Go leaves out a field's zero value, or always serializes it. See `FieldSchema.zero`. */
export function zeroOf(facts: Facts, { type, omitempty, omitzero }: FieldFacts): FieldSchema['zero'] {
  if (type.startsWith('*') || omitzero === true) return undefined;
  if (omitempty !== true) return 'written';
  const json = fieldTypeOf(facts, type).type;
  if (json === 'array' || json === 'map') return undefined;
  // `omitempty` has no effect on a struct.
  return json === 'ref' || Object.hasOwn(customTypes, type) ? 'written' : 'omitted';
}
