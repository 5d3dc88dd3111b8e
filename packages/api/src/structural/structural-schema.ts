/** Schemas of custom resources: `openAPIV3Schema` of a CustomResourceDefinition's version, as JSON. */
import { isJsonObject } from '../json.ts';

/** The subset of JSON Schema that CustomResourceDefinitions allow (apiextensions.k8s.io/v1 JSONSchemaProps). */
export interface JsonSchema {
  readonly description?: string;
  readonly title?: string;
  readonly type?: string;
  readonly format?: string;
  readonly default?: unknown;
  readonly nullable?: boolean;
  readonly enum?: readonly unknown[];
  readonly maximum?: number;
  readonly exclusiveMaximum?: boolean;
  readonly minimum?: number;
  readonly exclusiveMinimum?: boolean;
  readonly multipleOf?: number;
  readonly maxLength?: number;
  readonly minLength?: number;
  readonly pattern?: string;
  readonly maxItems?: number;
  readonly minItems?: number;
  readonly uniqueItems?: boolean;
  readonly maxProperties?: number;
  readonly minProperties?: number;
  readonly required?: readonly string[];
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | boolean;
  readonly allOf?: readonly JsonSchema[];
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly not?: JsonSchema;
  readonly 'x-kubernetes-preserve-unknown-fields'?: boolean;
  readonly 'x-kubernetes-embedded-resource'?: boolean;
  readonly 'x-kubernetes-int-or-string'?: boolean;
  readonly 'x-kubernetes-list-type'?: string;
  readonly 'x-kubernetes-list-map-keys'?: readonly string[];
  readonly 'x-kubernetes-map-type'?: string;
  readonly 'x-kubernetes-validations'?: readonly unknown[];
}

/** The schema of a declared property. Safe for names such as `constructor` and `__proto__`. */
export function propertyOf(schema: JsonSchema, name: string): JsonSchema | undefined {
  const { properties } = schema;
  return properties !== undefined && Object.hasOwn(properties, name) ? properties[name] : undefined;
}

/** The schema of a map's values, or undefined if `additionalProperties` is absent or a boolean. */
export function additionalOf(schema: JsonSchema): JsonSchema | undefined {
  const { additionalProperties } = schema;
  return typeof additionalProperties === 'object' ? additionalProperties : undefined;
}

/** Whether anything in the schema has a default. */
export function hasDefaults(schema: JsonSchema): boolean {
  return someSchema(schema, (each) => each.default !== undefined);
}

/** Whether the schema or any schema nested in it passes the test. */
export function someSchema(schema: JsonSchema, test: (each: JsonSchema) => boolean): boolean {
  return test(schema) || nestedSchemasOf(schema).some(([, each]) => someSchema(each, test));
}

const junctorLists = ['allOf', 'oneOf', 'anyOf'] as const;

/** The schemas directly nested in this one, each with its relative path, such as `properties[a]` or `anyOf[0]`. */
export function nestedSchemasOf(schema: JsonSchema): [path: string, schema: JsonSchema][] {
  const { items, additionalProperties, not, properties } = schema;
  // A large CRD has ten thousand nodes, and a write visits each of them many times.
  const found: [string, JsonSchema][] = [];
  const add = (path: string, each: unknown): void => {
    if (isJsonObject(each)) found.push([path, each]);
  };
  for (const name in properties) add(`properties[${name}]`, properties[name]);
  add('additionalProperties', additionalProperties);
  add('items', items);
  add('not', not);
  for (const keyword of junctorLists) {
    const list: unknown = schema[keyword];
    if (Array.isArray(list)) for (const [i, each] of list.entries()) add(`${keyword}[${i}]`, each);
  }
  return found;
}
