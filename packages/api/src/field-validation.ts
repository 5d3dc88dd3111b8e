/** Implements the `fieldValidation` parameter, which controls the handling of unknown and duplicate fields. */
import { validateSchema } from './decode.ts';
import type { GroupVersionKind } from './schema.ts';
import { newBadRequest, type StatusError } from './status.ts';

export type FieldValidation = 'Ignore' | 'Warn' | 'Strict';

/** Builds the 400 error for an undecodable body: `Pod in version "v1" cannot be handled as a Pod: …`. */
export function newDecodeError({ version, kind }: GroupVersionKind, why: string): StatusError {
  return newBadRequest(`${kind} in version ${JSON.stringify(version)} cannot be handled as a ${kind}: ${why}`);
}

/** The expected type of a request body, and how strictly to decode it. */
export interface DecodeRequest {
  readonly gvk: GroupVersionKind;
  /** Name of the model, such as `V1Pod`. */
  readonly model: string;
  readonly fieldValidation: FieldValidation;
  /** Errors found in the raw body, such as duplicate fields, that the parsed object cannot reveal. */
  readonly strictErrors?: readonly string[];
}

/**
 * Decodes the object in place (see `validateSchema`) and returns the warnings for the client. Unknown fields are always dropped.
 * Throws BadRequest if decoding fails, or if `Strict` finds unknown or duplicate fields.
 */
export function decodeObject(object: unknown, request: DecodeRequest): string[] {
  const { gvk, model } = request;
  const { error, unknownFields } = validateSchema(model, object);
  if (error !== undefined) throw newDecodeError(gvk, error);
  return strictWarnings(unknownFields, request);
}

/** The warnings about unknown and duplicate fields. Throws them as BadRequest for `Strict`. */
export function strictWarnings(unknownFields: readonly string[], request: Omit<DecodeRequest, 'model'>): string[] {
  const { gvk, fieldValidation } = request;
  if (fieldValidation === 'Ignore') return [];
  const strict = [
    ...unknownFields.map((path) => `unknown field ${JSON.stringify(path)}`),
    ...(request.strictErrors ?? []),
  ];
  if (fieldValidation === 'Strict' && strict.length > 0)
    throw newDecodeError(gvk, `strict decoding error: ${strict.join(', ')}`);
  return strict;
}
