/** Prepares ObjectMeta before a write, and validates its updates (k8s.io/apiserver/pkg/registry/rest). */
import {
  cloneJson,
  fieldForbidden,
  fieldInvalid,
  newBadRequest,
  type FieldError,
  type ObjectMeta,
  type Resource,
  type UnstructuredObject,
} from '@naru/api';
import { copyFields } from './strategies/copy-fields.ts';

const immutable = (field: string, value: unknown): FieldError => fieldInvalid(field, value, 'field is immutable');

/** Rejects changes to immutable ObjectMeta fields, and new finalizers on a terminating object. */
export function validateObjectMetaUpdate(meta: ObjectMeta, old: ObjectMeta): FieldError[] {
  const errors: FieldError[] = [];
  for (const field of [
    'name',
    'namespace',
    'uid',
    'creationTimestamp',
    'deletionTimestamp',
    'deletionGracePeriodSeconds',
  ] as const)
    if (meta[field] !== old[field]) errors.push(immutable(`metadata.${field}`, meta[field]));
  if (old.deletionTimestamp !== undefined) {
    const present = new Set(old.finalizers);
    const added = (meta.finalizers ?? []).filter((each) => !present.has(each));
    if (added.length > 0)
      errors.push(
        fieldForbidden(
          'metadata.finalizers',
          `no new finalizers can be added if the object is being deleted, found new finalizers []string{${added.map((each) => JSON.stringify(each)).join(', ')}}`,
        ),
      );
  }
  if ((meta.generation ?? 0) < (old.generation ?? 0))
    errors.push(fieldInvalid('metadata.generation', meta.generation, 'must not be decremented'));
  return errors;
}

/** Defaults the object's namespace to the request's. @throws StatusError BadRequest if the two differ. */
export function ensureNamespace(object: UnstructuredObject, resource: Resource, namespace: string): void {
  const { metadata } = object;
  if (!resource.namespaced) {
    delete metadata.namespace;
    return;
  }
  if (metadata.namespace === undefined || metadata.namespace === '') metadata.namespace = namespace;
  else if (metadata.namespace !== namespace)
    throw newBadRequest('the namespace of the provided object does not match the namespace sent on the request');
}

/** Removes owner references that repeat an earlier one, with a warning. */
export function dropDuplicateOwners(meta: ObjectMeta, context: { warn(message: string): void }): void {
  const { ownerReferences: all = [] } = meta;
  if (all.length < 2) return;
  const groups = Map.groupBy(all, ({ apiVersion, kind, name, uid, controller, blockOwnerDeletion }) =>
    JSON.stringify([apiVersion, kind, name, uid, controller, blockOwnerDeletion]),
  );
  if (groups.size === all.length) return;
  const uids = [...groups.values()].flatMap((group) => group.slice(1).map(({ uid }) => uid));
  meta.ownerReferences = [...groups.values()].flatMap((group) => group.slice(0, 1));
  context.warn(
    `.metadata.ownerReferences contains duplicate entries; API server dedups owner references in 1.20+, and may reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: ${uids.join(', ')}`,
  );
}

/** Removes the ObjectMeta fields that a client cannot set on a new object. */
export function clearObjectMeta(meta: ObjectMeta): void {
  delete meta.uid;
  delete meta.creationTimestamp;
  delete meta.deletionTimestamp;
  delete meta.deletionGracePeriodSeconds;
  delete meta.selfLink;
}

/** Sets the server-managed ObjectMeta fields of a new object. Mutating admission cannot set them either. */
export function fillObjectMeta(meta: ObjectMeta, filled: { readonly uid: string; readonly now: string }): void {
  clearObjectMeta(meta);
  meta.uid = filled.uid;
  meta.creationTimestamp = filled.now;
}

/** Copies server-managed ObjectMeta fields from the stored object on update. `uid` and `namespace` are copied only if omitted. */
export function keepObjectMeta(meta: ObjectMeta, old: ObjectMeta): void {
  delete meta.selfLink;
  if (meta.uid === undefined || meta.uid === '') copyFields(meta, old, 'uid');
  if (meta.namespace === undefined || meta.namespace === '') copyFields(meta, old, 'namespace');
  copyFields(meta, old, 'creationTimestamp', 'generation');
  // Only a delete request can start or shorten a deletion. Validation refuses an update that tries.
  if (old.deletionTimestamp !== undefined) copyFields(meta, old, 'deletionTimestamp');
  if (meta.deletionGracePeriodSeconds === undefined) copyFields(meta, old, 'deletionGracePeriodSeconds');
}

/** A deep copy of an object, except that it shares the field sets of managedFields. They are large, and never modified. */
export function cloneObject<T extends UnstructuredObject>(object: T): T {
  const { managedFields } = object.metadata;
  if (managedFields === undefined) return cloneJson(object);
  const copied = cloneJson({ ...object, metadata: { ...object.metadata, managedFields: [] } }) as T;
  copied.metadata.managedFields = managedFields.map((entry) => ({ ...entry }));
  return copied;
}
