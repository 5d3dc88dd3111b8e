/** Prunes the fields that a manager has dropped from its applied configuration. */
import type { ObjectMeta, UnstructuredObject } from '../object.ts';
import { isJsonObject } from '../json.ts';
import { inVersion, type Versioned } from './changes.ts';
import { ignored, ignoredMeta, typeIn, type Entry, type FieldOwnership } from './entries.ts';
import { difference, intersection, union, unionAll, type FieldSet } from './field-set.ts';
import type { Typed } from './shape.ts';
import { setOf, withNamedFields, withoutFields } from './typed-value.ts';

interface PruneOptions {
  readonly application: FieldOwnership;
  /** The manager's entry from its previous apply. */
  readonly last: Entry | undefined;
  /** The fields in the manager's new configuration. */
  readonly set: FieldSet | undefined;
  readonly others: readonly Entry[];
}

/**
 * Removes the fields that the manager applied previously but omits this time, unless another manager owns them in any version.
 */
export function* pruneFields(merged: UnstructuredObject, options: PruneOptions): Versioned<UnstructuredObject> {
  const { application, last, set, others } = options;
  const { apiVersion } = application;
  const managed = new Map([[apiVersion, set]]);
  for (const [version, entries] of Map.groupBy(others, ({ meta }) => meta.apiVersion ?? ''))
    managed.set(version, unionAll([managed.get(version), ...entries.map((each) => each.set)]));
  const lastVersion = last?.meta.apiVersion ?? apiVersion;
  if (difference(last?.set, managed.get(lastVersion)) === undefined) return merged;
  const before = yield* inVersion(merged, lastVersion);
  const type = typeIn(application, lastVersion);
  const owned = withNamedFields(last?.set, type);
  let pruned = take(before, owned, type);
  // Restore owned fields in the pruned version first, because conversion to other versions may need them.
  const versions = new Set([...(managed.has(lastVersion) ? [lastVersion] : []), ...managed.keys()]);
  for (const version of versions)
    pruned = yield* addBack(merged, pruned, { version, fields: managed.get(version), application });
  pruned = yield* inVersion(pruned, lastVersion);
  const gone = intersection(difference(allFields(before, type), allFields(pruned, type)), owned);
  return yield* inVersion(take(before, difference(gone, ignored), type), apiVersion);
}

/** Restores the pruned fields that are still owned in the given version. */
function* addBack(
  merged: UnstructuredObject,
  pruned: UnstructuredObject,
  options: { readonly version: string; readonly fields: FieldSet | undefined; readonly application: FieldOwnership },
): Versioned<UnstructuredObject> {
  const { version, fields, application } = options;
  const type = typeIn(application, version);
  const before = yield* inVersion(merged, version);
  const kept = union(allFields(yield* inVersion(pruned, version), type), withNamedFields(fields, type));
  return take(before, difference(allFields(before, type), kept), type);
}

function allFields(object: UnstructuredObject, type: Typed): FieldSet | undefined {
  return withNamedFields(setOf(object, type), type);
}

/** Returns the object without the fields in `set`. Unowned metadata, such as the name, is always kept. */
function take(object: UnstructuredObject, set: FieldSet | undefined, type: Typed): UnstructuredObject {
  if (set === undefined) return object;
  const { metadata = {}, ...rest } = withoutFields(object, set, type) as Record<string, unknown>;
  const kept = Object.fromEntries(Object.entries(object.metadata).filter(([field]) => ignoredMeta.has(field)));
  const meta = { ...kept, ...(isJsonObject(metadata) ? metadata : {}) } as ObjectMeta;
  return { ...rest, apiVersion: object.apiVersion, kind: object.kind, metadata: meta };
}
