import { semanticDeepEqual, type UnstructuredObject } from '@naru/api';

function withoutGcFields(object: UnstructuredObject): object {
  const { ownerReferences: _owners, finalizers: _finalizers, managedFields: _fields, ...metadata } = object.metadata;
  return { ...object, metadata };
}

/** Whether an update is one that the garbage collector must be able to make to any object. */
export function changesOnlyGcFields(
  object: UnstructuredObject | undefined,
  old: UnstructuredObject | undefined,
): boolean {
  return object !== undefined && old !== undefined && semanticDeepEqual(withoutGcFields(object), withoutGcFields(old));
}
