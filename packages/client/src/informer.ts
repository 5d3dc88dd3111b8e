import type { KubeObject, Resource, Stored } from '@naru/api';

export interface InformerHandlers<T extends KubeObject> {
  readonly added?: (object: Stored<T>) => void;
  /** Both have the same UID. An object that is replaced between two lists is reported as deleted and then added. */
  readonly updated?: (object: Stored<T>, old: Stored<T>) => void;
  readonly deleted?: (object: Stored<T>) => void;
  /** Called after each list. A change that was undone since the last watch event reaches no other handler. */
  readonly listed?: () => void;
}

export interface InformerOptions<T extends KubeObject> {
  readonly namespace?: string;
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
  /** Requests only the type meta and metadata of each object. */
  readonly metadataOnly?: boolean;
  /** Secondary indexes: each maps an object to the keys under which `byIndex` finds it. */
  readonly indexers?: Readonly<Record<string, (object: Stored<T>) => readonly string[]>>;
  /** Reduces an object before it is cached, to save memory. It must keep the name, namespace and UID. */
  readonly transform?: (object: Stored<T>) => T;
}

/** Synchronous read access to an informer's cache. The returned objects are shared and must not be mutated. */
export interface Lister<T extends KubeObject> {
  get(namespace: string, name: string): Stored<T> | undefined;
  list(namespace?: string): readonly Stored<T>[];
  byIndex(index: string, key: string): readonly Stored<T>[];
}

/**
 * Keeps a cache of one resource in sync with the API server by list and watch. It resumes closed watches, relists after a 410 and
 * backs off after errors. Handlers run synchronously and in event order, after the cache is updated.
 */
export interface Informer<T extends KubeObject> extends Lister<T>, AsyncDisposable {
  readonly resource: Resource<T>;
  /** Handlers added after the first list are called with `added` for each cached object. */
  addHandlers(handlers: InformerHandlers<T>): void;
  /** Starts the list and watch loop and returns immediately. The loop stops when the signal aborts or on disposal. */
  start(signal: AbortSignal): void;
  readonly hasSynced: boolean;
  /** Whether the cache has caught up with the write that returned this object, even if its event was missed. */
  hasObserved(written: Stored<T>): boolean;
  /** Resolves when the first list is in the cache; rejects with the signal's reason. */
  synced(options?: { readonly signal?: AbortSignal }): Promise<void>;
}

/** Provides one shared informer per resource and selector. */
export interface InformerFactory extends AsyncDisposable {
  informer<T extends KubeObject>(resource: Resource<T>, options?: InformerOptions<T>): Informer<T>;
  /** Returns the existing informer for all objects of the resource, without creating one. */
  find<T extends KubeObject>(resource: Resource<T>): Informer<T> | undefined;
  /** Starts all informers created so far. */
  start(signal: AbortSignal): void;
  synced(options?: { readonly signal?: AbortSignal }): Promise<void>;
}
