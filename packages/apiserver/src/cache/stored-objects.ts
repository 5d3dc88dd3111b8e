import type { KubeObject, Resource, Stored } from '@naru/api';

/** Access to stored objects for the server's own logic, such as admission and authentication. */
export interface StoredObjects {
  /** Reads from the watch cache. */
  get<T extends KubeObject>(resource: Resource<T>, namespace: string, name: string): Stored<T> | undefined;
  list<T extends KubeObject>(resource: Resource<T>, namespace?: string): readonly Stored<T>[];
  /** Revision of the resource's last change in the watch cache. Data derived from its objects is valid until this changes. */
  changedRevision(resource: Resource): number;
  /** Reads from the store, bypassing the cache. */
  getConsistent<T extends KubeObject>(
    resource: Resource<T>,
    namespace: string,
    name: string,
  ): Promise<Stored<T> | undefined>;
  /** Lists from the store, bypassing the cache. This also works for kinds without a watch cache. */
  listConsistent<T extends KubeObject>(resource: Resource<T>, namespace: string): Promise<readonly Stored<T>[]>;
  /**
   * Atomically updates the status of a stored object. Returns undefined if the object does not exist. `change` may be retried on
   * a newer version and must not mutate its argument. Returning the argument skips the write.
   */
  guaranteedUpdate<T extends KubeObject>(
    resource: Resource<T>,
    where: { readonly namespace: string; readonly name: string },
    change: (object: Stored<T>) => Stored<T>,
  ): Promise<Stored<T> | undefined>;
}
