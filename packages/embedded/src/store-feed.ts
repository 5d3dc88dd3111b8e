import type { Version } from '@naru/kv-raft';
import { isClusterState, type Entry } from './snapshot/plan.ts';

/** A write to the cluster's state. Its key and value are those of a snapshot's entries. */
export interface StoreWrite {
  readonly key: string;
  /** Undefined for a deletion. */
  readonly value: Buffer | undefined;
}

const bytesOf = (latin1: string): Buffer => Buffer.from(latin1, 'latin1');

/** Reports the store's writes as they are applied, before any watcher hears of them, and knows the store's current contents. */
export class StoreFeed {
  /** The revision of the latest write. */
  revision = 0;
  /** By key, the latest version. The values are shared with the store. */
  readonly #versions = new Map<string, Version>();
  readonly #listeners = new Set<(write: StoreWrite) => void>();

  /** The cluster's state at `revision`, in the order of the keys. A key without a lease has the lease 0. */
  entries(): readonly (Entry & { readonly lease: bigint })[] {
    return [...this.#versions.values()]
      .toSorted((a, b) => (a.key < b.key ? -1 : 1))
      .map(({ key, value, create, lease }) => ({
        key: bytesOf(key).toString(),
        value: bytesOf(value),
        createRevision: create,
        lease,
      }));
  }

  /** Disposing the result ends the subscription. */
  subscribe(listener: (write: StoreWrite) => void): Disposable {
    this.#listeners.add(listener);
    return { [Symbol.dispose]: () => void this.#listeners.delete(listener) };
  }

  /** Call it with the writes of each transaction. */
  publish(writes: readonly Version[]): void {
    for (const written of writes) {
      const { key, value, version, main } = written;
      this.revision = main;
      if (!isClusterState(key)) continue;
      if (version === 0) this.#versions.delete(key);
      else this.#versions.set(key, written);
      if (this.#listeners.size === 0) continue;
      const write = { key: bytesOf(key).toString(), value: version === 0 ? undefined : bytesOf(value) };
      for (const listener of this.#listeners) listener(write);
    }
  }
}
