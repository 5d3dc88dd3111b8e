/** Computes a write's field changes per API version, because each manager owns fields in the version that it wrote. */
import type { UnstructuredObject } from '../object.ts';
import { equalJson } from '../equality.ts';
import { ownedPart, typeIn, type Entry, type FieldOwnership } from './entries.ts';
import { difference, type FieldSet } from './field-set.ts';
import { changedFields, removedFields } from './typed-value.ts';

/** A request to convert an object to `apiVersion`. The converter must not modify the object. */
export interface VersionRequest {
  readonly object: UnstructuredObject;
  readonly apiVersion: string;
}

/** A computation that yields conversion requests. The caller performs each one and resumes it with the converted object. */
export type Versioned<T> = Generator<VersionRequest, T, UnstructuredObject>;

export function* inVersion(object: UnstructuredObject, apiVersion: string): Versioned<UnstructuredObject> {
  return object.apiVersion === apiVersion ? object : yield { object, apiVersion };
}

interface Changes {
  /** Added or modified fields. */
  readonly changed: FieldSet | undefined;
  readonly removed: FieldSet | undefined;
}

/** Changes by API version. Versions that do not exist anymore have no entry. */
type ChangesByVersion = ReadonlyMap<string, Changes>;

export function* changesIn(
  apiVersion: string,
  old: UnstructuredObject | undefined,
  object: UnstructuredObject,
  owner: FieldOwnership,
): Versioned<Changes> {
  const type = typeIn(owner, apiVersion);
  const before = old === undefined ? {} : ownedPart(yield* inVersion(old, apiVersion), owner);
  const after = ownedPart(yield* inVersion(object, apiVersion), owner);
  shareEqual(before, after);
  return { changed: changedFields(before, after, type), removed: removedFields(before, after, type) };
}

/** Computes the changes in each API version that the entries use. `known` supplies one version's precomputed changes. */
export function* changesByVersion(
  known: readonly [apiVersion: string, changes: Changes],
  old: UnstructuredObject | undefined,
  object: UnstructuredObject,
  { entries, owner }: { readonly entries: readonly Entry[]; readonly owner: FieldOwnership },
): Versioned<ChangesByVersion> {
  const changesBy = new Map([known]);
  for (const { meta } of entries) {
    const { apiVersion = '' } = meta;
    if (changesBy.has(apiVersion) || owner.modelOf(apiVersion) === undefined) continue;
    changesBy.set(apiVersion, yield* changesIn(apiVersion, old, object, owner));
  }
  return changesBy;
}

/** Removes from the entry the fields that another manager changed or removed. Drops the entry if its version is gone. */
export function withoutOverwrittenFields(entry: Entry, changesBy: ChangesByVersion): Entry[] {
  const changes = changesBy.get(entry.meta.apiVersion ?? '');
  if (changes === undefined) return [];
  return [{ ...entry, set: difference(difference(entry.set, changes.changed), changes.removed) }];
}

/** Makes equal top-level fields identical. Most writes change little, so this avoids comparing them twice. */
function shareEqual(before: Record<string, unknown>, after: Record<string, unknown>): void {
  for (const field of Object.keys(before))
    if (equalJson(before[field], after[field])) {
      after[field] = before[field];
    }
}
