/** Reset fields: the fields that a write to a resource or subresource cannot change. PURE. */
import type { JsonObject, ObjectMeta, Resource, UnstructuredObject } from '@naru/api';
import { copyFields } from './copy-fields.ts';
import type { Strategy } from '../strategy.ts';

/** The fields that a write through `subresource` ignores. The writer does not become their field manager. */
export function resetFieldsOf(
  { subresources = [] }: Partial<Pick<Resource, 'subresources'>>,
  strategy: Strategy,
  subresource: string,
): readonly string[] {
  const own = strategy.resetFields?.[subresource];
  if (own !== undefined) return own;
  if (subresource === 'status') return ['spec'];
  return subresources.some(({ name }) => name === 'status') ? ['status'] : [];
}

const ofStatus: ReadonlySet<string> = new Set(['metadata', 'status']);

/** For a status update, restores all fields except `status` and `metadata`, plus the metadata listed in `resetFields`. */
export function keepAllButStatus(object: UnstructuredObject, old: UnstructuredObject, strategy: Strategy): void {
  copyFields(object, old, ...Object.keys({ ...object, ...old }).filter((field) => !ofStatus.has(field)));
  for (const path of strategy.resetFields?.['status'] ?? [])
    if (path === 'metadata') object.metadata = withManagedFieldsOf(object.metadata, old.metadata);
    else if (path.startsWith('metadata.'))
      copyFields<JsonObject>(object.metadata, old.metadata, path.slice('metadata.'.length));
}

/**
 * Like `keepAllButStatus`, but also restores all metadata except managedFields. For kinds whose status writer still becomes the
 * field manager of the metadata that it sends.
 */
export function keepAllButStatusAndManagedFields(object: UnstructuredObject, old: UnstructuredObject): void {
  keepAllButStatus(object, old, { resetFields: { status: ['metadata'] } });
}

/** The old metadata with the new managedFields, which already record this write. */
function withManagedFieldsOf(
  { managedFields }: ObjectMeta,
  { managedFields: _old, ...metadata }: ObjectMeta,
): ObjectMeta {
  return managedFields === undefined ? metadata : { ...metadata, managedFields };
}
