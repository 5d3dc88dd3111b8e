/**
 * Keeps all watch caches in sync with the store. It opens a single watch on all keys, and lists all resources in one scan beside it.
 * That watch sees every write, so its last event gives the revision that all caches have reached. A consistent read compares this
 * with the store's revision and needs no progress notification.
 *
 * After a restore, the store's history differs from the caches'. Three signs of that each cause a relist: a different cluster ID,
 * a revision below the caches', or a different event at the caches' revision, which every new watch replays for this purpose.
 */
import { backoffMs, startTimeout, unlessAborted, type Cancel, type Clock, type Logger } from '@naru/component';
import { isEtcdError, type ResponseHeader, type WatchEvent } from '@naru/etcd';
import type { EtcdClient } from '@naru/etcd-client';
import { newExpired, newStatusError } from '@naru/api';
import type { CorruptObjectError } from '../storage/corrupt-object.ts';
import type { ObjectStore } from '../storage/object-store.ts';
import type { RangeItem } from '../storage/range-scan.ts';
import type { HistoryLimit } from './history-limit.ts';
import { Listing, type LookUp } from './listing.ts';
import type { WatchCache } from './watch-cache.ts';

/** How long a read waits for the caches to reach its revision. */
const WAIT_MS = 3000;
/**
 * Consecutive watches that may fail to deliver a backlog before the caches are relisted. etcd may never assemble a huge backlog.
 */
const STALLED_WATCHES_MAX = 3;
/** Events are batched only after a flush to at least this many watchers. */
const PAUSE_WATCHERS_MIN = 64;
/** Maximum delay that batching adds to an event. */
const PAUSE_MS_MAX = 25;

export interface StoreFeedOptions {
  readonly client: Pick<EtcdClient, 'watch'>;
  readonly store: Pick<ObjectStore, 'range' | 'open' | 'readHeader' | 'currentHeader'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  /** `--etcd-prefix`; default /registry. */
  readonly etcdPrefix?: string;
  readonly historyLimit?: HistoryLimit | undefined;
}

interface Waiter {
  readonly revision: number;
  readonly resolve: () => void;
  readonly timeOut: () => void;
}

export class StoreFeed {
  readonly #options: StoreFeedOptions;
  readonly #prefix: string;
  /** Caches by key prefix, which is the first two or three segments of a key. */
  readonly #caches = new Map<string, WatchCache>();
  /** The lists in progress, of all caches or of a new one. */
  readonly #listings = new Set<Listing>();
  #revision = 0;
  #synced = false;
  #whenSynced = Promise.withResolvers<void>();
  /** Aborts when the caches lose sync. Each relist creates a new controller. */
  #generation = new AbortController();
  #clusterId = 0n;
  /** The first event of the newest revision that the watch delivered. */
  #lastEvent: WatchEvent | undefined;
  /** The highest revision that was served before a restore discarded it. */
  #discardedRevision = 0;
  /** Counts the watches started at `revision` while the store was ahead, to detect a stalled watch. */
  #attempts = { revision: 0, count: 0 };
  #waiters: Waiter[] = [];
  /** Caches whose watchers may have events to flush. */
  readonly #touched = new Set<WatchCache>();
  /** Set while flushing is paused. */
  #cancelPause: Cancel | undefined;
  #stopped = false;

  constructor(options: StoreFeedOptions) {
    this.#options = options;
    this.#prefix = `${options.etcdPrefix ?? '/registry'}/`;
  }

  /** Registers a cache. Call this before `run`. */
  add(cache: WatchCache): void {
    this.#caches.set(cache.prefix, cache);
  }

  /**
   * Lists a new cache while the feed runs, then swaps it in for the cache with the same prefix and ends that cache's watches.
   * Calls for one prefix must not overlap.
   * @throws any error of the store.
   */
  async fill(cache: WatchCache, signal: AbortSignal): Promise<void> {
    const { prefix } = cache;
    for (;;) {
      await this.untilSynced(signal);
      const generation = this.#generation.signal;
      try {
        await this.#load([cache], AbortSignal.any([signal, generation]), () => {
          this.#caches.get(prefix)?.endWatches();
          this.#caches.set(prefix, cache);
        });
        return;
      } catch (error) {
        if (!generation.aborted || signal.aborted) throw error;
      }
    }
  }

  /** Unregisters a cache and ends its watches. */
  remove(cache: WatchCache): void {
    if (this.#caches.get(cache.prefix) === cache) this.#caches.delete(cache.prefix);
    cache.endWatches();
  }

  /** While `synced`, every change up to this revision is in the caches and was given to their watches. */
  get revision(): number {
    return this.#revision;
  }

  get synced(): boolean {
    return this.#synced;
  }

  /** Resolves when the caches have synced, without a timeout. @throws the signal's reason. */
  async untilSynced(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    if (!this.#synced) await unlessAborted(this.#whenSynced.promise, signal);
  }

  /** The store's revision, by a linearizable read. Starts a relist if it shows that the store was restored. */
  async storeRevision(): Promise<number> {
    return await this.#checkedRevision(async () => await this.#options.store.currentHeader());
  }

  async #checkedRevision(read: () => Promise<ResponseHeader>): Promise<number> {
    // The store had this revision before the read began, so a linearizable read cannot be older.
    const reached = this.#revision;
    const generation = this.#synced ? this.#generation.signal : undefined;
    const { revision, clusterId } = await read();
    if (generation?.aborted !== false) return revision;
    if (clusterId !== this.#clusterId) this.#discardHistory('the cluster ID changed');
    else if (revision < reached) this.#discardHistory('the revision decreased');
    return revision;
  }

  #discardHistory(reason: string): void {
    if (!this.#synced) return;
    this.#options.logger.warn({ reason, revision: this.#revision }, 'the store was restored, rebuilding the caches');
    this.#discardedRevision = Math.max(this.#discardedRevision, this.#revision);
    this.rebuild();
  }

  /** Ends all watches with 410, and lists the store again. */
  rebuild(): void {
    if (!this.#synced) return;
    this.#synced = false;
    this.#whenSynced = Promise.withResolvers();
    this.#generation.abort();
    for (const cache of this.#caches.values()) cache.expire();
  }

  /**
   * Resolves when a watch can start from `revision`.
   * @throws StatusError Expired for a revision from before a restore: the watch would silently skip all changes up to it.
   */
  async checkWatchStart(revision: number): Promise<void> {
    await this.waitFor(0);
    if (revision <= this.#revision || revision > this.#discardedRevision) return;
    const current = await this.storeRevision();
    await this.waitFor(0);
    if (revision > current) throw newExpired(`resource version ${revision} is from before the store was restored`);
  }

  /**
   * Resolves when the caches have reached `revision`.
   * @throws StatusError Timeout when that takes too long, or once the feed has stopped.
   */
  async waitFor(revision: number): Promise<void> {
    if (this.#synced && this.#revision >= revision) return;
    if (this.#stopped) throw tooLargeResourceVersion(revision, this.#revision);
    await new Promise<void>((resolve, reject) => {
      const waiter: Waiter = {
        revision,
        resolve: () => {
          cancel();
          resolve();
        },
        timeOut: () => {
          cancel();
          this.#waiters = this.#waiters.filter((each) => each !== waiter);
          reject(tooLargeResourceVersion(revision, this.#revision));
        },
      };
      const cancel = startTimeout(WAIT_MS, waiter.timeOut, this.#options.clock);
      this.#waiters.push(waiter);
    });
  }

  /** Lists and watches until the signal aborts, through every failure of the store. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger, random } = this.#options;
    let failures = 0;
    while (!signal.aborted) {
      try {
        if (this.#synced) await this.#checkResumable(signal);
        const onProgress = (): void => {
          if (this.#synced) failures = 0;
        };
        if (this.#synced) await this.#watch(AbortSignal.any([signal, this.#generation.signal]), onProgress);
        else await this.#listAndWatch(signal, onProgress);
      } catch (error) {
        if (signal.aborted) break;
        if (isEtcdError(error, 'compacted')) this.rebuild();
        logger.warn({ err: error, revision: this.#revision }, 'store watch ended');
      }
      if (signal.aborted) break;
      await clock
        .sleep(backoffMs(failures++, { baseMs: 20, maxMs: 2000, jitter: 0.5, random }), { signal })
        .catch(() => undefined);
    }
    this.#stopped = true;
    this.#cancelPause?.();
    for (const waiter of this.#waiters) waiter.timeOut();
    for (const cache of this.#caches.values()) cache.endWatches();
  }

  /** Starts a relist if a watch cannot bring the caches up to date. */
  async #checkResumable(signal: AbortSignal): Promise<void> {
    const { store, logger } = this.#options;
    const current = await this.#checkedRevision(async () => await store.readHeader({ signal }));
    const revision = this.#revision;
    if (current <= revision) return;
    this.#attempts = { revision, count: this.#attempts.revision === revision ? this.#attempts.count + 1 : 1 };
    if (this.#attempts.count <= STALLED_WATCHES_MAX) return;
    logger.warn({ revision, current }, 'the store watch is stalled, rebuilding the caches');
    this.rebuild();
  }

  /** Lasts as long as the watch. If the list or the watch fails, the other ends too. */
  async #listAndWatch(signal: AbortSignal, onProgress: () => void): Promise<void> {
    const { logger, store } = this.#options;
    const { revision, clusterId } = await store.readHeader({ signal });
    this.#clusterId = clusterId;
    this.#lastEvent = undefined;
    this.#generation = new AbortController();
    // The revision can decrease here, if the store was restored from a backup.
    this.#revision = revision;
    const end = new AbortController();
    const both = AbortSignal.any([signal, this.#generation.signal, end.signal]);
    const caches = [...this.#caches.values()];
    const listed = this.#load(caches, both, () => {
      this.#synced = true;
      this.#whenSynced.resolve();
      this.#advance(this.#revision);
      onProgress();
      const count = caches.reduce((sum, cache) => sum + cache.size, 0);
      logger.info({ revision: this.#revision, count }, 'listed the store');
    });
    const watched = this.#watch(both, onProgress);
    try {
      await Promise.race([watched, listed.then(async () => await watched)]);
    } finally {
      end.abort();
      await Promise.allSettled([listed, watched]);
    }
  }

  /** Loads caches while the watch runs. `onLoaded` is called before any further event. */
  async #load(caches: readonly WatchCache[], signal: AbortSignal, onLoaded: () => void): Promise<void> {
    const listing = new Listing(caches, this.#revision, this.#lookUp);
    this.#listings.add(listing);
    try {
      await listing.read(this.#options.store, signal);
      signal.throwIfAborted();
      listing.finish();
      for (const cache of caches) for (const error of cache.readErrors({ namespace: '' })) this.#logUnreadable(error);
      onLoaded();
    } finally {
      this.#listings.delete(listing);
    }
  }

  #logUnreadable({ key, description }: CorruptObjectError): void {
    this.#options.logger.error({ key, reason: description }, 'cannot read a stored object');
  }

  async #watch(signal: AbortSignal, onProgress: () => void): Promise<void> {
    const everything = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
    const stream = this.#options.client.watch(
      { ...everything, startRevision: this.#revision, progressNotify: true, fragment: true },
      { signal },
    );
    let expected = this.#lastEvent?.kv.modRevision === this.#revision ? this.#lastEvent : undefined;
    let pending: readonly WatchEvent[] = [];
    for await (const response of stream) {
      if (signal.aborted) return;
      if (response.canceled) {
        if (response.compactRevision > 0) this.rebuild();
        throw new Error(`watch canceled: ${response.cancelReason}`);
      }
      // An etcd proxy may omit the cluster ID.
      const { clusterId } = response.header;
      if (clusterId !== 0n && clusterId !== this.#clusterId) return this.#discardHistory('the cluster ID changed');
      onProgress();
      const events = pending.length === 0 ? response.events : pending.concat(response.events);
      const [first] = events;
      // A response without events is a progress notification or the `created` response, whose revision does not indicate
      // progress.
      if (first === undefined) {
        if (!response.created && response.watchId !== -1) this.#advance(response.header.revision);
        continue;
      }
      if (expected !== undefined && !isSameEvent(first, expected)) return this.#discardHistory('the history differs');
      expected = undefined;
      // etcd fragments a backlog of many revisions; only the last of them may continue in the next response.
      const complete = response.fragment ? lastRevisionStart(events) : events.length;
      pending = events.slice(complete);
      if (complete === 0) continue;
      const whole = events.slice(0, complete);
      this.#lastEvent = whole[lastRevisionStart(whole)];
      this.apply(whole);
    }
  }

  /** Applies events in revision order and advances the feed to the last event's revision. */
  apply(events: readonly WatchEvent[]): void {
    let revision = this.#revision;
    for (const event of events) {
      revision = event.kv.modRevision;
      if (revision <= this.#revision) continue;
      const key = event.kv.key.toString();
      for (const listing of this.#listings) listing.change(key, () => this.#itemOf(key, event));
      const cache = this.#synced ? this.#lookUp(this.#caches, key) : undefined;
      if (cache === undefined) continue;
      this.#applyTo(cache, event, key);
      this.#touched.add(cache);
    }
    this.#advance(revision);
    this.#flush();
    this.#options.historyLimit?.enforce(events, this.#caches);
  }

  #applyTo(cache: WatchCache, { type, kv }: WatchEvent, key: string): void {
    if (type === 'DELETE') return cache.delete(key, kv.modRevision);
    cache.put(key, this.#options.store.open(key, kv), kv.modRevision);
    const error = cache.readError(key);
    if (error !== undefined) this.#logUnreadable(error);
  }

  /**
   * Flushes pending events to watchers. After a flush to many watchers, flushing pauses for as long as that one took. This
   * batches each watcher's events into one write and leaves half of the time for other work.
   */
  #flush(): void {
    if (this.#cancelPause !== undefined) return;
    const { clock } = this.#options;
    const begun = clock.monotonic();
    let watchers = 0;
    for (const cache of this.#touched) watchers += cache.flush();
    this.#touched.clear();
    if (watchers < PAUSE_WATCHERS_MIN) return;
    const resume = (): void => {
      this.#cancelPause = undefined;
      this.#flush();
    };
    // Measure the duration after this event loop turn, because the socket writes happen at its end.
    this.#cancelPause = clock.after(0, () => {
      this.#cancelPause = clock.after(Math.min(clock.monotonic() - begun, PAUSE_MS_MAX), resume);
    });
  }

  #itemOf(key: string, { type, kv }: WatchEvent): RangeItem | undefined {
    if (type === 'DELETE') return undefined;
    return { key, value: this.#options.store.open(key, kv), modRevision: kv.modRevision };
  }

  #advance(revision: number): void {
    if (revision > this.#revision) this.#revision = revision;
    for (const listing of this.#listings) listing.advance(this.#revision);
    if (!this.#synced || this.#waiters.length === 0) return;
    const ready = this.#waiters.filter((each) => each.revision <= this.#revision);
    if (ready.length === 0) return;
    this.#waiters = this.#waiters.filter((each) => each.revision > this.#revision);
    for (const waiter of ready) waiter.resolve();
  }

  readonly #lookUp: LookUp = (byPrefix, key) => {
    if (!key.startsWith(this.#prefix)) return undefined;
    const first = key.indexOf('/', this.#prefix.length);
    if (first === -1) return undefined;
    const entry = byPrefix.get(key.slice(0, first + 1));
    if (entry !== undefined) return entry;
    const second = key.indexOf('/', first + 1);
    return second === -1 ? undefined : byPrefix.get(key.slice(0, second + 1));
  };
}

/** Index of the first event that has the last event's revision. */
function lastRevisionStart(events: readonly WatchEvent[]): number {
  const revision = events.at(-1)?.kv.modRevision;
  return events.findLastIndex(({ kv }) => kv.modRevision !== revision) + 1;
}

function isSameEvent({ type, kv }: WatchEvent, other: WatchEvent): boolean {
  const { key, value, modRevision } = other.kv;
  return type === other.type && kv.modRevision === modRevision && kv.key.equals(key) && kv.value.equals(value);
}

/** The 504 for a read whose resourceVersion the caches did not reach in time. */
function tooLargeResourceVersion(requested: number, current: number): Error {
  return newStatusError('Timeout', `Timeout: Too large resource version: ${requested}, current: ${current}`, {
    causes: [{ reason: 'ResourceVersionTooLarge', message: 'Too large resource version' }],
    retryAfterSeconds: 1,
  });
}
