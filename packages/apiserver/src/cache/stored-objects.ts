import type { KubeObject, Resource, Stored } from '@naru/api';

/** Stored objects for those who decide by them: from the caches, and for some a consistent read. */
export interface StoredObjects {
  /** From the watch cache. */
  get<T extends KubeObject>(resource: Resource<T>, namespace: string, name: string): Stored<T> | undefined;
  list<T extends KubeObject>(resource: Resource<T>, namespace?: string): readonly Stored<T>[];
  /** Revision of the resource's last change in the watch cache: what is derived from its objects holds while this does. */
  changedRevision(resource: Resource): number;
  /** From the store itself. */
  getConsistent<T extends KubeObject>(
    resource: Resource<T>,
    namespace: string,
    name: string,
  ): Promise<Stored<T> | undefined>;
  /** From the store itself; of kinds that have no cache here, too. */
  listConsistent<T extends KubeObject>(resource: Resource<T>, namespace: string): Promise<readonly Stored<T>[]>;
  /**
   * Changes the status of a stored object atomically; undefined: it is not there. `change` may run again on a newer version;
   * it must not change what it is given, and leaves the object alone by answering with it.
   */
  guaranteedUpdate<T extends KubeObject>(
    resource: Resource<T>,
    where: { readonly namespace: string; readonly name: string },
    change: (object: Stored<T>) => Stored<T>,
  ): Promise<Stored<T> | undefined>;
}
