/**
 * Adapts entries to a changed schema (structured-merge-diff's ReconcileFieldSetWithSchema). If a granular field became atomic,
 * the owners of its parts own the whole field. If an atomic field became granular, its owner keeps the field itself but none of
 * its children.
 */
import { typeIn, type Entry, type FieldOwnership } from './entries.ts';
import { LEAF, SELF, type FieldSet } from './field-set.ts';
import { fieldTypeOf, isAtomic, itemsOf, type Typed } from './shape.ts';

export function reconcileEntries(entries: readonly Entry[], owner: FieldOwnership): Entry[] {
  return entries.map((entry) => {
    const type = typeIn(owner, entry.meta.apiVersion);
    if (type === undefined || entry.set === undefined) return entry;
    return { ...entry, set: reconcile(entry.set, type) };
  });
}

/** Collapses the children of atomic fields. Returns the same set if nothing changes. */
function reconcile(set: FieldSet, type: Typed): FieldSet {
  let changed: Record<string, FieldSet> | undefined;
  for (const element of Object.keys(set)) {
    if (element === SELF) continue;
    if (isAtomic(type)) return LEAF;
    const below = set[element] ?? LEAF;
    const after = reconcile(below, element.startsWith('f:') ? fieldTypeOf(type, element.slice(2)) : itemsOf(type));
    if (after !== below) (changed ??= {})[element] = after;
  }
  return changed === undefined ? set : { ...set, ...changed };
}
