/** JSON patch (RFC 6902), with upstream's limits and error codes. */
import jsonpatch, { type Operation } from 'fast-json-patch';
import { newBadRequest, newStatusError, type StatusError } from '../status.ts';
import { cloneJson, isJsonObject, type JsonObject } from '../json.ts';

/** A patch with more operations is refused with 413. */
export const JSON_PATCH_OPERATIONS_MAX = 10_000;

/** Limit on the JSON characters that a patch's `copy` operations add in total. Each copy could double the document. */
export const JSON_PATCH_COPIED_MAX = 3 * 1024 * 1024;

/** Upstream's generic error for a patch that cannot be applied. The cause is not sent to the client. */
function newNotApplicable(cause: unknown): StatusError {
  const message = 'the server rejected our request due to an error in our request';
  return newStatusError('Invalid', message, {}, { cause });
}

function goTypeOf(value: unknown): string {
  return isJsonObject(value) ? 'object' : typeof value === 'boolean' ? 'bool' : typeof value;
}

function applyAll(document: JsonObject, patch: readonly Operation[]): unknown {
  let patched: unknown = cloneJson(document);
  let copied = 0;
  for (const [i, operation] of patch.entries()) {
    if (operation.op === 'copy') {
      const source: unknown = jsonpatch.getValueByPointer(patched, operation.from);
      copied += (JSON.stringify(source) ?? '').length;
      if (copied > JSON_PATCH_COPIED_MAX)
        throw new Error(`copy operations total ${copied} bytes, which exceeds the limit`);
    }
    patched = jsonpatch.applyOperation(patched, withoutReplace(patched, operation), true, true, true, i).newDocument;
  }
  return patched;
}

/** Turns `replace` of an object member into `add`, because upstream allows replacing a missing member. */
function withoutReplace(document: unknown, operation: Operation): Operation {
  if (operation.op !== 'replace' || !operation.path.includes('/')) return operation;
  const parent: unknown = jsonpatch.getValueByPointer(
    document,
    operation.path.slice(0, operation.path.lastIndexOf('/')),
  );
  return isJsonObject(parent) ? { ...operation, op: 'add' } : operation;
}

/**
 * Returns the patched document without modifying the original. Throws BadRequest if the patch is not a list of operations,
 * RequestEntityTooLarge if it has too many, and Invalid if one cannot be applied.
 */
export function applyJsonPatch(document: JsonObject, patch: unknown): JsonObject {
  if (!Array.isArray(patch))
    throw newBadRequest(`json: cannot unmarshal ${goTypeOf(patch)} into Go value of type jsonpatch.Patch`);
  if (!patch.every(isJsonObject)) {
    const wrong = patch.find((each) => !isJsonObject(each));
    throw newBadRequest(`json: cannot unmarshal ${goTypeOf(wrong)} into Go value of type jsonpatch.Operation`);
  }
  if (patch.length > JSON_PATCH_OPERATIONS_MAX)
    throw newStatusError(
      'RequestEntityTooLarge',
      `The allowed maximum operations in a JSON patch is ${JSON_PATCH_OPERATIONS_MAX}, got ${patch.length}`,
    );
  let patched: unknown;
  try {
    patched = applyAll(document, patch as unknown as Operation[]);
  } catch (error) {
    throw newNotApplicable(error);
  }
  if (!isJsonObject(patched)) throw newNotApplicable(new Error('the patched document is not an object'));
  return patched;
}
