/**
 * Loads caches from the store while it is being written and compacted. A list at one revision fails once that revision is compacted,
 * and steady writes can do that to every attempt. So each page is read at the latest revision, and supplies only the keys that have not
 * changed since the listing began. The others come from the store's watch, which runs all the while.
 */
import { addAbortListener } from 'node:events';
import { scanPrefixes, type RangeItem, type RangeReader } from '../storage/range-scan.ts';
import type { CacheLoader, WatchCache } from './watch-cache.ts';

/** Finds the entry for the prefix of a key's resource. */
export type LookUp = <T>(byPrefix: ReadonlyMap<string, T>, key: string) => T | undefined;

export class Listing {
  readonly #loaders: ReadonlyMap<string, CacheLoader>;
  readonly #lookUp: LookUp;
  readonly #startRevision: number;
  /** The keys that the watch has supplied. A page may have been read before their change, and arrive after it. */
  readonly #changed = new Set<string>();
  /** The revision that the watch has reached. */
  #revision: number;
  #onAdvance: (() => void) | undefined;

  /** The caller must pass every change after `revision` to `change`. */
  constructor(caches: readonly WatchCache[], revision: number, lookUp: LookUp) {
    this.#loaders = new Map(caches.map((cache) => [cache.prefix, cache.load()]));
    this.#lookUp = lookUp;
    this.#startRevision = revision;
    this.#revision = revision;
  }

  /** Applies a change. `read` gives the key's new state, or undefined if it was deleted. */
  change(key: string, read: () => RangeItem | undefined): void {
    const loader = this.#lookUp(this.#loaders, key);
    if (loader === undefined) return;
    this.#changed.add(key);
    const item = read();
    if (item === undefined) loader.remove(key);
    else loader.add([item]);
  }

  /** Notes that all changes up to `revision` have been applied. */
  advance(revision: number): void {
    this.#revision = revision;
    this.#onAdvance?.();
  }

  /** Reads all pages. `finish` may be called at any time afterwards. @throws any error of the store, or the signal's reason. */
  async read(store: RangeReader, signal: AbortSignal): Promise<void> {
    const prefixes = [...this.#loaders.keys()].sort();
    for await (const { items, revision } of scanPrefixes(store, prefixes, { revision: 'latest', signal })) {
      if (revision < this.#startRevision) throw new Error('the store was restored during the list');
      for (const item of items)
        if (item.modRevision <= this.#startRevision && !this.#changed.has(item.key))
          this.#lookUp(this.#loaders, item.key)?.add([item]);
      // This also gives the watch precedence over the list, so that it is not compacted.
      await this.#untilReached(revision, signal);
    }
  }

  async #untilReached(revision: number, signal: AbortSignal): Promise<void> {
    using _ = addAbortListener(signal, () => this.#onAdvance?.());
    while (this.#revision < revision && !signal.aborted)
      await new Promise<void>((resolve) => (this.#onAdvance = resolve));
    signal.throwIfAborted();
  }

  /** The caches then equal the store's state at the revision that the watch has reached. */
  finish(): void {
    for (const loader of this.#loaders.values()) loader.finish(this.#revision);
  }
}
