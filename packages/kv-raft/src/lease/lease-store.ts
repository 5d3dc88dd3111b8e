/** The replicated state of a lease. Its expiry time is local to each member; see LeaseClock. */
export interface Lease {
  readonly id: bigint;
  /** The granted TTL in seconds. */
  readonly ttl: number;
  /** The log index of the command that granted or last renewed the lease. */
  renewedIndex: number;
  /** The attached keys. Invariant: each exists in the store, and its latest version names this lease. */
  readonly keys: Set<string>;
}

/** The replicated set of leases and their attached keys. */
export class LeaseStore {
  readonly #leases = new Map<bigint, Lease>();

  get(id: bigint): Lease | undefined {
    return this.#leases.get(id);
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  values(): IterableIterator<Lease> {
    return this.#leases.values();
  }

  grant(id: bigint, ttl: number, index: number): Lease {
    const lease: Lease = { id, ttl, renewedIndex: index, keys: new Set() };
    this.#leases.set(id, lease);
    return lease;
  }

  remove(id: bigint): void {
    this.#leases.delete(id);
  }

  /** Moves `key` from lease `from` to lease `to`; 0n means no lease. */
  move(key: string, from: bigint, to: bigint): void {
    if (from === to) return;
    if (from !== 0n) this.#leases.get(from)?.keys.delete(key);
    if (to !== 0n) this.#leases.get(to)?.keys.add(key);
  }
}
