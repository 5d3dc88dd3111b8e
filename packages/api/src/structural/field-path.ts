import { additionalOf, propertyOf, type JsonSchema } from './structural-schema.ts';

type ResolvedPath = { readonly names: readonly string[]; readonly schema: JsonSchema } | { readonly problem: string };

/**
 * Follows a path of field names and map keys, such as `.spec['a b']`, through a schema. Selectable fields and the `fieldPath` of
 * validation rules have this syntax.
 */
export function resolveFieldPath(path: string, root: JsonSchema): ResolvedPath {
  const step = /\.([^.[\]]+)|\['((?:\\.|[^'\\])*)'\]/suy;
  const names: string[] = [];
  let schema = root;
  while (step.lastIndex < path.length) {
    const rest = path.slice(step.lastIndex);
    const [, plain, quoted] = step.exec(path) ?? [];
    const name = plain ?? quoted?.replaceAll(/\\(.)/gsu, '$1');
    if (name === undefined) return { problem: `expected [ or . but got: ${/^.[^.[]*/su.exec(rest)?.[0] ?? ''}` };
    const field = propertyOf(schema, name) ?? additionalOf(schema);
    if (field === undefined) return { problem: 'does not refer to a valid field' };
    names.push(name);
    schema = field;
  }
  return { names, schema };
}
