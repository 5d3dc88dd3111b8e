/** OpenAPI definitions of the models, with Kubernetes' extensions. */
import type { FieldSchema, FieldType, ModelSchema } from '../schema.ts';
import { isBuiltIn, type Resource } from '../resource.ts';
import { builtInDocs, builtInSchemas, schemaOf } from '../schemas.ts';
import { customDefinition, customListDefinition } from './custom-definitions.ts';
import type { OpenApiSchema, OpenApiVersion } from './openapi-schema.ts';

const RAW_EXTENSION = 'io.k8s.apimachinery.pkg.runtime.RawExtension';
const INT_OR_STRING = 'io.k8s.apimachinery.pkg.util.intstr.IntOrString';
const QUANTITY = 'io.k8s.apimachinery.pkg.api.resource.Quantity';
const TIME = 'io.k8s.apimachinery.pkg.apis.meta.v1.Time';
const MICRO_TIME = 'io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime';
export const PATCH = 'io.k8s.apimachinery.pkg.apis.meta.v1.Patch';

const APIEXTENSIONS = 'io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1';

/** Definitions of the free-form fields that are not RawExtensions. kubectl before 1.27 validates against them. */
const anyDefinitions: Readonly<Record<string, string>> = {
  'V1CustomResourceSubresources.status': `${APIEXTENSIONS}.CustomResourceSubresourceStatus`,
  'V1JSONSchemaProps.additionalItems': `${APIEXTENSIONS}.JSONSchemaPropsOrBool`,
  'V1JSONSchemaProps.additionalProperties': `${APIEXTENSIONS}.JSONSchemaPropsOrBool`,
  'V1JSONSchemaProps.default': `${APIEXTENSIONS}.JSON`,
  'V1JSONSchemaProps.dependencies': `${APIEXTENSIONS}.JSONSchemaPropsOrStringArray`,
  'V1JSONSchemaProps.enum': `${APIEXTENSIONS}.JSON`,
  'V1JSONSchemaProps.example': `${APIEXTENSIONS}.JSON`,
  'V1JSONSchemaProps.items': `${APIEXTENSIONS}.JSONSchemaPropsOrArray`,
  'V1ManagedFieldsEntry.fieldsV1': 'io.k8s.apimachinery.pkg.apis.meta.v1.FieldsV1',
};

/** Definitions that have no generated model. */
const scalarDefinitions: Readonly<Record<string, (version: OpenApiVersion) => OpenApiSchema>> = {
  [TIME]: () => ({ description: 'An RFC 3339 timestamp with second precision.', format: 'date-time', type: 'string' }),
  [MICRO_TIME]: () => ({
    description: 'An RFC 3339 timestamp with microsecond precision.',
    format: 'date-time',
    type: 'string',
  }),
  [QUANTITY]: (version) => ({
    description: 'A quantity: a decimal number with an optional suffix, such as 100m, 1.5Gi, 12e6.',
    ...(version === 'v2' ? { type: 'string' } : { oneOf: [{ type: 'string' }, { type: 'number' }] }),
  }),
  [INT_OR_STRING]: (version) => ({
    description: 'An integer or a string: for example, a count or a percentage, or a port number or name.',
    format: 'int-or-string',
    ...(version === 'v2' ? { type: 'string' } : { oneOf: [{ type: 'integer' }, { type: 'string' }] }),
  }),
  [RAW_EXTENSION]: () => ({ description: 'Any object.', type: 'object' }),
  [`${APIEXTENSIONS}.CustomResourceSubresourceStatus`]: () => ({ description: 'An empty object.', type: 'object' }),
  [`${APIEXTENSIONS}.JSON`]: () => ({ description: 'Any JSON value.' }),
  [`${APIEXTENSIONS}.JSONSchemaPropsOrArray`]: () => ({ description: 'A schema, or an array of them.' }),
  [`${APIEXTENSIONS}.JSONSchemaPropsOrBool`]: () => ({ description: 'A schema, or a boolean.' }),
  [`${APIEXTENSIONS}.JSONSchemaPropsOrStringArray`]: () => ({ description: 'A schema, or an array of strings.' }),
  'io.k8s.apimachinery.pkg.apis.meta.v1.FieldsV1': () => ({ description: 'A set of fields.', type: 'object' }),
  [PATCH]: () => ({ description: 'A patch, in the format given by the Content-Type header.', type: 'object' }),
};

const definitionOfScalar = {
  IntOrString: INT_OR_STRING,
  Quantity: QUANTITY,
  Time: TIME,
  MicroTime: MICRO_TIME,
} as const;

function referenceTo(definition: string, version: OpenApiVersion): OpenApiSchema {
  return { $ref: version === 'v2' ? `#/definitions/${definition}` : `#/components/schemas/${definition}` };
}

function isScalarReference(type: FieldType['type']): type is keyof typeof definitionOfScalar {
  return Object.hasOwn(definitionOfScalar, type);
}

/** Collects the definitions referenced while a document is built. */
class Definitions {
  readonly #version: OpenApiVersion;
  readonly #made = new Map<string, OpenApiSchema>();
  readonly #custom: ReadonlyMap<string, Resource>;

  constructor(version: OpenApiVersion, resources: readonly Resource[]) {
    this.#version = version;
    this.#custom = new Map(resources.filter((each) => !isBuiltIn(each)).map((each) => [each.model, each]));
  }

  /** The definitions collected so far, sorted by name. */
  all(): Record<string, OpenApiSchema> {
    return Object.fromEntries([...this.#made].toSorted(([a], [b]) => (a < b ? -1 : 1)));
  }

  /** Returns a $ref to a model's definition, building the definition on first use. */
  model(model: string): OpenApiSchema {
    const custom = this.#custom.get(model) ?? this.#custom.get(model.replace(/List$/u, ''));
    if (custom !== undefined) return this.#customModel(model, custom);
    const schema = schemaOf(model);
    if (schema === undefined) throw new Error(`no schema of model ${model}`);
    if (!this.#made.has(schema.name)) {
      // Insert a placeholder first, so that recursive models terminate.
      this.#made.set(schema.name, {});
      this.#made.set(schema.name, this.#definition(model, schema));
    }
    return referenceTo(schema.name, this.#version);
  }

  #customModel(model: string, resource: Resource): OpenApiSchema {
    if (!this.#made.has(model)) {
      const definition =
        model === resource.model
          ? customDefinition(resource, this.model('V1ObjectMeta'), this.#version)
          : customListDefinition(resource, this.model(resource.model), this.model('V1ListMeta'));
      this.#made.set(model, definition);
    }
    return referenceTo(model, this.#version);
  }

  scalar(definition: string): OpenApiSchema {
    const make = scalarDefinitions[definition];
    if (make !== undefined && !this.#made.has(definition)) this.#made.set(definition, make(this.#version));
    return referenceTo(definition, this.#version);
  }

  #definition(model: string, { fields, gvk, mapType, unions }: ModelSchema): OpenApiSchema {
    const docs = builtInDocs()[model] ?? {};
    const entries = Object.entries(fields).toSorted(([a], [b]) => (a < b ? -1 : 1));
    const required = entries.filter(([, field]) => field.required === true).map(([name]) => name);
    return {
      ...(docs[''] === undefined ? {} : { description: docs[''] }),
      type: 'object',
      ...(required.length === 0 ? {} : { required }),
      properties: Object.fromEntries(
        entries.map(([name, field]) => [
          name,
          this.#field(field, docs[name], anyDefinitions[`${model}.${name}`] ?? RAW_EXTENSION),
        ]),
      ),
      ...(gvk === undefined ? {} : { 'x-kubernetes-group-version-kind': [gvk] }),
      ...(mapType === undefined ? {} : { 'x-kubernetes-map-type': mapType }),
      ...(unions === undefined
        ? {}
        : {
            'x-kubernetes-unions': unions.map(({ discriminator, fields: members }) => ({
              discriminator,
              'fields-to-discriminateBy': Object.fromEntries(
                members.map((each) => [each.fieldName, each.discriminatorValue]),
              ),
            })),
          }),
    };
  }

  /** `any` names the definition to use for free-form values. */
  #field(field: FieldSchema, description: string | undefined, any: string): OpenApiSchema {
    const type = this.#type(field, any);
    const isV3 = this.#version === 'v3';
    const preset = field.default ?? (field.zero === 'written' ? zeroDefaults[field.type] : undefined);
    return {
      ...(description === undefined ? {} : { description }),
      // OpenAPI v3 ignores the siblings of a $ref, so wrap it in allOf.
      ...(isV3 && Object.hasOwn(type, '$ref') ? { allOf: [type] } : type),
      ...(isV3 && preset !== undefined ? { default: preset } : {}),
      ...(field.enum === undefined ? {} : enumOf(field, field.enum, type)),
      ...(field.listType === undefined ? {} : { 'x-kubernetes-list-type': field.listType }),
      ...(field.listMapKeys === undefined ? {} : { 'x-kubernetes-list-map-keys': field.listMapKeys }),
      ...(field.mapType === undefined ? {} : { 'x-kubernetes-map-type': field.mapType }),
      ...(field.patchStrategy === undefined ? {} : { 'x-kubernetes-patch-strategy': field.patchStrategy }),
      ...(field.patchMergeKey === undefined ? {} : { 'x-kubernetes-patch-merge-key': field.patchMergeKey }),
    };
  }

  #type(type: FieldType, any: string): OpenApiSchema {
    switch (type.type) {
      case 'string':
      case 'boolean':
        return { type: type.type };
      case 'number':
        return { type: 'number', format: 'double' };
      case 'integer':
        return { type: 'integer', format: type.format };
      case 'bytes':
        return { type: 'string', format: 'byte' };
      case 'array':
        return { type: 'array', items: this.#type(type.items, any) };
      case 'map':
        return { type: 'object', additionalProperties: this.#type(type.items, any) };
      case 'ref':
        return this.model(type.ref);
      case 'any':
        return this.scalar(any);
      default:
        return isScalarReference(type.type) ? this.scalar(definitionOfScalar[type.type]) : {};
    }
  }
}

/** The default of a field that Go cannot leave unset. */
const zeroDefaults: Partial<Record<FieldType['type'], unknown>> = {
  string: '',
  boolean: false,
  integer: 0,
  number: 0,
  ref: {},
};

/** Places the enum on a string field itself, or on the elements of a list or a map. */
function enumOf(field: FieldType, values: readonly string[], schema: OpenApiSchema): OpenApiSchema {
  if (!('items' in field)) return { enum: values };
  const key = field.type === 'array' ? 'items' : 'additionalProperties';
  return { [key]: { ...(schema[key] as object), enum: values } };
}

/** `resources` supplies the schemas of custom resources. */
export function newDefinitions(version: OpenApiVersion, resources: readonly Resource[]): Definitions {
  return new Definitions(version, resources);
}

export type { Definitions };

/** Name of the model of a kind's list, if there is one. */
export function listModelOf(resource: Resource): string | undefined {
  const { model, kind, version } = resource;
  if (!isBuiltIn(resource)) return `${model}List`;
  // Only the item's name needs its group if another group has a type of that name, but no list of them.
  return [`${model}List`, `${version.toUpperCase()}${kind}List`].find((each) => Object.hasOwn(builtInSchemas(), each));
}
