/** Decodes custom resources: metadata as standard ObjectMeta, everything else by the structural schema. */
import { validateSchema } from '../decode.ts';
import { formatFieldError } from '../field-error.ts';
import { newDecodeError, strictWarnings, type DecodeRequest } from '../field-validation.ts';
import { isJsonObject, type JsonObject } from '../json.ts';
import { applySchemaDefaults, type DefaultingOptions } from './default-values.ts';
import {
  decodeEmbeddedResources,
  dropMalformedEmbeddedMetadata,
  dropMalformedMetadata,
  embeddedResourcesOf,
} from './embedded-resources.ts';
import { pruneObject } from './prune.ts';
import type { JsonSchema } from './structural-schema.ts';

/**
 * Decodes the object in place: checks its metadata, prunes unknown fields and applies defaults. Returns the warnings for the
 * client.
 * @throws StatusError BadRequest if decoding fails, or if `Strict` finds unknown or duplicate fields.
 */
export function decodeCustomObject(
  object: JsonObject,
  schema: JsonSchema,
  request: Omit<DecodeRequest, 'model'> & DefaultingOptions,
): string[] {
  const { gvk } = request;
  const metadata = (object['metadata'] ??= {});
  const { error, unknownFields } = validateSchema('V1ObjectMeta', metadata);
  if (error !== undefined) throw newDecodeError(gvk, error);
  const pruned = pruneObject(object, schema);
  const embedded = decodeEmbeddedResources(embeddedResourcesOf(object, schema));
  if (embedded.error !== undefined) throw newDecodeError(gvk, formatFieldError(embedded.error));
  applySchemaDefaults(object, schema, request);
  const inMetadata = unknownFields.map((path) => `metadata.${path}`);
  return strictWarnings([...inMetadata, ...pruned.toSorted(), ...embedded.unknownFields.toSorted()], request);
}

/** Prunes and defaults a stored object in place on read, using the version's current schema. Drops malformed metadata. */
export function readCustomObject(object: unknown, schema: JsonSchema): void {
  if (!isJsonObject(object)) return;
  pruneObject(object, schema);
  applySchemaDefaults(object, schema);
  dropMalformedMetadata(object);
  dropMalformedEmbeddedMetadata(object, schema);
}
