import type { Version } from '@naru/kv-raft';
import { isClusterState } from './snapshot/plan.ts';

/** A write to the cluster's state. Its key and value are those of a snapshot's entries. */
export interface StoreWrite {
  readonly key: string;
  /** Undefined for a deletion. */
  readonly value: Buffer | undefined;
}

/** Reports the store's writes as they are applied, before any watcher hears of them. */
export class StoreFeed {
  /** The revision of the latest write. */
  revision = 0;
  readonly #listeners = new Set<(write: StoreWrite) => void>();

  /** Disposing the result ends the subscription. */
  subscribe(listener: (write: StoreWrite) => void): Disposable {
    this.#listeners.add(listener);
    return { [Symbol.dispose]: () => void this.#listeners.delete(listener) };
  }

  /** Call it with the writes of each transaction. */
  publish(writes: readonly Version[]): void {
    for (const { key, value, version, main } of writes) {
      this.revision = main;
      if (this.#listeners.size === 0 || !isClusterState(key)) continue;
      const write = {
        key: Buffer.from(key, 'latin1').toString(),
        value: version === 0 ? undefined : Buffer.from(value, 'latin1'),
      };
      for (const listener of this.#listeners) listener(write);
    }
  }
}
