import { isStatusError, type KubeObject, type Resource, type Status, type Stored } from '@naru/api';
import type { StoredObjects } from '../src/cache/stored-objects.ts';

const keyOf = ({ group, resource }: { readonly group: string; readonly resource: string }, namespace = '', name = '') =>
  `${resource}.${group}/${namespace}/${name}`;

/** Objects in memory, as admission and authentication read them. */
export class MemoryObjects implements StoredObjects {
  readonly #objects = new Map<string, KubeObject>();
  readonly #changed = new Map<string, number>();
  #revision = 0;

  /** An object of a resource; its name and namespace are its metadata's. */
  set<T extends KubeObject>(resource: Resource<T>, object: Partial<T> & { metadata: KubeObject['metadata'] }): this {
    const { namespace, name } = object.metadata;
    this.#objects.set(keyOf(resource, namespace, name), object as unknown as KubeObject);
    this.#changed.set(keyOf(resource), ++this.#revision);
    return this;
  }

  delete(resource: Resource, namespace: string, name: string): void {
    this.#objects.delete(keyOf(resource, namespace, name));
    this.#changed.set(keyOf(resource), ++this.#revision);
  }

  get<T extends KubeObject>(resource: Resource<T>, namespace: string, name: string): Stored<T> | undefined {
    return this.#objects.get(keyOf(resource, resource.namespaced ? namespace : '', name)) as Stored<T> | undefined;
  }

  list<T extends KubeObject>(resource: Resource<T>, namespace = ''): readonly Stored<T>[] {
    const prefix = namespace === '' ? `${resource.resource}.${resource.group}/` : keyOf(resource, namespace);
    return [...this.#objects].filter(([key]) => key.startsWith(prefix)).map(([, object]) => object as Stored<T>);
  }

  async getConsistent<T extends KubeObject>(
    resource: Resource<T>,
    namespace: string,
    name: string,
  ): Promise<Stored<T> | undefined> {
    return Promise.resolve(this.get(resource, namespace, name));
  }

  async listConsistent<T extends KubeObject>(resource: Resource<T>, namespace: string): Promise<readonly Stored<T>[]> {
    return Promise.resolve(this.list(resource, namespace));
  }

  async guaranteedUpdate<T extends KubeObject>(
    resource: Resource<T>,
    { namespace, name }: { readonly namespace: string; readonly name: string },
    change: (object: Stored<T>) => Stored<T>,
  ): Promise<Stored<T> | undefined> {
    const present = this.get(resource, namespace, name);
    if (present === undefined) return Promise.resolve(undefined);
    const changed = change(structuredClone(present));
    this.set(resource, changed);
    return Promise.resolve(changed);
  }

  changedRevision(resource: Resource): number {
    return this.#changed.get(keyOf(resource)) ?? 0;
  }
}

/** The Status that a promise is refused with. */
export async function refusalOf(promise: Promise<unknown>): Promise<Status> {
  try {
    await promise;
  } catch (error) {
    if (isStatusError(error)) return error.status;
    throw error;
  }
  throw new Error('not refused');
}

/** The object with a UID, as the store would return it. */
export function asStored<T extends KubeObject>(object: T): Stored<T> {
  return { ...object, metadata: { name: '', uid: 'uid', ...object.metadata } };
}
