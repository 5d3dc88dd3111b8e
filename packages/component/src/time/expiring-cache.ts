import { BoundedMap } from '@naru/api';
import type { Clock } from './clock.ts';

interface Entry<T> {
  readonly value: Promise<T>;
  /** The expiry time on the monotonic clock; Infinity while the value is loading. */
  expiresAtMs: number;
}

/** A bounded TTL cache of asynchronous results. Concurrent requests for a key share one load. */
export class ExpiringCache<T> {
  readonly #clock: Clock;
  readonly #entries: BoundedMap<string, Entry<T>>;

  constructor(clock: Clock, entriesMax: number) {
    this.#clock = clock;
    this.#entries = new BoundedMap(entriesMax);
  }

  /** Returns the cached value, or loads it. `ttlMs` gives the lifetime of a loaded value. Failures are not cached. */
  async get(key: string, ask: () => Promise<T>, ttlMs: (value: T) => number): Promise<T> {
    const known = this.#entries.get(key);
    if (known !== undefined && this.#clock.monotonic() < known.expiresAtMs) return await known.value;
    const entry: Entry<T> = { value: ask(), expiresAtMs: Infinity };
    this.#entries.set(key, entry);
    try {
      const value = await entry.value;
      entry.expiresAtMs = this.#clock.monotonic() + ttlMs(value);
      return value;
    } catch (error) {
      if (this.#entries.get(key) === entry) this.#entries.delete(key);
      throw error;
    }
  }
}
