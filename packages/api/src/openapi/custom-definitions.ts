/** OpenAPI definitions of custom resources (k8s.io/apiextensions-apiserver/pkg/controller/openapi/builder). */
import { equalJson } from '../equality.ts';
import { apiVersionOf, type Resource } from '../resource.ts';
import { builtInDocs } from '../schemas.ts';
import type { JsonSchema } from '../structural/structural-schema.ts';
import type { OpenApiSchema, OpenApiVersion } from './openapi-schema.ts';

/** Upstream's wording, which clients match on. */
const METADATA =
  "Standard object's metadata. More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#metadata";
/** Keywords of JSON schema that upstream's OpenAPI v2 does not have. */
const onlyV3: ReadonlySet<string> = new Set(['allOf', 'anyOf', 'oneOf', 'not', 'nullable', 'default']);
const intOrString: readonly JsonSchema[] = [{ type: 'integer' }, { type: 'string' }];

function gvkOf({ group, version }: Resource, kind: string): object[] {
  return [{ group, version, kind }];
}

/** The apiVersion and kind properties, whose descriptions are the same for all kinds. */
function typeMeta(): Record<'apiVersion' | 'kind', JsonSchema> {
  const { apiVersion = '', kind = '' } = builtInDocs()['V1ConfigMap'] ?? {};
  return { apiVersion: { description: apiVersion, type: 'string' }, kind: { description: kind, type: 'string' } };
}

export function customDefinition(
  resource: Resource,
  objectMeta: OpenApiSchema,
  version: OpenApiVersion,
): OpenApiSchema {
  const { schema = {}, kind, selectableFields = [] } = resource;
  const selectable = selectableFields.map((fieldPath) => ({ fieldPath }));
  const extensions = {
    'x-kubernetes-group-version-kind': gvkOf(resource, kind),
    ...(selectable.length === 0 ? {} : { 'x-kubernetes-selectable-fields': selectable }),
  };
  // If a schema lists any property, kubectl rejects all unlisted fields, so publish none.
  if (version === 'v2' && schema['x-kubernetes-preserve-unknown-fields'] === true)
    return { type: 'object', ...extensions };
  // OpenAPI v3 ignores the siblings of a $ref, so wrap it in allOf.
  const reference = version === 'v3' ? { allOf: [objectMeta] } : objectMeta;
  const ownFields = { ...typeMeta(), metadata: { description: METADATA, ...reference } };
  const rendered = new Renderer(version, ownFields).render(schema);
  return { ...rendered, type: 'object', properties: { ...propertiesOf(rendered), ...ownFields }, ...extensions };
}

export function customListDefinition(resource: Resource, item: OpenApiSchema, listMeta: OpenApiSchema): OpenApiSchema {
  const { kind, listKind = `${kind}List` } = resource;
  return {
    description: `${listKind} is a list of ${kind} of ${apiVersionOf(resource)}`,
    type: 'object',
    required: ['items'],
    properties: { ...typeMeta(), items: { type: 'array', items: item }, metadata: listMeta },
    'x-kubernetes-group-version-kind': gvkOf(resource, listKind),
  };
}

function propertiesOf(schema: OpenApiSchema): OpenApiSchema {
  return (schema['properties'] ?? {}) as OpenApiSchema;
}

/** Spells out `x-kubernetes-int-or-string` for clients that do not know the extension, unless the schema already does. */
function intOrStringKeywords({ anyOf, allOf = [] }: JsonSchema): OpenApiSchema {
  if (equalJson(anyOf, intOrString) || equalJson(allOf[0]?.anyOf, intOrString)) return {};
  return anyOf === undefined ? { anyOf: intOrString } : { allOf: [{ anyOf: intOrString }, ...allOf] };
}

class Renderer {
  readonly #version: OpenApiVersion;
  /** The schemas of apiVersion, kind and metadata, which are added to embedded resources. */
  readonly #objectFields: OpenApiSchema;

  constructor(version: OpenApiVersion, objectFields: OpenApiSchema) {
    this.#version = version;
    this.#objectFields = objectFields;
  }

  render(schema: JsonSchema): OpenApiSchema {
    const isV2 = this.#version === 'v2';
    const preserves = schema['x-kubernetes-preserve-unknown-fields'] === true;
    const isOpen = schema.nullable === true || (preserves && schema.type !== 'string');
    const out: Record<string, unknown> = {};
    for (const [key, value] of Object.entries(schema)) {
      // Upstream does not publish `externalDocs`.
      if (key === 'externalDocs' || (isV2 && onlyV3.has(key))) continue;
      // v2 cannot express nullable or open-ended values, so omit the keywords that would reject them.
      if (isV2 && isOpen && ['type', 'properties', 'items'].includes(key)) continue;
      if (isV2 && key === 'required') {
        const required = schema.required?.filter((name) => schema.properties?.[name]?.nullable !== true) ?? [];
        if (required.length > 0) out[key] = required;
      } else out[key] = this.#keyword(key, value);
    }
    if (!isV2 && schema['x-kubernetes-int-or-string'] === true) Object.assign(out, intOrStringKeywords(schema));
    if (schema['x-kubernetes-embedded-resource'] !== true || (isV2 && preserves)) return out;
    const required = [...new Set([...(schema.required ?? []), 'kind', 'apiVersion'])];
    return { ...out, properties: { ...propertiesOf(out), ...this.#objectFields }, required };
  }

  #keyword(key: string, value: unknown): unknown {
    switch (key) {
      case 'properties':
        return Object.fromEntries(
          Object.entries(value as Record<string, JsonSchema>).map(([name, each]) => [name, this.render(each)]),
        );
      case 'items':
      case 'not':
        return this.render(value as JsonSchema);
      case 'additionalProperties':
        return typeof value === 'boolean' ? value : this.render(value as JsonSchema);
      case 'allOf':
      case 'anyOf':
      case 'oneOf':
        return (value as readonly JsonSchema[]).map((each) => this.render(each));
      default:
        return value;
    }
  }
}
