/**
 * Chainsaw's assertion trees, as kyverno-json defines them. A key has the form `[~[INDEX].]PROJECTION[->BINDING]`. The projection
 * is a field's name or an expression, and `~` applies the subtree to each of its elements.
 */
import { equalJson, isJsonObject, jsonTypeOf, type JsonObject } from '@naru/api';
import type { Bindings, Matcher, Mismatch } from '../../steps/model.ts';
import { expressionIn, fieldOf, unescape, type Compile } from './template.ts';

type Assertion = (actual: unknown, bindings: Bindings, path: string) => Mismatch[];

interface Key {
  /** The binding for an element's index or key; empty if there is none, and undefined without `~`. */
  readonly index: string | undefined;
  readonly projection: string;
  readonly binding: string | undefined;
}

export function parseKey(text: string): Key {
  const [prefix = '', index] = /^~(\w*)\./u.exec(text) ?? [];
  const rest = text.slice(prefix.length);
  const arrow = rest.lastIndexOf('->');
  const binding = arrow === -1 ? undefined : /^->\s*(\w+)$/u.exec(rest.slice(arrow))?.[1];
  return { index, projection: binding === undefined ? rest : rest.slice(0, arrow), binding };
}

const childPath = (path: string, key: string): string => (path === '' ? key : `${path}.${key}`);
const typeError = (path: string, actual: unknown, expected: string): Error =>
  new Error(`${path || 'the value'} is ${JSON.stringify(actual)}, which cannot be compared with ${expected}`);

/** Compares with a plain value. A map may have more keys. */
function matches(expected: unknown, actual: unknown, path: string): boolean {
  if (Array.isArray(expected) && Array.isArray(actual))
    return expected.length === actual.length && expected.every((each, i) => matches(each, actual[i], `${path}[${i}]`));
  if (isJsonObject(expected) && isJsonObject(actual))
    return Object.entries(expected).every(
      ([key, each]) => Object.hasOwn(actual, key) && matches(each, actual[key], childPath(path, key)),
    );
  const isScalar = !Array.isArray(expected) && !isJsonObject(expected);
  if (expected === null || (isScalar && (actual === null || jsonTypeOf(expected) === jsonTypeOf(actual))))
    return equalJson(expected, actual);
  throw typeError(path, actual, JSON.stringify(expected));
}

function compileLeaf(leaf: unknown, compile: Compile): Assertion {
  const isText = typeof leaf === 'string';
  if (isText && parseKey(leaf).projection !== leaf)
    throw new Error(`only a key can have ~ or ->; put backslashes around the value ${JSON.stringify(leaf)}`);
  const expression = isText ? (expressionIn(leaf, compile) ?? (() => unescape(leaf))) : () => leaf;
  return (actual, bindings, path) => {
    const expected = expression(actual, bindings);
    return matches(expected, actual, path) ? [] : [{ path, expected, actual }];
  };
}

function compileArray(expected: readonly unknown[], compile: Compile): Assertion {
  const items = expected.map((each) => compileNode(each, compile));
  return (actual, bindings, path) => {
    if (actual === null) return [{ path, expected, actual }];
    if (!Array.isArray(actual)) throw typeError(path, actual, 'an array');
    if (actual.length !== items.length) return [{ path, expected, actual }];
    return items.flatMap((each, i) => each(actual[i], bindings, `${path}[${i}]`));
  };
}

function forEachElement(index: string, assertion: Assertion): Assertion {
  return (actual, bindings, path) => {
    if (!Array.isArray(actual) && !isJsonObject(actual)) throw typeError(path, actual, 'an array or a map');
    const entries: [number | string, unknown][] = Array.isArray(actual)
      ? [...actual.entries()]
      : Object.entries(actual);
    return entries.flatMap(([key, each]) => assertion(each, { ...bindings, [index]: key }, `${path}[${key}]`));
  };
}

function compileMap(tree: JsonObject, compile: Compile): Assertion {
  const fields = Object.entries(tree).map(([key, expected]) => {
    const { index, projection, binding } = parseKey(key);
    const subtree = compileNode(expected, compile);
    const assertion = index === undefined ? subtree : forEachElement(index, subtree);
    return { name: unescape(projection), expression: expressionIn(projection, compile), binding, assertion, expected };
  });
  return (parent, outer, parentPath) => {
    if (fields.length === 0 && parent === null) return [{ path: parentPath, expected: tree, actual: parent }];
    let bindings = outer;
    return fields.flatMap(({ name, expression, binding, assertion, expected }) => {
      if (expression === undefined && parent !== null && !isJsonObject(parent))
        throw typeError(parentPath, parent, 'a map');
      const actual = expression === undefined ? fieldOf(parent, name) : expression(parent, bindings);
      const path = childPath(parentPath, name);
      if (actual === undefined) return [{ path, expected, actual }];
      if (binding !== undefined) bindings = { ...bindings, [binding]: actual };
      return assertion(actual, bindings, path);
    });
  };
}

function compileNode(tree: unknown, compile: Compile): Assertion {
  if (Array.isArray(tree)) return compileArray(tree, compile);
  return isJsonObject(tree) ? compileMap(tree, compile) : compileLeaf(tree, compile);
}

/** @throws Error if the tree is invalid */
export function compileAssertionTree(tree: unknown, compile: Compile): Matcher {
  const assertion = compileNode(tree, compile);
  return (actual, bindings) => assertion(actual, bindings, '');
}
