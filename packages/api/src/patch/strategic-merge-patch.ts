/**
 * Strategic merge patch (k8s.io/apimachinery/pkg/util/strategicpatch): a schema-aware merge patch. Lists whose
 * patch strategy is `merge` are merged by their merge key, or as sets if they hold scalars. The directives are:
 *
 *     $patch: replace | delete | merge       applies to the enclosing map, or to the list if in a list element
 *     $retainKeys: [FIELD…]                  drops the other fields of the map
 *     $deleteFromPrimitiveList/FIELD: […]    removes scalars from a list
 *     $setElementOrder/FIELD: […]            sets the order of a merged list
 */
import type { FieldSchema, FieldType } from '../schema.ts';
import { schemaOf } from '../schemas.ts';
import { newBadRequest, newStatusError, newUnknownError } from '../status.ts';
import { cloneJson, isJsonObject, jsonTypeOf, setOwn, type JsonObject } from '../json.ts';
import { checkSetElementOrder, enforceOrder, identityOf, positionsOf, type List } from './list-order.ts';
import { newBadFormat, newBadPatchType, newNoMergeKey } from './patch-errors.ts';

const DIRECTIVE = '$patch';
const RETAIN_KEYS = '$retainKeys';
const DELETE_FROM_PRIMITIVE_LIST = '$deleteFromPrimitiveList/';
const SET_ELEMENT_ORDER = '$setElementOrder/';

/**
 * Each repetition of a merge key merges into the whole element again, which takes quadratic time. This limits the total size of those
 * elements. It is reached by about 1,500 repetitions that each add an item; upstream, which takes cubic time, then needs half a minute.
 */
const REPEATED_BYTES_MAX = 16 * 1024 * 1024;

interface RepeatBudget {
  bytes: number;
}

/** The schema of a value. Undefined if it is unknown, such as inside a free-form field. */
type Schema = FieldSchema | FieldType | undefined;

function fieldOf(schema: Schema, key: string): FieldSchema | FieldType | undefined {
  if (schema?.type === 'map') return schema.items;
  if (schema?.type !== 'ref') return undefined;
  const fields = schemaOf(schema.ref)?.fields;
  return fields !== undefined && Object.hasOwn(fields, key) ? fields[key] : undefined;
}

/** A list field's merge key, and whether the list is merged rather than replaced. */
function listStrategy(field: Schema): { readonly merge: boolean; readonly mergeKey: string } {
  const { patchStrategy = '', patchMergeKey = '' } = (field ?? {}) as Partial<FieldSchema>;
  return { merge: patchStrategy.split(',').includes('merge'), mergeKey: patchMergeKey };
}

function replacesMap(field: Schema): boolean {
  const { patchStrategy = '' } = (field ?? {}) as Partial<FieldSchema>;
  return patchStrategy.split(',').includes('replace');
}

const isDirective = (key: string): boolean =>
  key === DIRECTIVE ||
  key === RETAIN_KEYS ||
  key.startsWith(DELETE_FROM_PRIMITIVE_LIST) ||
  key.startsWith(SET_ELEMENT_ORDER);

/** Strips directives and nulls from a patch value that is inserted rather than merged. List items with `$patch` are dropped. */
function withoutDirectives(value: unknown): unknown {
  if (Array.isArray(value)) return value.filter((each) => !hasDirective(each)).map(withoutDirectives);
  if (!isJsonObject(value)) return value;
  const result: JsonObject = {};
  for (const key of Object.keys(value))
    if (!isDirective(key) && value[key] !== null) setOwn(result, key, withoutDirectives(value[key]));
  return result;
}

const hasDirective = (value: unknown): boolean => isJsonObject(value) && Object.hasOwn(value, DIRECTIVE);

/** In the value of a field that the document lacks, upstream drops every map that has a `$patch`, even `replace`. */
function withoutDirectedMaps(value: unknown): unknown {
  if (Array.isArray(value)) return value.filter((each) => !hasDirective(each)).map(withoutDirectedMaps);
  if (!isJsonObject(value)) return value;
  const kept = Object.entries(value).filter(([, each]) => !hasDirective(each));
  return Object.fromEntries(kept.map(([key, each]) => [key, withoutDirectedMaps(each)]));
}

function applyRetainKeys(original: JsonObject, patch: JsonObject): void {
  if (!Object.hasOwn(patch, RETAIN_KEYS)) return;
  const keys = patch[RETAIN_KEYS];
  delete patch[RETAIN_KEYS];
  if (!Array.isArray(keys)) throw newBadFormat('retainKeys');
  const retained = new Set<unknown>(keys);
  for (const key of Object.keys(patch))
    if (patch[key] !== null && !isDirective(key) && !retained.has(key)) throw newBadFormat('retainKeys');
  for (const key of Object.keys(original)) if (!retained.has(key)) delete original[key];
}

function listUnder(object: JsonObject, key: string): List | undefined {
  if (!Object.hasOwn(object, key) || object[key] === null) return undefined;
  const value = object[key];
  if (!Array.isArray(value)) throw newBadFormat('setElementOrder list');
  return value;
}

/** Merges each list that has a `$setElementOrder`, then removes the list and the directive from the patch. */
function applySetElementOrder(original: JsonObject, patch: JsonObject, schema: Schema, budget: RepeatBudget): void {
  for (const directive of Object.keys(patch)) {
    if (!directive.startsWith(SET_ELEMENT_ORDER)) continue;
    const order = patch[directive];
    delete patch[directive];
    if (!Array.isArray(order)) throw newBadFormat('setElementOrder list');
    const key = directive.slice(SET_ELEMENT_ORDER.length);
    const field = fieldOf(schema, key);
    if (field === undefined) throw newUnknownField(schema, key);
    const before = listUnder(original, key);
    const change = listUnder(patch, key);
    const { merge, mergeKey } = listStrategy(field);
    checkSetElementOrder(change ?? [], order, mergeKey);
    if (before === undefined && change === undefined) continue;
    delete patch[key];
    const serverOrder = before === undefined ? [] : [...before];
    let merged: List;
    if (change === undefined) merged = before ?? [];
    else if (before === undefined) merged = withoutDirectives(change) as List;
    else merged = merge ? mergeList(before, change, field, mergeKey, budget) : change;
    setOwn(original, key, enforceOrder(merged, { patchOrder: order, serverOrder, mergeKey }));
  }
}

function newUnknownField(schema: Schema, key: string): Error {
  const name = schema?.type === 'ref' ? (schemaOf(schema.ref)?.name.split('.').at(-1) ?? '') : 'map';
  return newUnknownError(`unable to find api field in struct ${name} for the json field ${JSON.stringify(key)}`);
}

/** Patches a list of objects, deleting, merging or appending elements by merge key. */
function mergeObjects(original: List, patch: List, items: FieldType, mergeKey: string, budget: RepeatBudget): List {
  const deleted = new Set<string>();
  let replace = false;
  const changes: JsonObject[] = [];
  for (const element of patch) {
    if (!isJsonObject(element)) throw newUnknownError('list element types are not identical');
    if (!Object.hasOwn(element, DIRECTIVE)) {
      changes.push(element);
      continue;
    }
    const directive = element[DIRECTIVE];
    if (directive === 'delete') {
      const identity = identityOf(element, mergeKey);
      if (identity === undefined) throw newNoMergeKey(element, mergeKey);
      deleted.add(identity);
    } else if (directive === 'replace') {
      replace = true;
    } else if (directive === 'merge') {
      throw newUnknownError('merging lists cannot yet be specified in the patch');
    } else {
      throw newBadPatchType(directive, element);
    }
  }
  if (replace) return withoutDirectives(changes) as List;
  const list = original.filter((each) => !deleted.has(identityOf(each, mergeKey) ?? ''));
  const positions = positionsOf(list, mergeKey);
  const seen = new Set<string>();
  for (const change of changes) {
    const identity = identityOf(change, mergeKey);
    if (identity === undefined) throw newNoMergeKey(change, mergeKey);
    const at = positions.get(identity);
    const found = at === undefined ? undefined : list[at];
    if (seen.has(identity)) budget.bytes -= JSON.stringify(found).length;
    if (budget.bytes < 0)
      throw newStatusError(
        'RequestEntityTooLarge',
        `the patch has too many list elements with the ${mergeKey} ${identity}; combine them into one`,
      );
    seen.add(identity);
    if (at !== undefined && isJsonObject(found)) {
      list[at] = mergeMap(found, change, items, budget);
    } else {
      positions.set(identity, list.length);
      list.push(withoutDirectives(change));
    }
  }
  return list;
}

function uniqueScalars(list: List): List {
  return [...positionsOf(list, '').values()].map((at) => list[at]);
}

function mergeList(
  original: List,
  patch: List,
  field: FieldSchema | FieldType,
  mergeKey: string,
  budget: RepeatBudget,
): List {
  if (original.length === 0 && patch.length === 0) return original;
  const ofObjects = isJsonObject(original[0] ?? patch[0]);
  if (!ofObjects) {
    const merged = uniqueScalars([...original, ...patch]);
    return enforceOrder(merged, { patchOrder: patch, serverOrder: original, mergeKey: '' });
  }
  if (mergeKey === '' || field.type !== 'array') {
    const name = field.type === 'array' && field.items.type === 'ref' ? field.items.ref : field.type;
    throw newUnknownError(`cannot merge lists without merge key for ${name}`);
  }
  const merged = mergeObjects(original, patch, field.items, mergeKey, budget);
  const named = patch.filter((each) => isJsonObject(each) && !Object.hasOwn(each, DIRECTIVE));
  return enforceOrder(merged, { patchOrder: named, serverOrder: original, mergeKey });
}

function deleteScalars(original: unknown, values: unknown): unknown {
  if (!Array.isArray(values)) throw newBadFormat('primitive list');
  const deleted = positionsOf(values, '');
  return Array.isArray(original) ? original.filter((each) => !deleted.has(JSON.stringify(each))) : original;
}

function mergeValue(original: unknown, change: unknown, field: Schema, budget: RepeatBudget): unknown {
  if (isJsonObject(original) && isJsonObject(change))
    return replacesMap(field) ? withoutDirectives(change) : mergeMap(original, change, field, budget);
  if (Array.isArray(original) && Array.isArray(change)) {
    const { merge, mergeKey } = listStrategy(field);
    return merge && field !== undefined
      ? mergeList(original, change, field, mergeKey, budget)
      : withoutDirectives(change);
  }
  return withoutDirectives(change);
}

function mergeMap(original: JsonObject, patch: JsonObject, schema: Schema, budget: RepeatBudget): JsonObject {
  if (Object.hasOwn(patch, DIRECTIVE)) {
    const directive = patch[DIRECTIVE];
    if (directive === 'delete') return {};
    if (directive !== 'replace') throw newBadPatchType(directive, patch);
    return withoutDirectives(patch) as JsonObject;
  }
  applyRetainKeys(original, patch);
  applySetElementOrder(original, patch, schema, budget);
  for (const key of Object.keys(patch)) {
    const change = patch[key];
    if (key.startsWith(DELETE_FROM_PRIMITIVE_LIST)) {
      const list = key.slice(DELETE_FROM_PRIMITIVE_LIST.length);
      if (Object.hasOwn(original, list)) original[list] = deleteScalars(original[list], change);
    } else if (change === null) {
      delete original[key];
    } else if (Object.hasOwn(original, key)) {
      setOwn(original, key, mergeValue(original[key], change, fieldOf(schema, key), budget));
    } else if (!hasDirective(change)) {
      setOwn(original, key, withoutDirectives(withoutDirectedMaps(change)));
    }
  }
  return original;
}

/**
 * Returns the document patched according to the schema of `model`, such as `V1Pod`. Neither input is modified. Throws BadRequest
 * for malformed directives and, as upstream, a 500 without a reason for a list element that lacks its merge key.
 */
export function applyStrategicMergePatch(document: JsonObject, patch: unknown, model: string): JsonObject {
  return applyStrategicMergePatchTo(cloneJson(document), patch, model);
}

/** Like `applyStrategicMergePatch`, but modifies the document. The items of a list without a merge strategy are never modified. */
export function applyStrategicMergePatchTo(document: JsonObject, patch: unknown, model: string): JsonObject {
  if (patch === null) return document;
  if (!isJsonObject(patch))
    throw newBadRequest(`json: cannot unmarshal ${jsonTypeOf(patch)} into Go value of type map[string]interface {}`);
  return mergeMap(document, cloneJson(patch), { type: 'ref', ref: model }, { bytes: REPEATED_BYTES_MAX });
}
