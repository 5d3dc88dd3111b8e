import { conversionOf, isBuiltIn, type JsonObject, newInternalError, type UnstructuredObject } from '@naru/api';
import { strategyFor } from '../../registry/strategies/strategies.ts';
import { checkObject } from '../../registry/object-decoder.ts';
import type { AdmissionAttributes } from '../../registry/admission.ts';

/** Whether the request's objects have the subresource's own kind, such as Scale, instead of the resource's. */
export function hasOwnKind({ resource, subresource }: AdmissionAttributes): boolean {
  return resource.subresources.some(({ name, kind }) => name === subresource && kind !== undefined);
}

/** Replaces the request's object with a mutation's result, decoded and defaulted like a request body. @throws StatusError. */
export function applyMutatedObject(attributes: AdmissionAttributes, value: JsonObject): void {
  const { object, resource } = attributes;
  if (object === undefined) return;
  if (!hasOwnKind(attributes)) {
    try {
      checkObject(value, resource, { fieldValidation: 'Ignore', warn: () => undefined });
    } catch (error) {
      throw newInternalError((error as Error).message, { cause: error });
    }
    // Defaults belong to the storage version, and are applied after the conversion to it.
    if (isBuiltIn(resource) && conversionOf(resource) === undefined)
      strategyFor(resource).applyDefaults?.(value as unknown as UnstructuredObject);
  }
  replaceObject(object, value as unknown as UnstructuredObject);
}

/** Overwrites `object` in place with the contents of `other`, keeping its `kind` and `apiVersion`. */
function replaceObject(object: UnstructuredObject, other: UnstructuredObject): void {
  const { kind, apiVersion } = object;
  for (const field of Object.keys(object)) if (!(field in other)) delete object[field];
  Object.assign(object, other, { kind, apiVersion });
}
