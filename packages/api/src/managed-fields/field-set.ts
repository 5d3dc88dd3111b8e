import { parseJson } from '../int64.ts';

/**
 * Field sets, represented directly in the `fieldsV1` wire format (sigs.k8s.io/structured-merge-diff, fieldpath):
 *
 *     set  = { ELEMENT: set, … }      `{}` is a member without children
 *     `.`                             the parent field is itself a member, besides its children
 *     f:NAME  k:{KEYS}  v:VALUE       a field, an associative list item, a set item
 *
 * The empty set is `undefined`. Sets are immutable, and operations share unchanged subtrees.
 */
export interface FieldSet {
  readonly [element: string]: FieldSet;
}

/** A set member without children. */
export const LEAF: FieldSet = Object.freeze({});
export const SELF = '.';

function isEmptyObject(set: FieldSet): boolean {
  for (const _ in set) return false;
  return true;
}

/** Whether the set's parent field is itself a member, rather than only its descendants. */
export function hasSelf(set: FieldSet): boolean {
  return Object.hasOwn(set, SELF) || isEmptyObject(set);
}

const withChildren = new WeakSet<FieldSet>();

/** `hasSelf` for a set that is compared with each manager's. V8 collects all keys of a large object to yield the first. */
function cachedHasSelf(set: FieldSet): boolean {
  if (withChildren.has(set)) return false;
  if (hasSelf(set)) return true;
  withChildren.add(set);
  return false;
}

export function childOf(set: FieldSet | undefined, element: string): FieldSet | undefined {
  return set !== undefined && Object.hasOwn(set, element) ? set[element] : undefined;
}

function build(self: boolean, children: Record<string, FieldSet>): FieldSet | undefined {
  if (isEmptyObject(children)) return self ? LEAF : undefined;
  return self ? { [SELF]: LEAF, ...children } : children;
}

/** Set union. Returns `a` itself if it already contains `b`. */
export function union(a: FieldSet | undefined, b: FieldSet | undefined): FieldSet | undefined {
  if (a === undefined || a === b) return b;
  if (b === undefined) return a;
  let changed: Record<string, FieldSet> | undefined;
  for (const element of Object.keys(b)) {
    if (element === SELF) continue;
    const before = childOf(a, element);
    const both = union(before, b[element]) ?? LEAF;
    if (both !== before) (changed ??= {})[element] = both;
  }
  const self = hasSelf(a);
  const addsSelf = !self && hasSelf(b);
  if (changed === undefined) return addsSelf ? { [SELF]: LEAF, ...a } : a;
  return self || addsSelf ? { [SELF]: LEAF, ...a, ...changed } : { ...a, ...changed };
}

/** The union of many sets. It merges halves, because adding one set at a time would copy the growing result each time. */
export function unionAll(sets: readonly (FieldSet | undefined)[]): FieldSet | undefined {
  if (sets.length <= 1) return sets[0];
  const half = sets.length >> 1;
  return union(unionAll(sets.slice(0, half)), unionAll(sets.slice(half)));
}

/** Set intersection, in time proportional to `a`. */
export function intersection(a: FieldSet | undefined, b: FieldSet | undefined): FieldSet | undefined {
  if (a === undefined || b === undefined) return undefined;
  const children: Record<string, FieldSet> = {};
  for (const element of Object.keys(a)) {
    if (element === SELF) continue;
    const both = intersection(a[element], childOf(b, element));
    if (both !== undefined) children[element] = both;
  }
  return build(hasSelf(a) && cachedHasSelf(b), children);
}

/** Set difference, in time proportional to `a`. Returns `a` itself if the sets are disjoint. */
export function difference(a: FieldSet | undefined, b: FieldSet | undefined): FieldSet | undefined {
  if (a === undefined || b === undefined) return a;
  let rest: Record<string, FieldSet | undefined> | undefined;
  for (const element of Object.keys(a)) {
    if (element === SELF || !Object.hasOwn(b, element)) continue;
    const before = a[element];
    const left = difference(before, b[element]);
    if (left !== before) (rest ??= {})[element] = left;
  }
  const self = hasSelf(a);
  const losesSelf = self && cachedHasSelf(b);
  if (rest === undefined && !losesSelf) return a;
  const children: Record<string, FieldSet> = {};
  for (const element of Object.keys(a)) {
    if (element === SELF) continue;
    const left = rest !== undefined && Object.hasOwn(rest, element) ? rest[element] : a[element];
    if (left !== undefined) children[element] = left;
  }
  return build(self && !losesSelf, children);
}

/** Orders the elements at every level as upstream serializes them. Returns `set` itself if it is sorted. */
export function sorted(set: FieldSet): FieldSet {
  let previous = '';
  let isSorted = true;
  let changed: Record<string, FieldSet> | undefined;
  for (const element in set) {
    const key = sortKeyOf(element);
    isSorted &&= previous <= key;
    previous = key;
    const before = set[element] ?? LEAF;
    const child = sorted(before);
    if (child !== before) (changed ??= {})[element] = child;
  }
  if (isSorted) return changed === undefined ? set : { ...set, ...changed };
  const result: Record<string, FieldSet> = {};
  const elements = Object.keys(set).map((element) => ({ element, key: sortKeyOf(element) }));
  for (const { element } of elements.sort((a, b) => (a.key < b.key ? -1 : 1)))
    result[element] = changed?.[element] ?? set[element] ?? LEAF;
  return result;
}

/** Numbers in the key of a list item, such as a port, are ordered by value. */
function sortKeyOf(element: string): string {
  return element[0] === 'k' ? element.replaceAll(/(?<=":)\d+/gu, (digits) => digits.padStart(20, '0')) : element;
}

/** Formats a path element as upstream does: `.name`, `[name="a"]`, `[=1]`. */
export function formatElement(element: string): string {
  const text = element.slice(2);
  if (element.startsWith('f:')) return `.${text}`;
  if (element.startsWith('v:')) return `[=${text}]`;
  if (!element.startsWith('k:')) return `[${text}]`;
  const keys = Object.entries(parseJson(text) as object);
  return `[${keys.map(([name, value]) => `${name}=${JSON.stringify(value)}`).join(',')}]`;
}

/** The paths of all fields of a set, as upstream prints them: `.spec.containers[name="a"].image`. */
export function pathsOf(set: FieldSet | undefined, prefix = ''): string[] {
  if (set === undefined) return [];
  const paths = hasSelf(set) && prefix !== '' ? [prefix] : [];
  for (const element of Object.keys(set).toSorted())
    if (element !== SELF) for (const path of pathsOf(set[element], prefix + formatElement(element))) paths.push(path);
  return paths;
}

const ELEMENT = /^(?:[fvk]:|i:\d)/u;

/** Parses an entry's `fieldsV1`. @throws Error if it is malformed. */
export function parseFieldsV1(value: unknown): FieldSet | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new Error('fieldsV1 must be an object');
  checkElements(value);
  return isEmptyObject(value as FieldSet) ? undefined : (value as FieldSet);
}

function checkElements(set: unknown): void {
  if (typeof set !== 'object' || set === null || Array.isArray(set))
    throw new Error('fieldsV1 must contain only objects');
  for (const [element, below] of Object.entries(set)) {
    if (element !== SELF && !ELEMENT.test(element)) throw new Error(`missing colon in ${JSON.stringify(element)}`);
    if (element.startsWith('k:')) JSON.parse(element.slice(2));
    checkElements(below);
  }
}
