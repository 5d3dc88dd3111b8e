import { keyOf, namespaceOf, type KubeObject } from '@naru/api';

export type IndexFunction<T> = (object: T) => readonly string[];

const NAMESPACE = 'namespace';

/** An in-memory object store with lookup by key and by secondary indexes. */
export class Indexer<T extends KubeObject> {
  readonly #objects = new Map<string, T>();
  readonly #functions = new Map<string, IndexFunction<T>>();
  /** Maps index name to indexed value to object key to object. Invariant: no indexed value has an empty map. */
  readonly #indexes = new Map<string, Map<string, Map<string, T>>>();

  constructor() {
    this.addIndex(NAMESPACE, (object) => [namespaceOf(object)]);
  }

  /** Adds and populates an index; does nothing if one with that name exists. */
  addIndex(name: string, values: IndexFunction<T>): void {
    if (this.#functions.has(name)) return;
    this.#functions.set(name, values);
    this.#indexes.set(name, new Map());
    for (const [key, object] of this.#objects) this.#index(name, values, key, object);
  }

  get(namespace: string, name: string): T | undefined {
    return this.#objects.get(namespace === '' ? name : `${namespace}/${name}`);
  }

  getByKey(key: string): T | undefined {
    return this.#objects.get(key);
  }

  list(namespace?: string): readonly T[] {
    return namespace === undefined || namespace === ''
      ? [...this.#objects.values()]
      : this.byIndex(NAMESPACE, namespace);
  }

  byIndex(index: string, value: string): readonly T[] {
    const values = this.#indexes.get(index);
    if (values === undefined) throw new Error(`index ${index} does not exist`);
    const found = values.get(value);
    return found === undefined ? [] : [...found.values()];
  }

  keys(): IterableIterator<string> {
    return this.#objects.keys();
  }

  /** Adds or replaces an object, and returns the previous object with the same key. */
  set(object: T): T | undefined {
    const key = keyOf(object);
    const old = this.delete(key);
    this.#objects.set(key, object);
    for (const [name, values] of this.#functions) this.#index(name, values, key, object);
    return old;
  }

  delete(key: string): T | undefined {
    const old = this.#objects.get(key);
    if (old === undefined) return undefined;
    this.#objects.delete(key);
    for (const [name, values] of this.#functions) {
      const byValue = this.#indexes.get(name);
      for (const value of values(old)) {
        const objects = byValue?.get(value);
        objects?.delete(key);
        if (objects?.size === 0) byValue?.delete(value);
      }
    }
    return old;
  }

  #index(name: string, values: IndexFunction<T>, key: string, object: T): void {
    const byValue = this.#indexes.get(name);
    for (const value of values(object)) {
      const objects = byValue?.get(value);
      if (objects === undefined) byValue?.set(value, new Map([[key, object]]));
      else objects.set(key, object);
    }
  }
}
