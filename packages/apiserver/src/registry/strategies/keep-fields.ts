import type { UnstructuredObject } from '@naru/api';

/**
 * Overwrites `fields` with the stored object's values. A field absent from `old` is deleted, so that no-op updates compare equal.
 */
export function keepFields(object: UnstructuredObject, old: UnstructuredObject, ...fields: readonly string[]): void {
  for (const field of fields)
    if (old[field] === undefined) delete object[field];
    else object[field] = old[field];
}
