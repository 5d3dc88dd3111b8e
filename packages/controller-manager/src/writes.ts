import { isConflict, isNotFound, type KubeObject, type Resource, type Stored } from '@naru/api';
import { ignoreErrors, unlessGone, type Client } from '@naru/client';

/** Writes the object's status. Resolves with the stored object, or with undefined if it is gone. */
export async function updateStatus<T extends KubeObject>(
  client: Client,
  resource: Resource<T>,
  object: NoInfer<T>,
  signal: AbortSignal,
): Promise<Stored<T> | undefined> {
  return await unlessGone(client.update(resource, object, { subresource: 'status', signal }));
}

/** Deletes the object unless it is gone. Rejects with a conflict if another object has taken its name. */
export async function deleteByUid(
  client: Client,
  resource: Resource,
  object: Stored,
  signal: AbortSignal,
): Promise<void> {
  const { name, namespace, uid } = object.metadata;
  await unlessGone(client.delete(resource, name, { namespace, signal, body: { preconditions: { uid } } }));
}

/** Deletes the object unless it is gone or has changed since it was read. */
export async function deleteIfUnchanged(
  client: Client,
  resource: Resource,
  object: Stored,
  signal: AbortSignal,
): Promise<void> {
  const { name, namespace, uid, resourceVersion = '' } = object.metadata;
  const body = { preconditions: { uid, resourceVersion } };
  await ignoreErrors(client.delete(resource, name, { namespace, signal, body }), isNotFound, isConflict);
}
