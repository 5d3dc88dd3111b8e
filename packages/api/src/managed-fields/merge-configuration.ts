/** Merges a mutating admission policy's apply configuration into an object, like server-side apply but without ownership. */
import type { UnstructuredObject } from '../object.ts';
import { isJsonObject } from '../json.ts';
import { typeOf, type KindModel } from './entries.ts';
import { fieldTypeOf, itemsOf, shapeOf, type Typed } from './shape.ts';
import { mergeTyped } from './typed-value.ts';

/** Returns the merged object without modifying either input. @throws Error if the configuration sets an atomic value. */
export function mergeConfiguration(
  object: UnstructuredObject,
  configuration: Readonly<Record<string, unknown>>,
  kind: KindModel,
): UnstructuredObject {
  const type = typeOf(kind);
  const atoms = atomsOf(configuration, type, '');
  if (atoms.length > 0)
    throw new Error(`invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: ${atoms.join(', ')}`);
  return mergeTyped(object, configuration, type) as UnstructuredObject;
}

/** The paths of the atomic lists, maps and structs in a value. */
function atomsOf(value: unknown, type: Typed, path: string): string[] {
  const isList = Array.isArray(value);
  if (!isList && !isJsonObject(value)) return [];
  const shape = shapeOf(type, value);
  if (shape === 'leaf') return [path];
  if (isList) return value.flatMap((item, i) => atomsOf(item, itemsOf(type), `${path}[${i}]`));
  return Object.entries(value).flatMap(([name, each]) => atomsOf(each, fieldTypeOf(type, name), `${path}.${name}`));
}
