import { newInternalError, type JsonObject, type UnstructuredObject } from '@naru/api';
import { strategyFor } from '../../registry/strategies/strategies.ts';
import { checkObject } from '../../registry/object-decoder.ts';
import type { AdmissionAttributes } from '../../registry/admission.ts';

/** Replaces the request's object with a mutation's result, decoded and defaulted like a request body. @throws StatusError. */
export function applyMutatedObject({ object, resource, subresource }: AdmissionAttributes, value: JsonObject): void {
  if (object === undefined) return;
  const isMain = subresource === '' || subresource === 'status';
  if (isMain) {
    try {
      checkObject(value, resource, { fieldValidation: 'Ignore', warn: () => undefined });
    } catch (error) {
      throw newInternalError((error as Error).message, { cause: error });
    }
    if (resource.schema === undefined) strategyFor(resource).applyDefaults?.(value as unknown as UnstructuredObject);
  }
  replaceObject(object, value as unknown as UnstructuredObject);
}

/** Overwrites `object` in place with the contents of `other`, keeping its `kind` and `apiVersion`. */
function replaceObject(object: UnstructuredObject, other: UnstructuredObject): void {
  const { kind, apiVersion } = object;
  for (const field of Object.keys(object)) if (!(field in other)) delete object[field];
  Object.assign(object, other, { kind, apiVersion });
}
