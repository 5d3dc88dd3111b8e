/**
 * DeleteOptions.ignoreStoreReadErrorWithClusterBreakingPotential (KEP-3926): deletes an object that cannot be read, without
 * admission, finalizers or a grace period.
 */
import { fieldInvalid, newInvalid, newModifiedConflict, type DeleteOptions } from '@naru/api';
import { CorruptObjectError } from '../storage/corrupt-object.ts';
import { readObject } from '../storage/object-codec.ts';
import type { GenericRegistry } from './generic-registry.ts';

export const UNSAFE_DELETE_OPTION = 'ignoreStoreReadErrorWithClusterBreakingPotential';
/** The caller needs this verb on the resource, besides `delete`. */
export const UNSAFE_DELETE_VERB = 'unsafe-delete-ignore-read-errors';

const deleteOptionsKind = { group: 'meta.k8s.io', kind: 'DeleteOptions' };
const conflictingOptions = ['propagationPolicy', 'orphanDependents', 'gracePeriodSeconds', 'preconditions'] as const;

export function isUnsafeDelete(options: DeleteOptions): boolean {
  return options[UNSAFE_DELETE_OPTION] === true;
}

/** For the deletion of a collection. @throws StatusError Invalid if the option is set. */
export function refuseUnsafeDelete(options: DeleteOptions): void {
  if (!isUnsafeDelete(options)) return;
  const detail = 'is not allowed with DELETECOLLECTION, try again after removing the option';
  throw newInvalid(deleteOptionsKind, '', [fieldInvalid(UNSAFE_DELETE_OPTION, true, detail)]);
}

/** @throws StatusError Invalid if the object is readable or absent, or other options are set; Conflict if it changes meanwhile. */
export async function deleteUnreadable(
  registry: GenericRegistry,
  { namespace, name }: { readonly namespace: string; readonly name: string },
  options: DeleteOptions,
): Promise<void> {
  const errors = conflictingOptions
    .filter((each) => options[each] !== undefined)
    .map((each) => fieldInvalid(UNSAFE_DELETE_OPTION, true, `cannot be set together with .${each}`));
  if (errors.length > 0) throw newInvalid(deleteOptionsKind, '', errors);
  const { resource, store } = registry;
  const key = registry.keyOf(namespace, name);
  const error = await readErrorOf(registry, key);
  if (error === undefined) {
    const detail = 'is exclusively used to delete corrupt object(s), try again by removing this option';
    const kind = { group: resource.group, kind: resource.resource };
    throw newInvalid(kind, name, [fieldInvalid(UNSAFE_DELETE_OPTION, true, detail)]);
  }
  if (options.dryRun !== undefined) return;
  const result = await store.delete(key, error.modRevision);
  if (!result.succeeded && result.current !== undefined) throw newModifiedConflict(resource, name);
}

async function readErrorOf({ store, cache }: GenericRegistry, key: string): Promise<CorruptObjectError | undefined> {
  try {
    const stored = await store.get(key);
    if (stored === undefined) return undefined;
    readObject(key, stored);
    // The cache also rejects objects that it cannot index.
    const error = cache.readError(key);
    return error?.modRevision === stored.modRevision ? error : undefined;
  } catch (error) {
    if (error instanceof CorruptObjectError) return error;
    throw error;
  }
}
