/**
 * JSON Patch in the dialect of upstream's library (evanphx/json-patch v4), with upstream's limits and error codes. It differs from
 * RFC 6902 as follows:
 *
 * - A negative index counts from the end of a list, and an index may have a sign or leading zeros.
 * - A missing `value` is null. So is a missing member of an object, for `test` and `copy`; `replace` adds it.
 * - Whatever precedes the first `/` of a path is ignored.
 * - Only `replace` and `test` can address the whole document. Replacing it with a scalar has no effect.
 */
import { equalJson } from '../equality.ts';
import { cloneJson, isJsonObject, jsonTypeOf, setOwn, type JsonObject } from '../json.ts';
import { newBadRequest, newStatusError, type StatusError } from '../status.ts';

/** A patch with more operations is refused with 413. */
export const JSON_PATCH_OPERATIONS_MAX = 10_000;

/** Limit on the JSON characters that a patch's `copy` operations add in total. Each copy could double the document. */
export const JSON_PATCH_COPIED_MAX = 3 * 1024 * 1024;

/** Upstream's generic error for a patch that cannot be applied. The cause is not sent to the client. */
function newNotApplicable(cause: unknown): StatusError {
  const message = 'the server rejected our request due to an error in our request';
  return newStatusError('Invalid', message, {}, { cause });
}

/** A member of an object or a position in a list. */
interface Location {
  readonly parent: JsonObject | unknown[];
  readonly key: string;
}

function locate(document: unknown, path: unknown): Location {
  const [, ...keys] = typeof path === 'string' ? path.split('/') : [];
  let location: Location | undefined;
  for (const key of keys) {
    const parent = location === undefined ? document : valueAt(location);
    if (!isJsonObject(parent) && !Array.isArray(parent)) throw new Error(`missing path: ${String(path)}`);
    location = { parent, key: key.replaceAll('~1', '/').replaceAll('~0', '~') };
  }
  if (location === undefined) throw new Error(`invalid path: ${JSON.stringify(path)}`);
  return location;
}

/** Resolves an index among `count` positions. */
function indexOf(key: string, count: number): number {
  const index = Number(key);
  if (!/^[+-]?\d+$/u.test(key) || index >= count || index < -count) throw new Error(`invalid index: ${key}`);
  return index < 0 ? index + count : index;
}

function valueAt({ parent, key }: Location): unknown {
  if (Array.isArray(parent)) return parent[indexOf(key, parent.length)];
  return Object.hasOwn(parent, key) ? parent[key] : null;
}

function add({ parent, key }: Location, value: unknown): void {
  if (Array.isArray(parent)) parent.splice(key === '-' ? parent.length : indexOf(key, parent.length + 1), 0, value);
  else setOwn(parent, key, value);
}

function replace({ parent, key }: Location, value: unknown): void {
  if (Array.isArray(parent)) parent[indexOf(key, parent.length)] = value;
  else setOwn(parent, key, value);
}

/** Returns the removed value. */
function remove({ parent, key }: Location): unknown {
  if (Array.isArray(parent)) return parent.splice(indexOf(key, parent.length), 1)[0];
  if (!Object.hasOwn(parent, key)) throw new Error(`missing key: ${key}`);
  const value = parent[key];
  delete parent[key];
  return value;
}

function applyAll(original: JsonObject, patch: readonly (JsonObject | null)[]): unknown {
  let document: unknown = cloneJson(original);
  let copied = 0;
  for (const operation of patch) {
    const { op, path, from, value = null } = operation ?? {};
    switch (op) {
      case 'add':
        add(locate(document, path), cloneJson(value));
        break;
      case 'remove':
        remove(locate(document, path));
        break;
      case 'replace':
        if (path !== '') replace(locate(document, path), cloneJson(value));
        else if (value === null || isJsonObject(value) || Array.isArray(value)) document = cloneJson(value);
        else throw new Error('the document cannot be replaced by a scalar');
        break;
      case 'move': {
        const moved = remove(locate(document, from));
        add(locate(document, path), moved);
        break;
      }
      case 'copy': {
        const source = valueAt(locate(document, from)) ?? null;
        copied += JSON.stringify(source).length;
        if (copied > JSON_PATCH_COPIED_MAX)
          throw new Error(`copy operations total ${copied} bytes, which exceeds the limit`);
        add(locate(document, path), cloneJson(source));
        break;
      }
      case 'test':
        // Upstream fails on a test without a value, even of a missing field.
        if (operation?.['value'] === undefined) throw new Error(`test without a value: ${String(path)}`);
        if (!equalJson(path === '' ? document : (valueAt(locate(document, path)) ?? null), value))
          throw new Error(`test failed: ${String(path)}`);
        break;
      default:
        throw new Error(`unknown operation: ${JSON.stringify(op)}`);
    }
  }
  return document;
}

/**
 * Returns the patched document without modifying the original. Throws BadRequest if the patch is not a list of operations,
 * RequestEntityTooLarge if it has too many, and Invalid if one cannot be applied.
 */
export function applyJsonPatch(document: JsonObject, patch: unknown): JsonObject {
  const operations = patch ?? [];
  if (!Array.isArray(operations))
    throw newBadRequest(`json: cannot unmarshal ${jsonTypeOf(patch)} into Go value of type jsonpatch.Patch`);
  const wrong: unknown = operations.find((each) => each !== null && !isJsonObject(each));
  if (wrong !== undefined)
    throw newBadRequest(`json: cannot unmarshal ${jsonTypeOf(wrong)} into Go value of type jsonpatch.Operation`);
  if (operations.length > JSON_PATCH_OPERATIONS_MAX)
    throw newStatusError(
      'RequestEntityTooLarge',
      `The allowed maximum operations in a JSON patch is ${JSON_PATCH_OPERATIONS_MAX}, got ${operations.length}`,
    );
  let patched: unknown;
  try {
    patched = applyAll(document, operations as readonly (JsonObject | null)[]);
  } catch (error) {
    throw newNotApplicable(error);
  }
  if (!isJsonObject(patched)) throw newNotApplicable(new Error('the patched document is not an object'));
  return patched;
}
