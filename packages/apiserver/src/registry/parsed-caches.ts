import {
  limitRanges,
  newModifiedConflict,
  newNotFound,
  resourceQuotas,
  type KubeObject,
  type Resource,
  type Stored,
  type UnstructuredObject,
} from '@naru/api';
import type { Clock } from '@naru/component';
import type { StoredObjects } from '../cache/stored-objects.ts';
import type { WatchCache } from '../cache/watch-cache.ts';
import { newStorageReadError } from '../storage/corrupt-object.ts';
import { objectKey, resourcePrefix } from '../storage/keys.ts';
import { encodeObject, readObject } from '../storage/object-codec.ts';
import type { ObjectStore } from '../storage/object-store.ts';
import { scanRange } from '../storage/range-scan.ts';
import { builtInVersions } from './kind-versions.ts';
import { ownFieldManager } from '../request/request-context.ts';
import { trackFields } from './track-fields.ts';

/** Maximum attempts of an update that conflicts with concurrent writes. */
const UPDATE_TRIES_MAX = 64;
/** Maximum number of objects that `listConsistent` returns. */
const LIST_MAX = 500;

/** Whether the resource restricts requests, so that omitting one of its objects from a list could admit a forbidden request. */
function isPolicy(resource: Resource): boolean {
  return resource.group === 'admissionregistration.k8s.io' || resource === limitRanges || resource === resourceQuotas;
}

/**
 * Gives admission and authorization typed objects from the watch caches, parsed once. For an object that has become unreadable,
 * the last readable version is returned. If there is none, `get` throws, and `list` throws for policies and omits other kinds.
 */
export class ParsedCaches implements StoredObjects {
  readonly #caches: ReadonlyMap<string, WatchCache>;
  readonly #byResource = new WeakMap<Resource, WatchCache>();
  readonly #store: ObjectStore;
  readonly #etcdPrefix: string;
  readonly #clock: Clock;

  /** `caches` is keyed by etcd key prefix. */
  constructor(
    caches: ReadonlyMap<string, WatchCache>,
    options: { readonly store: ObjectStore; readonly etcdPrefix: string; readonly clock: Clock },
  ) {
    this.#caches = caches;
    this.#store = options.store;
    this.#etcdPrefix = options.etcdPrefix;
    this.#clock = options.clock;
  }

  get<T extends KubeObject>(resource: Resource<T>, namespace: string, name: string): Stored<T> | undefined {
    const cache = this.#cacheOf(resource);
    const key = objectKey(cache.prefix, resource.namespaced ? namespace : '', name);
    const object = cache.get(key);
    if (object !== undefined) return cache.parsed(object) as unknown as Stored<T>;
    const error = cache.readError(key);
    if (error !== undefined) throw error;
    return undefined;
  }

  list<T extends KubeObject>(resource: Resource<T>, namespace = ''): readonly Stored<T>[] {
    const cache = this.#cacheOf(resource);
    if (isPolicy(resource)) {
      const unknown = cache.readErrors({ namespace }).filter(({ key }) => cache.get(key) === undefined);
      if (unknown.length > 0) throw newStorageReadError(unknown);
    }
    return cache.lastReadable(namespace).map((object) => cache.parsed(object) as unknown as Stored<T>);
  }

  changedRevision(resource: Resource): number {
    return this.#cacheOf(resource).changedRevision;
  }

  async getConsistent<T extends KubeObject>(
    resource: Resource<T>,
    namespace: string,
    name: string,
  ): Promise<Stored<T> | undefined> {
    const key = objectKey(resourcePrefix(resource, this.#etcdPrefix), resource.namespaced ? namespace : '', name);
    const stored = await this.#store.get(key);
    return stored === undefined ? undefined : (readObject(key, stored) as unknown as Stored<T>);
  }

  async listConsistent<T extends KubeObject>(resource: Resource<T>, namespace: string): Promise<readonly Stored<T>[]> {
    const prefix = resourcePrefix(resource, this.#etcdPrefix);
    const objects: Stored<T>[] = [];
    for await (const { items } of scanRange(this.#store, namespace === '' ? prefix : `${prefix}${namespace}/`)) {
      for (const item of items) objects.push(readObject(item.key, item) as unknown as Stored<T>);
      if (objects.length >= LIST_MAX) break;
    }
    return objects.slice(0, LIST_MAX);
  }

  async guaranteedUpdate<T extends KubeObject>(
    resource: Resource<T>,
    { namespace, name }: { readonly namespace: string; readonly name: string },
    change: (object: Stored<T>) => Stored<T>,
  ): Promise<Stored<T> | undefined> {
    const cache = this.#cacheOf(resource);
    const key = objectKey(cache.prefix, resource.namespaced ? namespace : '', name);
    const cached = cache.get(key);
    let current = cached === undefined ? undefined : { value: cached.bytes, modRevision: cached.revision };
    let isFresh = false;
    for (let tries = 0; tries < UPDATE_TRIES_MAX; tries++) {
      if (current === undefined) {
        current = await this.#store.get(key);
        isFresh = true;
        if (current === undefined) return undefined;
      }
      const object = readObject(key, current) as unknown as Stored<T>;
      let changed: Stored<T>;
      try {
        changed = change(object);
      } catch (error) {
        if (isFresh) throw error;
        // The error may be due to a stale cache, so retry with a read from the store.
        current = undefined;
        continue;
      }
      if (changed === object) return object;
      await this.#trackStatusFields(
        resource,
        changed as unknown as UnstructuredObject,
        object as unknown as UnstructuredObject,
      );
      const value = encodeObject(changed as unknown as UnstructuredObject);
      const result = await this.#store.update(key, current.modRevision, value);
      if (result.succeeded) return changed;
      current = result.current;
      isFresh = true;
      if (current === undefined) return undefined;
    }
    throw newModifiedConflict(resource, name);
  }

  /** Records the API server as the field manager of the status fields that admission changed. */
  async #trackStatusFields(resource: Resource, object: UnstructuredObject, old: UnstructuredObject): Promise<void> {
    const write = { fieldManager: ownFieldManager('status'), nowMs: this.#clock.now() };
    await trackFields(object, { old, versions: builtInVersions(resource), resetFields: ['spec'] }, write);
  }

  #cacheOf(resource: Resource): WatchCache {
    let cache = this.#byResource.get(resource);
    if (cache !== undefined) return cache;
    cache = this.#caches.get(resourcePrefix(resource, this.#etcdPrefix));
    if (cache === undefined) throw newNotFound(resource, '');
    this.#byResource.set(resource, cache);
    return cache;
  }
}
