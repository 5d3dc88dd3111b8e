/** Reads from a watch cache at the revision that a request asks for. */
import { newBadRequest, newExpired } from '@naru/api';
import { isEtcdError } from '@naru/etcd';
import type { LongWork } from '@naru/component';
import type { CachedObject, SelectableFields } from '../../cache/cached-object.ts';
import { newCachedObject } from '../../cache/cached-object.ts';
import type { StoreFeed } from '../../cache/store-feed.ts';
import { parseKey, type CachePage, type PageOptions, type WatchCache } from '../../cache/watch-cache.ts';
import { CorruptObjectError, newStorageReadError } from '../../storage/corrupt-object.ts';
import { readObject, spliceRevision } from '../../storage/object-codec.ts';
import type { ObjectStore } from '../../storage/object-store.ts';
import { scanRange, type RangeItem } from '../../storage/range-scan.ts';
import {
  decodeContinue,
  encodeContinue,
  expiredContinue,
  predicateOf,
  scopeOf,
  type ListOptions,
} from './list-options.ts';
import type { ObjectConverter } from '../negotiation/object-converter.ts';

export interface ListResult {
  readonly objects: readonly CachedObject[];
  readonly revision: number;
  readonly continue: string | undefined;
  /** Undefined on the last page, and when selectors make the count unknown. */
  readonly remainingItemCount: number | undefined;
}

interface ListSource {
  readonly cache: WatchCache;
  readonly namespace: string;
  readonly selectable: SelectableFields;
  /** A selector is matched against every object, which is long work. */
  readonly work: LongWork;
}

export class CacheReads {
  readonly #feed: StoreFeed;
  readonly #store: ObjectStore;

  constructor(feed: StoreFeed, store: ObjectStore) {
    this.#feed = feed;
    this.#store = store;
  }

  /**
   * Resolves when the caches have reached `resourceVersion`. Undefined means the store's current revision (a consistent read),
   * and 0 means any revision.
   */
  async waitFor(resourceVersion: number | undefined): Promise<void> {
    if (resourceVersion === 0 && this.#feed.synced) return;
    await this.#feed.waitFor(resourceVersion ?? (await this.#feed.storeRevision()));
  }

  /** Resolves when a watch can resume from the revision. @throws StatusError Expired. */
  async checkWatchStart(resourceVersion: number): Promise<void> {
    await this.#feed.checkWatchStart(resourceVersion);
  }

  get revision(): number {
    return this.#feed.revision;
  }

  async list(source: ListSource, options: ListOptions): Promise<ListResult> {
    const { cache, namespace, work } = source;
    const matches = predicateOf(options, '');
    // As upstream, a list with resourceVersion=0 ignores the limit, because it is served from memory.
    const limit = options.resourceVersion === 0 && options.continue === '' ? 0 : options.limit;
    const page = { ...scopeOf(options, namespace, cache.triggerFields), limit, matches };
    if (options.continue !== '') {
      if (options.resourceVersion !== undefined && options.resourceVersion !== 0)
        throw newBadRequest('specifying resource version is not allowed when using continue');
      const { revision, startKey } = decodeContinue(options.continue, cache.prefix);
      if (revision > 0) return await this.#listAt(source, revision, { ...page, startKey });
      return await this.#whenCurrent(work, undefined, () => this.#page(cache, { ...page, startKey }));
    }
    if (!isExact(options)) return await this.#whenCurrent(work, options.resourceVersion, () => this.#page(cache, page));
    const revision = options.resourceVersion ?? 0;
    // If nothing has changed since, the current state is the state at that revision.
    const unchanged = await this.#whenCurrent(work, revision, () =>
      revision < cache.changedRevision ? undefined : this.#page(cache, page, revision),
    );
    return unchanged ?? (await this.#listAt(source, revision, page));
  }

  /** Reads in a time slice once the caches have reached `resourceVersion`. They may lose sync while it waits for the slice. */
  async #whenCurrent<T>(work: LongWork, resourceVersion: number | undefined, read: () => T): Promise<T> {
    for (;;) {
      await this.waitFor(resourceVersion);
      const result = await work.call(() => this.#feed.synced && { value: read() });
      if (result !== false) return result.value;
    }
  }

  /** Lists a version that needs conversion. Selectors apply to the converted objects. */
  async listConverted(converter: ObjectConverter, source: ListSource, options: ListOptions): Promise<ListResult> {
    const matches = predicateOf(options, '');
    const { requirements = [] } = options.fieldSelector ?? {};
    // Conversion preserves names and namespaces, so selectors on them can be applied first.
    if (options.labelSelector === undefined && requirements.every(({ field }) => field.startsWith('metadata.'))) {
      const list = await this.list(source, options);
      return { ...list, objects: await converter.objects(list.objects) };
    }
    const everything = { ...options, labelSelector: undefined, fieldSelector: undefined, limit: 0 };
    const all = await this.list(source, everything);
    const objects = (await converter.objects(all.objects)).filter((each) => matches?.(each) ?? true);
    const isWhole = options.resourceVersion === 0 && options.continue === '';
    const next = isWhole || options.limit === 0 ? undefined : objects[options.limit];
    if (next === undefined) return { ...all, objects };
    const { revision } = all;
    return {
      objects: objects.slice(0, options.limit),
      revision,
      continue: encodeContinue({ revision, startKey: next.key }, source.cache.prefix),
      remainingItemCount: undefined,
    };
  }

  /** A page of the current state, which is the store's at `revision`. */
  #page(cache: WatchCache, options: PageOptions, revision = this.#feed.revision): ListResult {
    const { objects, nextKey, remaining } = cache.page(options);
    if (nextKey === undefined) return { objects, revision, continue: undefined, remainingItemCount: undefined };
    cache.keepSnapshot(revision);
    return {
      objects,
      revision,
      continue: encodeContinue({ revision, startKey: nextKey }, cache.prefix),
      remainingItemCount: options.matches === undefined ? remaining : undefined,
    };
  }

  async #listAt({ cache, selectable, work }: ListSource, revision: number, options: PageOptions): Promise<ListResult> {
    const page =
      (await work.call(() => cache.snapshotPage(revision, options))) ??
      (await this.#storePage(cache, revision, options, selectable));
    const { objects, nextKey, remaining } = page;
    return {
      objects,
      revision,
      continue: nextKey === undefined ? undefined : encodeContinue({ revision, startKey: nextKey }, cache.prefix),
      remainingItemCount: nextKey === undefined || options.matches !== undefined ? undefined : remaining,
    };
  }

  /** Reads a page at a past revision from the store, when the cache has no snapshot of it. */
  async #storePage(
    cache: WatchCache,
    revision: number,
    options: PageOptions,
    selectable: SelectableFields,
  ): Promise<CachePage> {
    const scope = options.namespace === '' ? cache.prefix : `${cache.prefix}${options.namespace}/`;
    const objects: CachedObject[] = [];
    const start = options.startKey !== undefined && options.startKey > scope ? options.startKey : scope;
    try {
      for await (const { items, count } of scanRange(this.#store, scope, { start, revision })) {
        for (const [i, item] of items.entries()) {
          if (options.name !== undefined && parseKey(cache.prefix, item.key).name !== options.name) continue;
          const object = pastObject(cache, item, selectable);
          if (options.matches !== undefined && !options.matches(object)) continue;
          objects.push(object);
          const remaining = count - i - 1;
          if (objects.length === options.limit && remaining > 0)
            return { objects, nextKey: `${item.key}\0`, remaining };
        }
      }
      return { objects, nextKey: undefined, remaining: 0 };
    } catch (error) {
      if (error instanceof CorruptObjectError) throw newStorageReadError([error]);
      // A revision that the store has not reached comes from before a restore.
      if (!isEtcdError(error, 'compacted') && !isEtcdError(error, 'futureRevision')) throw error;
      throw options.startKey === undefined
        ? newExpired(`The resourceVersion for the provided list is too old.`)
        : expiredContinue(options.startKey, cache.prefix);
    }
  }
}

/** Converts an item from the store's history. An unchanged object reuses its cache entry, to avoid a copy. */
function pastObject(cache: WatchCache, item: RangeItem, selectable: SelectableFields): CachedObject {
  const { key, value, modRevision } = item;
  if (value instanceof CorruptObjectError) throw value;
  const cached = cache.get(key);
  if (cached?.revision === modRevision) return cached;
  const parsed = readObject(key, item);
  return newCachedObject(key, modRevision, spliceRevision(value, modRevision), parsed, selectable);
}

/** Whether a list must be at exactly its resourceVersion. A limit without resourceVersionMatch also implies that. */
function isExact(options: ListOptions): boolean {
  const { resourceVersion, resourceVersionMatch, limit } = options;
  if (resourceVersion === undefined || resourceVersion === 0) return false;
  return resourceVersionMatch === 'Exact' || (resourceVersionMatch === '' && limit > 0);
}
