import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  apiVersionOf,
  isGone,
  isNotFound,
  isStatusError,
  keyOf,
  type KubeObject,
  type Resource,
  type Stored,
} from '@naru/api';
import { backoffMs, realTime, unlessAborted, type Clock, type Logger } from '@naru/component';
import type { Client } from './client.ts';
import { Indexer } from './indexer.ts';
import type { Informer, InformerHandlers, InformerOptions } from './informer.ts';
import { listPages } from './list-pages.ts';

export interface SharedInformerDependencies {
  readonly client: Client;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The random source for jitter; default Math.random. */
  readonly random?: () => number;
  /** Applied to every received object, before an informer's own `transform`. `previous` is the cached version. */
  readonly transform?: <T extends KubeObject>(object: T, previous?: T) => T;
  /** Whether the first list must show the latest state. By default any state will do, so a store without a quorum does not block it. */
  readonly consistentStart?: boolean;
  /** Called when a list or watch gets a 404 for the resource, whose version may no longer be served. */
  readonly onUnserved?: () => void;
}

/** Minimum watch timeout. Each watch picks a random value up to twice this, so that watches do not all restart together. */
const WATCH_TIMEOUT_SECONDS_MIN = 150;
/** A watch that ended sooner than this, without an event, counts as a failure. */
const WATCH_SHORT_MS = 1000;
/** A list that fails after this long may be too large for the server's request timeout. */
const LIST_SLOW_MS = 5000;
/** The initial list is applied in batches. In a large cluster, its handlers would block the event loop past the leader's renew deadline. */
const OBJECTS_PER_TURN = 1000;
const backoff = { baseMs: 100, factor: 1.5, maxMs: 15_000, jitter: 0.5 };

/** Retry interval for a resource that the server does not serve. */
const UNSERVED_RETRY_MS = 30_000;

/** Whether the error is a 404 for the resource itself rather than for one object. */
export function isUnserved(error: unknown): boolean {
  return isNotFound(error) && isStatusError(error) && (error.status.details?.name ?? '') === '';
}

/** A watch cannot advance past an unreadable object, so this error requires a relist. */
function isStorageReadError(error: unknown): boolean {
  return isStatusError(error) && error.reason === 'StorageReadError';
}

/** Whether the server is behind the requested resourceVersion, as after a restore of its store. */
function isTooLargeResourceVersion(error: unknown): boolean {
  return isStatusError(error) && (error.status.details?.causes ?? []).some(isTooLargeCause);
}

const isTooLargeCause = ({ reason }: { readonly reason?: string }): boolean => reason === 'ResourceVersionTooLarge';

/** Implements Informer with a reflector loop and an indexed cache. */
export class SharedInformer<T extends KubeObject> implements Informer<T> {
  readonly resource: Resource<T>;
  readonly #options: InformerOptions<T>;
  readonly #dependencies: SharedInformerDependencies;
  readonly #indexer: Indexer<Stored<T>>;
  #handlers: readonly InformerHandlers<T>[] = [];
  readonly #stop = new AbortController();
  readonly #synced = Promise.withResolvers<void>();
  #hasSynced = false;
  #running: Promise<void> | undefined;
  /** The resourceVersion up to which the cache is complete; '' before the first list and after a 410. */
  #resourceVersion = '';
  #failures = 0;

  constructor(resource: Resource<T>, options: InformerOptions<T>, dependencies: SharedInformerDependencies) {
    this.resource = resource;
    this.#options = options;
    this.#dependencies = dependencies;
    this.#indexer = new Indexer();
    for (const [name, values] of Object.entries(options.indexers ?? {})) this.addIndex(name, values);
    // Callers of `synced` still see the rejection; this only prevents an unhandled rejection when there are none.
    this.#synced.promise.catch(() => {});
  }

  get hasSynced(): boolean {
    return this.#hasSynced;
  }

  hasObserved({ metadata }: Stored<T>): boolean {
    return Number(this.#resourceVersion) >= Number(metadata.resourceVersion);
  }

  get(namespace: string, name: string): Stored<T> | undefined {
    return this.#indexer.get(namespace, name);
  }

  list(namespace?: string): readonly Stored<T>[] {
    return this.#indexer.list(namespace);
  }

  byIndex(index: string, value: string): readonly Stored<T>[] {
    return this.#indexer.byIndex(index, value);
  }

  addIndex(name: string, values: (object: Stored<T>) => readonly string[]): void {
    this.#indexer.addIndex(name, (object) => this.#guarded('index', object, () => values(object)) ?? []);
  }

  addHandlers(handlers: InformerHandlers<T>): void {
    this.#handlers = [...this.#handlers, handlers];
    if (handlers.added === undefined) return;
    for (const object of this.#indexer.list()) this.#guarded('handler', object, () => handlers.added?.(object));
  }

  removeHandlers(handlers: InformerHandlers<T>): void {
    this.#handlers = this.#handlers.filter((each) => each !== handlers);
  }

  start(signal: AbortSignal): void {
    if (this.#running !== undefined) return;
    this.#running = this.#run(AbortSignal.any([signal, this.#stop.signal]));
  }

  async synced(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    const { signal } = options;
    if (signal === undefined || this.#hasSynced) return await this.#synced.promise;
    await unlessAborted(this.#synced.promise, signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the informer is disposed'));
    await this.#running;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { client, clock, logger, random } = this.#dependencies;
    let listed = false;
    while (!signal.aborted) {
      try {
        if (!listed) {
          await this.#list(signal);
          listed = true;
        }
        await this.#watch(signal);
      } catch (error) {
        if (signal.aborted) break;
        const gone = isGone(error);
        if (isUnserved(error)) this.#dependencies.onUnserved?.();
        if (!this.#hasSynced && isUnserved(error) && (await isConfirmedUnserved(client, this.resource, { signal })))
          this.#markSyncedEmpty();
        // The watch has missed events, so relist and diff against the cache. Request the latest resourceVersion, because a list
        // at the old one could be rejected again.
        if (gone || (!listed && isTooLargeResourceVersion(error))) this.#resourceVersion = '';
        if (gone || isStorageReadError(error) || (isStatusError(error) && error.code < 500 && error.code !== 429))
          listed = false;
        const delayMs = Math.max(
          backoffMs(this.#failures++, { ...backoff, ...(random === undefined ? {} : { random }) }),
          this.#hasSynced && isUnserved(error) ? UNSERVED_RETRY_MS : 0,
          isStatusError(error) ? (error.status.details?.retryAfterSeconds ?? 0) * 1000 : 0,
        );
        // An expired watch is routine after a server restart or compaction, so it is not a warning.
        logger[this.#failures > 3 && !gone ? 'warn' : 'debug'](
          { resource: this.resource.resource, err: error, delayMs },
          'list or watch failed, retrying',
        );
        await realTime(clock)
          .sleep(delayMs, { signal, kind: 'retry' })
          .catch(() => {});
      }
    }
    this.#synced.reject(signal.reason);
  }

  async #list(signal: AbortSignal): Promise<void> {
    // '0' accepts any state, and '' only the latest. Later lists must not be older than this cache.
    if (this.#hasSynced || this.#dependencies.consistentStart === true)
      return await this.#listAt(this.#resourceVersion, signal);
    const clock = realTime(this.#dependencies.clock);
    const startedMs = clock.monotonic();
    try {
      await this.#listAt('0', signal);
    } catch (error) {
      if (signal.aborted || isStatusError(error) || clock.monotonic() - startedMs < LIST_SLOW_MS) throw error;
      // The server does not paginate at '0', so every retry would be cut off too.
      this.#dependencies.logger.warn(
        { resource: this.resource.resource, err: error },
        'list failed, retrying in pages',
      );
      await this.#listAt('', signal);
    }
  }

  async #listAt(resourceVersion: string, signal: AbortSignal): Promise<void> {
    const options = { ...this.#selection(), resourceVersion, signal };
    let items: Stored<T>[] = [];
    let listedVersion = '';
    for await (const { page, restarted } of listPages(this.#dependencies.client, this.resource, options)) {
      if (restarted) items = [];
      // Transformed at once, so that only one page is in memory at its full size.
      for (const item of page.items) items.push(this.#transform(item));
      listedVersion = page.metadata.resourceVersion ?? '';
    }
    signal.throwIfAborted();
    await this.#replace(items, listedVersion, signal);
  }

  /** Marks the informer as synced and empty. A server of another version may lack the resource, which must not block startup. */
  #markSyncedEmpty(): void {
    const { resource, group, version } = this.resource;
    this.#dependencies.logger.warn({ resource, group, version }, 'the server does not serve this resource');
    this.#hasSynced = true;
    this.#synced.resolve();
  }

  async #replace(items: readonly Stored<T>[], resourceVersion: string, signal: AbortSignal): Promise<void> {
    const gone = new Set(this.#indexer.keys());
    for (const [i, item] of items.entries()) {
      // A relist is applied at once, because it changes few objects and the cache is in use.
      if (!this.#hasSynced && i > 0 && i % OBJECTS_PER_TURN === 0) await nextTurn(undefined, { signal });
      gone.delete(keyOf(item));
      this.#upsert(item);
    }
    for (const key of gone) this.#remove(key);
    this.#resourceVersion = resourceVersion;
    for (const { listed } of this.#handlers) listed?.();
    this.#hasSynced = true;
    this.#synced.resolve();
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const { client, random = Math.random } = this.#dependencies;
    const clock = realTime(this.#dependencies.clock);
    const startedMs = clock.monotonic();
    let events = 0;
    const watch = client.watch(this.resource, {
      ...this.#selection(),
      resourceVersion: this.#resourceVersion,
      allowWatchBookmarks: true,
      timeoutSeconds: Math.round(WATCH_TIMEOUT_SECONDS_MIN * (1 + random())),
      signal,
    });
    for await (const event of watch) {
      events++;
      this.#failures = 0;
      switch (event.type) {
        case 'ADDED':
        case 'MODIFIED':
          this.#upsert(this.#transform(event.object));
          break;
        case 'DELETED':
          this.#remove(keyOf(event.object), event.object);
          break;
        case 'BOOKMARK':
          break;
        default:
          event.type satisfies never;
      }
      this.#resourceVersion = event.object.metadata.resourceVersion ?? this.#resourceVersion;
    }
    if (events > 0 || clock.monotonic() - startedMs >= WATCH_SHORT_MS) this.#failures = 0;
    else throw new Error('the watch closed immediately without any events');
  }

  #selection(): Pick<InformerOptions<T>, 'namespace' | 'labelSelector' | 'fieldSelector' | 'metadataOnly'> {
    const { namespace, labelSelector, fieldSelector, metadataOnly } = this.#options;
    return {
      ...(namespace === undefined ? {} : { namespace }),
      ...(labelSelector === undefined ? {} : { labelSelector }),
      ...(fieldSelector === undefined ? {} : { fieldSelector }),
      ...(metadataOnly === undefined ? {} : { metadataOnly }),
    };
  }

  #transform(received: Stored<T>, previous = this.#indexer.getByKey(keyOf(received))): Stored<T> {
    const object = this.#dependencies.transform?.(received, previous) ?? received;
    return (this.#guarded('transform', object, () => this.#options.transform?.(object)) ?? object) as Stored<T>;
  }

  #upsert(object: Stored<T>): void {
    const old = this.#indexer.getByKey(keyOf(object));
    if (old === undefined || old.metadata.uid !== object.metadata.uid) {
      if (old !== undefined) this.#remove(keyOf(old));
      this.#indexer.set(object);
      for (const { added } of this.#handlers) this.#guarded('handler', object, () => added?.(object));
      return;
    }
    // A relist mostly returns unchanged objects.
    if (old.metadata.resourceVersion === object.metadata.resourceVersion) return;
    this.#indexer.set(object);
    for (const { updated } of this.#handlers) this.#guarded('handler', object, () => updated?.(object, old));
  }

  #remove(key: string, received?: Stored<T>): void {
    const old = this.#indexer.delete(key);
    if (old === undefined) return;
    const last = received === undefined ? old : this.#transform(received, old);
    for (const { deleted } of this.#handlers) this.#guarded('handler', last, () => deleted?.(last));
  }

  /** The error boundary of one object. Without it, the object would end the process or stall the watch, again after each restart. */
  #guarded<R>(callback: 'handler' | 'index' | 'transform', object: KubeObject, call: () => R): R | undefined {
    try {
      return call();
    } catch (error) {
      const fields = { resource: this.resource.resource, key: keyOf(object), callback, err: error };
      this.#dependencies.logger.error(fields, 'failed to process an object');
      return undefined;
    }
  }
}

/** A transform for components that do not read managedFields, which are often half of an object. Mutates the object. */
export function withoutManagedFields<T extends KubeObject>(object: T): T {
  // `delete` would turn the metadata into a hash table, which takes several times the memory.
  const { managedFields, ...metadata } = object.metadata;
  if (managedFields !== undefined) object.metadata = metadata;
  return object;
}

interface GroupList {
  readonly groups?: readonly { readonly versions: readonly { readonly groupVersion: string }[] }[];
}

interface ResourceList {
  readonly resources?: readonly { readonly name: string }[];
}

/**
 * Whether discovery confirms that the server lacks a resource. A 404 alone does not: it may come from a proxy whose API servers are
 * down. Resolves with false if discovery fails.
 */
async function isConfirmedUnserved(
  client: Client,
  resource: Pick<Resource, 'group' | 'version' | 'resource'>,
  options: { readonly signal: AbortSignal },
): Promise<boolean> {
  const apiVersion = apiVersionOf(resource);
  try {
    if (resource.group !== '') {
      const { groups } = (await client.raw('GET', '/apis', options)) as GroupList;
      if (groups === undefined) return false;
      if (!groups.some(({ versions }) => versions.some((each) => each.groupVersion === apiVersion))) return true;
    }
    const path = `/${resource.group === '' ? 'api' : 'apis'}/${apiVersion}`;
    const { resources } = (await client.raw('GET', path, options)) as ResourceList;
    return resources?.every(({ name }) => name !== resource.resource) === true;
  } catch {
    return false;
  }
}
