/** Schema-aware operations on values: field sets, diffing, merging and field removal. */
import { equalJson } from '../equality.ts';
import { isJsonObject, setOwn, type JsonObject } from '../json.ts';
import { childOf, formatElement, hasSelf, LEAF, SELF, type FieldSet } from './field-set.ts';
import {
  elementOf,
  fieldTypeOf,
  isDeclared,
  isNamedField,
  isOfType,
  itemsOf,
  KEYLESS,
  mapKeysOf,
  nullFieldsOf,
  shapeOf,
  zeroOf,
  type StructuralType,
  type Typed,
} from './shape.ts';

type Children = Record<string, FieldSet>;
type List = readonly unknown[];

/** The set of fields that applying this value would own. */
export function setOf(value: unknown, type: Typed): FieldSet | undefined {
  const shape = shapeOf(type, value);
  if (shape === 'leaf') return LEAF;
  const children: Children = {};
  let count = 0;
  if (shape === 'map') {
    const map = value as JsonObject;
    for (const name of Object.keys(map)) {
      const fieldType = fieldTypeOf(type, name);
      const own = isJsonObject(map[name]) && Object.keys(map[name]).length === 0 ? LEAF : setOf(map[name], fieldType);
      const isMember = !isNamedField(type, name);
      if (own === undefined && !isMember) continue;
      children[`f:${name}`] = isMember ? withSelf(own) : (own ?? LEAF);
      count++;
    }
  } else {
    for (const item of value as List) {
      const element = elementOf(shape, type, item);
      children[element] = Object.hasOwn(children, element) ? LEAF : withSelf(setOf(item, itemsOf(type)));
      count++;
    }
  }
  return count === 0 ? undefined : children;
}

function withSelf(set: FieldSet | undefined): FieldSet {
  if (set === undefined) return LEAF;
  return hasSelf(set) ? set : { [SELF]: LEAF, ...set };
}

/** The fields added or modified from `old` to `value`. An added list or map is itself a member, along with its contents. */
export function changedFields(old: unknown, value: unknown, type: Typed): FieldSet | undefined {
  if (old === value || value === undefined) return undefined;
  const shape = shapeOf(type, value);
  if (shape === 'leaf' || (old !== undefined && shapeOf(type, old) !== shape))
    return old !== undefined && equalJson(old, value) ? undefined : LEAF;
  const children = shape === 'map' ? changedMap(old, value as JsonObject, type) : changedList(old, value as List, type);
  return old === undefined ? withSelf(children) : children;
}

function changedMap(old: unknown, map: JsonObject, type: Typed): FieldSet | undefined {
  const before = isJsonObject(old) ? old : undefined;
  let children: Children | undefined;
  for (const name of Object.keys(map)) {
    const value = map[name];
    const earlier = before === undefined ? undefined : Object.hasOwn(before, name) ? before[name] : zeroOf(type, name);
    if (earlier !== undefined && typeof value !== 'object' && earlier === value) continue;
    const changed = changedFields(earlier, value, fieldTypeOf(type, name));
    if (changed !== undefined) (children ??= {})[`f:${name}`] = changed;
  }
  for (const name of nullFieldsOf(type)) {
    if (map[name] !== undefined) continue;
    // A null modifies an atomic value. It only removes the items of any other.
    const earlier = before?.[name];
    if (before === undefined || (earlier !== undefined && shapeOf(fieldTypeOf(type, name), earlier) === 'leaf'))
      (children ??= {})[`f:${name}`] = LEAF;
  }
  return children;
}

function changedList(old: unknown, list: List, type: Typed): FieldSet | undefined {
  // Fast path: comparing the lists is cheaper than computing their path elements.
  if (old !== undefined && equalJson(old, list)) return undefined;
  const before = elementsOf(old, type);
  const itemType = itemsOf(type);
  let children: Children | undefined;
  for (const [element, items] of elementsOf(list, type)) {
    const earlier = before.get(element) ?? [];
    let changed: FieldSet | undefined;
    if (items.length === 1) changed = changedFields(onlyOf(earlier), items[0], itemType);
    else if (!equalJson(earlier, items)) changed = LEAF;
    if (changed !== undefined) (children ??= {})[element] = changed;
  }
  return children;
}

/**
 * Groups list items by path element. Unlike an apply, an update may contain duplicate keys. Duplicates are owned together as one
 * atomic value, so a change in their number counts as a modification.
 */
function elementsOf(list: unknown, type: Typed): Map<string, unknown[]> {
  if (!Array.isArray(list)) return new Map();
  const shape = shapeOf(type, list);
  return Map.groupBy(list, (item) => elementOf(shape, type, item));
}

function onlyOf(items: List): unknown {
  return items.length === 1 ? items[0] : undefined;
}

/** The fields that are in `old` but not in `value`. */
export function removedFields(old: unknown, value: unknown, type: Typed): FieldSet | undefined {
  if (old === undefined || old === value) return undefined;
  if (value === undefined) return changedFields(undefined, old, type);
  const shape = shapeOf(type, old);
  if (shape === 'leaf' || shapeOf(type, value) !== shape) return undefined;
  let children: Children | undefined;
  if (shape === 'map') {
    const [before, after] = [old as JsonObject, value as JsonObject];
    for (const name of Object.keys(before)) {
      const earlier = before[name];
      let rest: unknown;
      if (Object.hasOwn(after, name)) rest = after[name];
      else if (typeof earlier === 'object') rest = zeroOf(type, name);
      if (typeof earlier !== 'object' && rest !== undefined) continue;
      const removed = removedFields(earlier, rest, fieldTypeOf(type, name));
      if (removed !== undefined) (children ??= {})[`f:${name}`] = removed;
    }
  } else if (!equalJson(old, value)) {
    const after = elementsOf(value, type);
    for (const [element, items] of elementsOf(old, type)) {
      const rest = after.get(element) ?? [];
      let removed: FieldSet | undefined;
      if (items.length === 1) removed = removedFields(items[0], onlyOf(rest), itemsOf(type));
      else if (rest.length === 0) removed = LEAF;
      if (removed !== undefined) (children ??= {})[element] = removed;
    }
  }
  return children;
}

/** Merges `config` into `live`. Neither is modified, but the result may share structure with both. */
export function mergeTyped(live: unknown, config: unknown, type: Typed): unknown {
  if (config === undefined) return live;
  // Null for a granular map or list of a custom resource sets none of its members, so those of other managers stay.
  if (config === null && type?.type === 'structural' && shapeOf(type, live) !== 'leaf' && !isEmpty(live)) return live;
  const shape = shapeOf(type, config);
  if (live === undefined || shape === 'leaf' || shapeOf(type, live) !== shape) return config;
  if (shape === 'map') {
    const merged: JsonObject = {};
    const [before, wanted] = [live as JsonObject, config as JsonObject];
    for (const name of Object.keys(before)) setOwn(merged, name, before[name]);
    for (const name of Object.keys(wanted)) {
      const earlier = Object.hasOwn(before, name) ? before[name] : undefined;
      setOwn(merged, name, mergeTyped(earlier, wanted[name], fieldTypeOf(type, name)));
    }
    return merged;
  }
  return mergeList(live as List, config as List, type);
}

/** Merges lists. Items in the configuration follow its order; live-only items keep their position relative to them. */
function mergeList(live: List, config: List, type: Typed): unknown[] {
  const shape = shapeOf(type, live);
  const wanted = new Set(config.map((item) => elementOf(shape, type, item)));
  const before = elementsOf(live, type);
  const done = new Set<string>();
  const merged: unknown[] = [];
  let next = 0;
  const takeWanted = (): void => {
    const item = config[next++];
    const element = elementOf(shape, type, item);
    done.add(element);
    merged.push(mergeTyped(onlyOf(before.get(element) ?? []), item, itemsOf(type)));
  };
  for (const item of live) {
    const element = elementOf(shape, type, item);
    if (!wanted.has(element)) merged.push(item);
    else while (!done.has(element)) takeWanted();
  }
  while (next < config.length) takeWanted();
  return merged;
}

const isEmpty = (container: unknown): boolean => Object.keys(container as object).length === 0;

/** Returns the value without the fields in `set`. As upstream, an emptied list or map of a custom resource becomes null. */
export function withoutFields(value: unknown, set: FieldSet, type: Typed): unknown {
  if (shapeOf(type, value) === 'leaf') return value;
  const rest = withoutMembers(value, set, type);
  return type?.type === 'structural' && isEmpty(rest) ? null : rest;
}

function withoutMembers(value: unknown, set: FieldSet, type: Typed): unknown {
  const shape = shapeOf(type, value);
  const keep = (element: string, each: unknown, eachType: Typed): unknown => {
    const below = childOf(set, element);
    if (below === undefined) return each;
    return hasSelf(below) ? undefined : withoutFields(each, below, eachType);
  };
  if (shape === 'map') {
    const rest: JsonObject = {};
    const map = value as JsonObject;
    for (const name of Object.keys(map)) {
      const kept = keep(`f:${name}`, map[name], fieldTypeOf(type, name));
      if (kept !== undefined) setOwn(rest, name, kept);
    }
    return rest;
  }
  const list = value as List;
  return list
    .map((item) => keep(elementOf(shape, type, item), item, itemsOf(type)))
    .filter((item) => item !== undefined);
}

/** Adds to the set every struct field that has a descendant in it. */
export function withNamedFields(set: FieldSet | undefined, type: Typed): FieldSet | undefined {
  if (set === undefined) return undefined;
  const children: Children = {};
  for (const element of Object.keys(set)) {
    if (element === SELF) {
      children[SELF] = LEAF;
      continue;
    }
    const isField = element.startsWith('f:');
    const name = element.slice(2);
    const below = withNamedFields(set[element], isField ? fieldTypeOf(type, name) : itemsOf(type)) ?? LEAF;
    children[element] = isField && isNamedField(type, name) ? withSelf(below) : below;
  }
  return children;
}

/** Returns the errors that prevent applying a configuration: wrong types, undeclared fields, missing or duplicate list keys. */
export function applyProblems(value: unknown, type: Typed, path = ''): string[] {
  if (type?.type === 'structural' && value !== null && !isOfType(type, value)) return [typeMismatch(type, value, path)];
  const shape = shapeOf(type, value);
  if (shape === 'leaf') return [];
  if (shape === 'map')
    return Object.entries(value as JsonObject).flatMap(([name, each]) =>
      isDeclared(type, name)
        ? applyProblems(each, fieldTypeOf(type, name), `${path}.${name}`)
        : [`${path}.${name}: field not declared in schema`],
    );
  const seen = new Set<string>();
  return (value as List).flatMap((item, i) => {
    if (shape === 'list-map') {
      if (!isJsonObject(item)) {
        const what = item === null ? 'a null element' : 'non-map elements';
        return [`${path}: element ${i}: associative list with keys may not have ${what}`];
      }
    }
    const element = elementOf(shape, type, item);
    if (element === KEYLESS) {
      const keys = mapKeysOf(type).map((key) => JSON.stringify(key));
      return [
        `${path}: element ${i}: associative list with keys has an element that omits all key fields [${keys.join(' ')}] (and doesn't have default values for any key fields)`,
      ];
    }
    const printed = formatElement(element);
    if (seen.has(element)) return [`${path}: duplicate entries for key ${printed}`];
    seen.add(element);
    return applyProblems(item, itemsOf(type), path + printed);
  });
}

const expected: Readonly<Record<string, string>> = {
  array: 'list',
  object: 'map',
  integer: 'numeric (int or float)',
  number: 'numeric (int or float)',
};

function typeMismatch({ schema, isResource }: StructuralType, value: unknown, path: string): string {
  const type = isResource ? 'object' : (schema.type ?? '');
  return `${path}: expected ${expected[type] ?? type}, got ${JSON.stringify(value)}`;
}
