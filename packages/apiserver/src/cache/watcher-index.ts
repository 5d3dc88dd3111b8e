import { getOrInsert, type StatusError } from '@naru/api';
import type { CacheEvent } from './cache-event.ts';
import type { CacheWatcher } from './cache-watcher.ts';
import { FrameJoiner } from './frame-joiner.ts';

/** The constraints of a watch that it can be indexed by. */
export interface WatchScope {
  /** Empty for all namespaces. */
  readonly namespace: string;
  /** The name that the field selector requires with `metadata.name=x`. */
  readonly name?: string | undefined;
  /** A trigger field and the exact value that the field selector requires for it. */
  readonly trigger?: { readonly field: string; readonly value: string } | undefined;
}

/** Whether the scope covers an object, judging only by its namespace and name. */
export function covers(scope: WatchScope, object: { readonly namespace: string; readonly name: string }): boolean {
  return (
    (scope.namespace === '' || scope.namespace === object.namespace) && (scope.name ?? object.name) === object.name
  );
}

/** Indexes watchers by scope, so that an event is offered only to watchers that could match it. */
export class WatcherIndex {
  readonly #triggerFields: readonly string[];
  readonly #buckets = new Map<string, Set<CacheWatcher>>();
  readonly #dirty = new Set<CacheWatcher>();
  readonly #scopes = new Map<CacheWatcher, WatchScope>();

  constructor(triggerFields: readonly string[]) {
    this.#triggerFields = triggerFields;
  }

  get size(): number {
    return this.#scopes.size;
  }

  /** Adds a watcher and returns a function that removes it. */
  add(watcher: CacheWatcher, scope: WatchScope): () => void {
    const key = this.#bucketKey(scope);
    const bucket = getOrInsert(this.#buckets, key, () => new Set());
    bucket.add(watcher);
    this.#scopes.set(watcher, scope);
    return () => {
      if (!bucket.delete(watcher)) return;
      this.#scopes.delete(watcher);
      this.#dirty.delete(watcher);
      if (bucket.size === 0 && this.#buckets.get(key) === bucket) this.#buckets.delete(key);
    };
  }

  #bucketKey(scope: WatchScope): string {
    if (scope.name !== undefined) return `name/${scope.namespace}/${scope.name}`;
    if (scope.trigger !== undefined && this.#triggerFields.includes(scope.trigger.field))
      return `${scope.trigger.field}=${scope.trigger.value}`;
    return scope.namespace === '' ? 'all' : `namespace/${scope.namespace}`;
  }

  deliver(event: CacheEvent): void {
    if (this.size === 0) return;
    const { object, previous } = event;
    this.#deliverTo('all', event);
    if (object.namespace !== '') {
      this.#deliverTo(`namespace/${object.namespace}`, event);
      this.#deliverTo(`name/${object.namespace}/${object.name}`, event);
    }
    this.#deliverTo(`name//${object.name}`, event);
    for (const field of this.#triggerFields) {
      const value = object.fields[field] ?? '';
      const before = previous?.fields[field] ?? value;
      this.#deliverTo(`${field}=${value}`, event);
      if (before !== value) this.#deliverTo(`${field}=${before}`, event);
    }
  }

  #deliverTo(key: string, event: CacheEvent): void {
    const bucket = this.#buckets.get(key);
    if (bucket === undefined) return;
    for (const watcher of bucket) if (watcher.deliver(event)) this.#dirty.add(watcher);
  }

  /** @returns the number of watchers that had queued events */
  flush(): number {
    const { size } = this.#dirty;
    if (size === 0) return 0;
    const joiner = new FrameJoiner();
    for (const watcher of this.#dirty) watcher.flush(joiner);
    this.#dirty.clear();
    return size;
  }

  bookmark(revision: number): void {
    for (const bucket of this.#buckets.values()) for (const watcher of bucket) watcher.bookmark(revision);
  }

  endAll(): void {
    for (const watcher of this.#scopes.keys()) watcher.end();
  }

  /** Ends the watches whose scope matches `selects` with an ERROR event. */
  fail(error: StatusError, selects: (scope: WatchScope) => boolean = () => true): void {
    for (const [watcher, scope] of this.#scopes) if (selects(scope)) watcher.fail(error);
  }
}
