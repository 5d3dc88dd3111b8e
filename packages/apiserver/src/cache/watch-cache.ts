/**
 * The watch cache of one resource: every object's bytes by key, and a bounded history of events from which watches resume.
 * Changes arrive in revision order. All operations are synchronous.
 *
 * An unreadable value is neither served nor treated as deleted. Lists and watches that cover its key fail until it is deleted or
 * overwritten. `get` and `lastReadable` keep its last readable version for the server's own use, as an informer would.
 */
import { getOrInsert, newExpired, parseJson, type Stored, type UnstructuredObject } from '@naru/api';
import sortedBtree from 'sorted-btree';
import { firstIndex } from '@naru/component/order';
import { CorruptObjectError, newStorageReadError } from '../storage/corrupt-object.ts';
import { readObject, spliceRevision } from '../storage/object-codec.ts';
import { prefixEnd } from '../storage/keys.ts';
import type { RangeItem } from '../storage/range-scan.ts';
import { CacheEvent, deletionOf, encodePut, type CacheEventType } from './cache-event.ts';
import { newCachedObject, type CachedObject, type SelectableFields } from './cached-object.ts';
import type { CacheWatcher } from './cache-watcher.ts';
import { FieldIndex } from './field-index.ts';
import type { LargeObjectFile } from './large-object-file.ts';
import { OwnWrites } from './own-writes.ts';
import { covers, WatcherIndex, type WatchScope } from './watcher-index.ts';

// The package is CommonJS: its default export is a property of the module.
const BTree = sortedBtree.default;
type Tree = InstanceType<typeof BTree<string, CachedObject>>;

const compareKeys = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

/** Changes kept for watches to resume from. */
const HISTORY_EVENTS_MAX = 16_384;
/** Bytes of changes kept for watches to resume from. */
const HISTORY_BYTES_MAX = 64 * 1024 * 1024;
/** The memory of an event in addition to its object's bytes. */
const EVENT_OVERHEAD_BYTES = 1024;
/** Older events are evicted until HISTORY_EVENTS_MIN remain (upstream's eventFreshDuration and minimum capacity). */
const HISTORY_FRESH_MS = 75_000;
const HISTORY_EVENTS_MIN = 100;
/** Maximum snapshots kept for continuing paginated lists. */
const SNAPSHOTS_MAX = 16;
/** A snapshot holds on to replaced objects. After this many bytes of changes between two pages, the rest is read from the store. */
const SNAPSHOT_CHANGED_BYTES_MAX = 32 * 1024 * 1024;
/** Below the default compaction interval, so that the store decides when a continue token expires, however often it is used. */
const SNAPSHOT_AGE_MS_MAX = 240_000;

export interface WatchCacheOptions {
  /** The key prefix of the resource's objects, with a trailing slash. */
  readonly prefix: string;
  readonly selectableFields?: SelectableFields;
  /** Fields that objects and watchers are indexed by, such as spec.nodeName. An event reaches only the watchers of its field value. */
  readonly triggerFields?: readonly string[];
  /** Whether watchers may convert objects before they apply selectors. */
  readonly mayConvert?: boolean;
  /** Default: all objects stay in memory. */
  readonly largeObjects?: LargeObjectFile | undefined;
  readonly historyEventsMax?: number;
  readonly historyBytesMax?: number;
  /**
   * Called for every object and every change, in order. After a relist, it receives the resulting state instead of the missed
   * events.
   */
  readonly onChange?: ((type: CacheEventType, object: Stored<UnstructuredObject>) => void) | undefined;
}

/** A page of objects in key order. */
export interface CachePage {
  readonly objects: CachedObject[];
  /** The first key of the next page; undefined on the last page. */
  readonly nextKey: string | undefined;
  /** Number of objects from `nextKey` on. Not counted for a page with selectors. */
  readonly remaining: number;
}

export interface PageOptions {
  readonly namespace: string;
  /** The first key of the page. Default: the namespace's first key. */
  readonly startKey?: string | undefined;
  /** Maximum number of objects; 0 means no limit. */
  readonly limit: number;
  readonly matches?: ((object: CachedObject) => boolean) | undefined;
  /** The only name that `matches` accepts, if any. Objects with other names are then not read, and may be unreadable. */
  readonly name?: string | undefined;
  /** A trigger field and the only value of it that `matches` accepts, if any. */
  readonly trigger?: WatchScope['trigger'];
}

/** Replaces a cache's contents page by page, so that old and new are never both in memory. */
export interface CacheLoader {
  add(items: Iterable<RangeItem>): void;
  remove(key: string): void;
  /** Removes the objects that were not added. The cache then equals the store's state at `revision`. */
  finish(revision: number): void;
}

export interface StartedWatch {
  /** Iterating throws StatusError Expired if the next event has been evicted in the meantime. */
  readonly missed: IteratorObject<CacheEvent>;
  readonly remove: () => void;
}

interface KeptSnapshot {
  readonly tree: Tree;
  /** The size of the objects that were replaced or deleted since a page was last read. */
  changedBytes: number;
  /** Time of the first `evictStale` call since the snapshot was taken. */
  keptSinceMs?: number;
  /** Time of the first `evictStale` call since a page of the snapshot was last read. */
  unusedSinceMs?: number | undefined;
}

export class WatchCache {
  readonly prefix: string;
  readonly triggerFields: readonly string[];
  readonly ownWrites = new OwnWrites();
  readonly #indexes: ReadonlyMap<string, FieldIndex>;
  readonly #selectable: SelectableFields;
  readonly #watchers: WatcherIndex;
  readonly #historyEventsMax: number;
  readonly #historyBytesMax: number;
  readonly #onChange: WatchCacheOptions['onChange'];
  readonly #largeObjects: LargeObjectFile | undefined;
  readonly #mayConvert: boolean;
  readonly #objects = new Map<string, CachedObject>();
  readonly #tree: Tree = new BTree(undefined, compareKeys);
  readonly #unreadable = new Map<string, CorruptObjectError>();
  readonly #parsed = new WeakMap<CachedObject, Stored<UnstructuredObject>>();
  /** Invariant: holds every change after #windowStart, in order. */
  #history: (CacheEvent | undefined)[] = [];
  #historyStart = 0;
  #historyBytes = 0;
  #sizeBytes = 0;
  #diskBytes = 0;
  #windowStart = 0;
  #changedRevision = 0;
  /** The value of #changedRevision at each recent `evictStale` call, used to date events. */
  #marks: readonly { readonly ms: number; readonly revision: number }[] = [];
  readonly #snapshots = new Map<number, KeptSnapshot>();

  constructor(options: WatchCacheOptions) {
    this.prefix = options.prefix;
    this.#selectable = options.selectableFields ?? {};
    this.triggerFields = options.triggerFields ?? [];
    this.#indexes = new Map(this.triggerFields.map((field) => [field, new FieldIndex(field)]));
    this.#watchers = new WatcherIndex(this.triggerFields);
    this.#historyEventsMax = options.historyEventsMax ?? HISTORY_EVENTS_MAX;
    this.#historyBytesMax = options.historyBytesMax ?? HISTORY_BYTES_MAX;
    this.#onChange = options.onChange;
    this.#largeObjects = options.largeObjects;
    this.#mayConvert = options.mayConvert ?? false;
  }

  get size(): number {
    return this.#objects.size;
  }

  /** The size of the current objects' JSON. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** The part of `sizeBytes` that is on disk. */
  get diskBytes(): number {
    return this.#diskBytes;
  }

  /** The estimated memory of the events that watches can resume from. */
  get historyBytes(): number {
    return this.#historyBytes + (this.#history.length - this.#historyStart) * EVENT_OVERHEAD_BYTES;
  }

  /** Revision of the last change, or of the last relist. */
  get changedRevision(): number {
    return this.#changedRevision;
  }

  get watcherCount(): number {
    return this.#watchers.size;
  }

  /** The last readable version of the object. */
  get(key: string): CachedObject | undefined {
    return this.#objects.get(key);
  }

  /** Why the key's current value cannot be read; undefined if it can, or does not exist. */
  readError(key: string): CorruptObjectError | undefined {
    return this.#unreadable.get(key);
  }

  /** The unreadable objects in a scope. */
  readErrors(scope: WatchScope): CorruptObjectError[] {
    if (this.#unreadable.size === 0) return [];
    return [...this.#unreadable.values()].filter(({ key }) => covers(scope, parseKey(this.prefix, key)));
  }

  /**
   * Returns the parsed object, memoized while it stays cached, for kinds that the server reads often. Do not mutate the result.
   */
  parsed(object: CachedObject): Stored<UnstructuredObject> {
    return getOrInsert(this.#parsed, object, () => parseBytes(object));
  }

  /** Replaces the contents with the store's state at `revision`. */
  replace(items: Iterable<RangeItem>, revision: number): void {
    const loader = this.load();
    loader.add(items);
    loader.finish(revision);
  }

  /** Begins to replace the contents. Lists and watches must not be served until the loader has finished. */
  load(): CacheLoader {
    this.expire();
    const gone = new Set([...this.#objects.keys(), ...this.#unreadable.keys()]);
    const remove = (key: string): void => {
      this.#unreadable.delete(key);
      this.#remove(key);
    };
    return {
      remove,
      add: (items) => {
        for (const item of items) {
          gone.delete(item.key);
          this.#unreadable.delete(item.key);
          this.#set(item, (value) => spliceRevision(value, item.modRevision));
        }
      },
      finish: (revision) => {
        this.ownWrites.clear();
        for (const key of gone) remove(key);
        this.#clearHistory(revision);
      },
    };
  }

  /** Ends all watches with 410, so that their clients relist. Called when events were missed or the store was restored. */
  expire(): void {
    this.#watchers.fail(newExpired('too old resource version: the watch cache is being rebuilt'));
    this.#snapshots.clear();
  }

  /** Discards the event history, so that watches cannot resume from before `revision`. */
  #clearHistory(revision: number): void {
    this.#marks = [];
    this.#history = [];
    this.#historyStart = 0;
    this.#historyBytes = 0;
    this.#windowStart = revision;
    this.#changedRevision = revision;
  }

  /** Caches the object, or records that it is unreadable. `encode` gives its bytes with the resourceVersion. */
  #set(item: RangeItem, encode: (value: Buffer) => Buffer): CachedObject | CorruptObjectError {
    const { key, value, modRevision } = item;
    const previous = this.#objects.get(key);
    try {
      if (value instanceof CorruptObjectError) throw value;
      const parsed = this.ownWrites.takePut(key, value, modRevision) ?? readObject(key, item);
      const object = newCachedObject(key, modRevision, encode(value), parsed, this.#selectable, previous);
      const kept = this.#largeObjects?.keep(object) ?? object;
      this.#objects.set(key, kept);
      this.#onChange?.(previous === undefined ? 'ADDED' : 'MODIFIED', parsed);
      this.#tree.set(key, kept);
      for (const index of this.#indexes.values()) index.update(previous, object);
      this.#sizeBytes += kept.size;
      if (kept.isOnDisk) this.#diskBytes += kept.size;
      if (previous !== undefined) this.#retire(previous);
      return object;
    } catch (error) {
      // Indexes and observers throw on an object whose fields have the wrong types.
      const corrupt =
        error instanceof CorruptObjectError ? error : new CorruptObjectError(item, 'undecodable', String(error));
      if (previous === undefined) this.#objects.delete(key);
      else this.#objects.set(key, previous);
      this.#unreadable.set(key, corrupt);
      return corrupt;
    }
  }

  /** Accounts for a version that is no longer current. */
  #retire({ size, isOnDisk }: CachedObject): void {
    this.#sizeBytes -= size;
    if (isOnDisk) this.#diskBytes -= size;
    else
      for (const [revision, snapshot] of this.#snapshots) {
        snapshot.changedBytes += size;
        if (snapshot.changedBytes > SNAPSHOT_CHANGED_BYTES_MAX) this.#snapshots.delete(revision);
      }
  }

  #remove(key: string): CachedObject | undefined {
    const previous = this.#objects.get(key);
    if (previous === undefined) return undefined;
    this.#objects.delete(key);
    this.#tree.delete(key);
    this.#retire(previous);
    for (const index of this.#indexes.values()) index.update(previous, undefined);
    const own = this.ownWrites.takeDelete(key, previous.revision);
    this.#onChange?.('DELETED', own ?? parseBytes(previous));
    return previous;
  }

  put(key: string, value: RangeItem['value'], revision: number): void {
    const previous = this.#objects.get(key);
    const type = previous === undefined ? 'ADDED' : 'MODIFIED';
    const wasUnreadable = this.#unreadable.delete(key);
    let frame: Buffer | undefined;
    const object = this.#set({ key, value, modRevision: revision }, (stored) => {
      const encoded = encodePut(type, stored, revision);
      ({ frame } = encoded);
      return encoded.bytes;
    });
    if (object instanceof CorruptObjectError) {
      this.#changedRevision = revision;
      const place = parseKey(this.prefix, key);
      this.#watchers.fail(newStorageReadError([object]), (scope) => covers(scope, place));
    } else if (wasUnreadable) this.#clearHistory(revision);
    else {
      // The previous version is sent only to a watch whose selectors stop matching.
      const selectsAlike = !this.#mayConvert && object.labels === previous?.labels && object.fields === previous.fields;
      this.#publish(new CacheEvent(type, object, selectsAlike ? object : previous, frame));
    }
  }

  delete(key: string, revision: number): void {
    const previous = this.#remove(key);
    // An unreadable object has no active watches and no DELETED event, so clients that resume across this revision must relist.
    if (this.#unreadable.delete(key)) this.#clearHistory(revision);
    else if (previous !== undefined) this.#publish(deletionOf(previous, revision));
  }

  #publish(event: CacheEvent): void {
    this.#changedRevision = event.revision;
    this.#history.push(event);
    this.#historyBytes += event.size;
    while (
      this.#history.length - this.#historyStart > this.#historyEventsMax ||
      this.#historyBytes > this.#historyBytesMax
    )
      this.#evictOldest();
    this.#watchers.deliver(event);
    event.releaseFrames();
  }

  /**
   * Evicts events and unused snapshots older than HISTORY_FRESH_MS, and any snapshot older than SNAPSHOT_AGE_MS_MAX. Call it
   * periodically, because ages are measured between calls.
   */
  evictStale(nowMs: number): void {
    const at = this.#marks.findLastIndex(({ ms }) => nowMs - ms >= HISTORY_FRESH_MS);
    const fresh = this.#firstAfter(this.#marks[at]?.revision ?? 0);
    this.#marks = [...this.#marks.slice(at + 1), { ms: nowMs, revision: this.#changedRevision }];
    const count = Math.min(fresh, this.#history.length - HISTORY_EVENTS_MIN) - this.#historyStart;
    for (let i = 0; i < count; i++) this.#evictOldest();
    for (const [revision, snapshot] of this.#snapshots) {
      snapshot.unusedSinceMs ??= nowMs;
      snapshot.keptSinceMs ??= nowMs;
      if (nowMs - snapshot.unusedSinceMs >= HISTORY_FRESH_MS || nowMs - snapshot.keptSinceMs >= SNAPSHOT_AGE_MS_MAX)
        this.#snapshots.delete(revision);
    }
  }

  /** Evicts the oldest events until `historyBytes` is at most `bytesMax`. */
  trimHistory(bytesMax: number): void {
    while (this.historyBytes > Math.max(0, bytesMax)) this.#evictOldest();
  }

  #evictOldest(): void {
    const oldest = this.#history[this.#historyStart];
    if (oldest === undefined) return;
    this.#windowStart = oldest.revision;
    this.#historyBytes -= oldest.size;
    this.#historyStart++;
    // Trim the array only occasionally, because a shift per event would copy it each time.
    if (this.#historyStart >= 1024 && this.#historyStart * 2 > this.#history.length) {
      this.#history = this.#history.slice(this.#historyStart);
      this.#historyStart = 0;
    } else this.#history[this.#historyStart - 1] = undefined;
  }

  /** Flushes queued events to the watchers. @returns the number of watchers flushed */
  flush(): number {
    return this.#watchers.flush();
  }

  /** Sends a bookmark to every watch that wants them. */
  bookmark(revision: number): void {
    this.#watchers.bookmark(revision);
  }

  endWatches(): void {
    this.#watchers.endAll();
  }

  /** A page of the current state. @throws StatusError StorageReadError, even if the unreadable object is on a later page. */
  page(options: PageOptions): CachePage {
    this.checkReadable(options);
    return this.#indexedPage(options) ?? pageOf(this.#tree, this.prefix, options);
  }

  /** The whole list from an index; undefined if none applies, or the list may need several pages. */
  #indexedPage({ trigger, namespace, startKey, limit, matches }: PageOptions): CachePage | undefined {
    const keys = trigger && this.#indexes.get(trigger.field)?.keysOf(trigger.value);
    if (keys === undefined || startKey !== undefined || (limit > 0 && keys.size > limit)) return undefined;
    const objects = [...keys]
      .sort(compareKeys)
      .flatMap((key) => this.#objects.get(key) ?? [])
      .filter((object) => inScope(object, { namespace }) && (matches?.(object) ?? true));
    return { objects, nextKey: undefined, remaining: 0 };
  }

  /** @throws StatusError StorageReadError if the scope covers an unreadable object. Selectors cannot be evaluated on one. */
  checkReadable(scope: WatchScope): void {
    const errors = this.readErrors(scope);
    if (errors.length > 0) throw newStorageReadError(errors);
  }

  /** The last readable version of each object in a namespace ('': in all). */
  lastReadable(namespace: string): readonly CachedObject[] {
    return this.size === 0 ? [] : pageOf(this.#tree, this.prefix, { namespace, limit: 0 }).objects;
  }

  /** Snapshots the current state, which must be the store's at `revision`, for the later pages of a paginated list. */
  keepSnapshot(revision: number): void {
    // Snapshots do not record unreadable objects. If there are any, later pages are read from the store.
    if (this.#snapshots.has(revision) || this.#unreadable.size > 0) return;
    this.#snapshots.set(revision, { tree: this.#tree.clone(), changedBytes: 0 });
    if (this.#snapshots.size <= SNAPSHOTS_MAX) return;
    const [oldest] = this.#snapshots.keys();
    if (oldest !== undefined) this.#snapshots.delete(oldest);
  }

  /** A page of a kept snapshot; undefined if there is none of that revision here. */
  snapshotPage(revision: number, options: PageOptions): CachePage | undefined {
    const snapshot = this.#snapshots.get(revision);
    if (snapshot === undefined) return undefined;
    snapshot.unusedSinceMs = undefined;
    snapshot.changedBytes = 0;
    return pageOf(snapshot.tree, this.prefix, options);
  }

  /**
   * Adds a watcher for future events. The caller replays the `missed` ones, from after `fromRevision` until now.
   * @throws StatusError Expired if the history does not reach back that far, or StorageReadError.
   */
  watch(watcher: CacheWatcher, scope: WatchScope, fromRevision: number): StartedWatch {
    this.checkReadable(scope);
    this.#checkHistory(fromRevision);
    watcher.startAt(fromRevision);
    const missed = this.#eventsBetween(fromRevision, this.#changedRevision).filter(({ object }) =>
      inScope(object, scope),
    );
    return { missed, remove: this.#watchers.add(watcher, scope) };
  }

  #checkHistory(revision: number): void {
    if (revision < this.#windowStart) throw newExpired(`too old resource version: ${revision} (${this.#windowStart})`);
  }

  /** Reads the history one revision at a time, so that a slow client keeps no evicted event in memory. */
  *#eventsBetween(after: number, until: number): Generator<CacheEvent, undefined, undefined> {
    for (let revision = after; revision < until;) {
      this.#checkHistory(revision);
      const first = this.#firstAfter(revision);
      revision = this.#history[first]?.revision ?? Infinity;
      if (revision <= until) yield* this.#history.slice(first, this.#firstAfter(revision)) as CacheEvent[];
    }
  }

  /** Index of the first change after `revision`. */
  #firstAfter(revision: number): number {
    return firstIndex(this.#historyStart, this.#history.length, (i) => (this.#history[i]?.revision ?? 0) > revision);
  }
}

function parseBytes(object: CachedObject): Stored<UnstructuredObject> {
  return parseJson(object.bytes.toString()) as Stored<UnstructuredObject>;
}

/** The namespace and name in a key below `prefix`. */
export function parseKey(prefix: string, key: string): { readonly namespace: string; readonly name: string } {
  const slash = key.indexOf('/', prefix.length);
  if (slash === -1) return { namespace: '', name: key.slice(prefix.length) };
  return { namespace: key.slice(prefix.length, slash), name: key.slice(slash + 1) };
}

function inScope(object: CachedObject, scope: WatchScope): boolean {
  return scope.namespace === '' || object.namespace === scope.namespace;
}

function pageOf(tree: Tree, prefix: string, options: PageOptions): CachePage {
  const scope = options.namespace === '' ? prefix : `${prefix}${options.namespace}/`;
  const low = options.startKey !== undefined && options.startKey > scope ? options.startKey : scope;
  const { limit, matches, name } = options;
  if (name !== undefined && !name.includes('/')) {
    // Across namespaces, several objects can have the name, and none has this key.
    const object = tree.get(scope + name);
    if (object !== undefined || options.namespace !== '') {
      const isListed = object !== undefined && object.key >= low && (matches?.(object) ?? true);
      return { objects: isListed ? [object] : [], nextKey: undefined, remaining: 0 };
    }
  }
  const objects: CachedObject[] = [];
  let nextKey: string | undefined;
  let remaining = 0;
  tree.forRange(low, prefixEnd(scope), false, (key, object) => {
    if (limit <= 0 || objects.length < limit) {
      if (matches === undefined || matches(object)) objects.push(object);
      return undefined;
    }
    nextKey ??= key;
    remaining++;
    return matches === undefined ? undefined : { break: 0 };
  });
  return { objects, nextKey, remaining };
}
