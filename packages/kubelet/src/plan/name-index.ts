/** Lookups by container name. Plans make one for each container, and a pod can have thousands. The lists must not change. */
type Named = { readonly name: string } | { readonly metadata: { readonly name: string } };

/** Shorter lists are searched, which saves the memory of an index. */
const INDEXED_LENGTH_MIN = 32;
const indexes = new WeakMap<readonly Named[], ReadonlyMap<string, readonly Named[]>>();

const nameOf = (item: Named): string => ('name' in item ? item.name : item.metadata.name);

export function allNamed<T extends Named>(list: readonly T[], name: string): readonly T[] {
  if (list.length < INDEXED_LENGTH_MIN) return list.filter((each) => nameOf(each) === name);
  if (!indexes.has(list)) indexes.set(list, Map.groupBy(list, nameOf));
  return (indexes.get(list)?.get(name) ?? []) as readonly T[];
}

export function findNamed<T extends Named>(list: readonly T[] | undefined, name: string): T | undefined {
  return list && allNamed(list, name)[0];
}
