/** JSON merge patch (RFC 7386). */
import { newBadRequest } from '../status.ts';
import { equalJson } from '../equality.ts';
import { cloneJson, isJsonObject, jsonTypeOf, setOwn, type JsonObject } from '../json.ts';

function merge(target: unknown, patch: unknown): unknown {
  if (!isJsonObject(patch)) return cloneJson(patch);
  const result: JsonObject = {};
  if (isJsonObject(target)) for (const key of Object.keys(target)) setOwn(result, key, target[key]);
  for (const key of Object.keys(patch)) {
    const value = patch[key];
    if (value === null) delete result[key];
    else setOwn(result, key, merge(Object.hasOwn(result, key) ? result[key] : undefined, value));
  }
  return result;
}

/**
 * Returns the patched document without modifying the original; untouched parts are shared. Throws BadRequest if the patch is not
 * an object.
 */
export function applyMergePatch(document: JsonObject, patch: unknown): JsonObject {
  if (patch === null) throw newBadRequest('Invalid JSON Patch');
  if (!isJsonObject(patch))
    throw newBadRequest(
      `error decoding patch: json: cannot unmarshal ${jsonTypeOf(patch)} into Go value of type map[string]interface {}`,
    );
  return merge(document, patch) as JsonObject;
}

/** Computes the minimal merge patch from `original` to `modified`. Neither may contain nulls. */
export function createMergePatch(original: JsonObject, modified: JsonObject): JsonObject {
  const patch: JsonObject = {};
  for (const key of Object.keys(original)) if (!Object.hasOwn(modified, key)) setOwn(patch, key, null);
  for (const key of Object.keys(modified)) {
    const after = modified[key];
    const before = Object.hasOwn(original, key) ? original[key] : undefined;
    if (isJsonObject(before) && isJsonObject(after)) {
      const inner = createMergePatch(before, after);
      if (Object.keys(inner).length > 0) setOwn(patch, key, inner);
    } else if (!equalJson(before, after)) {
      setOwn(patch, key, after);
    }
  }
  return patch;
}
