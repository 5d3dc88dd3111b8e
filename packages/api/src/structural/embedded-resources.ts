/** Values marked `x-kubernetes-embedded-resource`, and the ObjectMeta decoding that they share with the root of a custom resource. */
import { validateSchema } from '../decode.ts';
import { fieldInvalid, type FieldError } from '../field-error.ts';
import { cloneJson, isJsonObject, type JsonObject } from '../json.ts';
import { pushAll } from '../push-all.ts';
import { additionalOf, propertyOf, type JsonSchema } from './structural-schema.ts';

export interface EmbeddedResource {
  readonly resource: JsonObject;
  /** The prefix of the paths of its fields, such as `spec.template.`. */
  readonly prefix: string;
}

/** The embedded resources at and below a value, outermost first. */
export function embeddedResourcesOf(value: unknown, schema: JsonSchema, path = ''): EmbeddedResource[] {
  const found: EmbeddedResource[] = [];
  collect(value, schema, path, found);
  return found;
}

function collect(value: unknown, schema: JsonSchema | undefined, path: string, found: EmbeddedResource[]): void {
  if (schema === undefined) return;
  if (Array.isArray(value))
    for (const [i, each] of value.entries()) collect(each, schema.items, `${path}[${i}]`, found);
  if (!isJsonObject(value)) return;
  const prefix = path === '' ? '' : `${path}.`;
  if (schema['x-kubernetes-embedded-resource'] === true) found.push({ resource: value, prefix });
  for (const key of Object.keys(value)) {
    if (typeof value[key] !== 'object') continue;
    const property = propertyOf(schema, key);
    collect(
      value[key],
      property ?? additionalOf(schema),
      property === undefined ? `${path}[${key}]` : prefix + key,
      found,
    );
  }
}

/** Decodes the type and metadata of embedded resources in place. Stops at the first value of a wrong type. */
export function decodeEmbeddedResources(all: readonly EmbeddedResource[]): {
  readonly error?: FieldError;
  readonly unknownFields: string[];
} {
  const unknownFields: string[] = [];
  for (const { resource, prefix } of all) {
    for (const field of ['apiVersion', 'kind'])
      if (resource[field] !== undefined && typeof resource[field] !== 'string')
        return { error: fieldInvalid(prefix + field, resource[field], 'must be a string'), unknownFields };
    const given = resource['metadata'];
    if (given === undefined) continue;
    const metadata = cloneJson(given ?? {});
    const decoded = validateSchema('V1ObjectMeta', metadata);
    if (decoded.error !== undefined)
      return { error: fieldInvalid(`${prefix}metadata`, given, decoded.error), unknownFields };
    resource['metadata'] = metadata;
    pushAll(
      unknownFields,
      decoded.unknownFields.map((path) => `${prefix}metadata.${path}`),
    );
  }
  return { unknownFields };
}

/** Drops unknown and wrongly typed type and metadata fields in place. For values that no client can be asked to correct. */
export function dropMalformedMetadata(resource: JsonObject): void {
  for (const field of ['apiVersion', 'kind']) if (typeof resource[field] !== 'string') delete resource[field];
  const { metadata } = resource;
  if (metadata === undefined) return;
  if (!isJsonObject(metadata)) resource['metadata'] = {};
  else if (validateSchema('V1ObjectMeta', metadata).error !== undefined)
    for (const [field, value] of Object.entries(metadata))
      if (validateSchema('V1ObjectMeta', { [field]: value }).error !== undefined) delete metadata[field];
}

/** `dropMalformedMetadata` for the embedded resources at and below a value. */
export function dropMalformedEmbeddedMetadata(value: unknown, schema: JsonSchema): void {
  for (const { resource } of embeddedResourcesOf(value, schema)) dropMalformedMetadata(resource);
}
