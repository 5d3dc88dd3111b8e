import { isEtcdError } from '@naru/etcd';
import type { EtcdClient } from '@naru/etcd-client';

/** Maximum objects per lease, so that its expiry does not delete too many keys in one step. */
const OBJECTS_PER_LEASE_MAX = 1000;
/** How long a lease is reused for new objects. Its TTL is extended by the same amount. */
const REUSE_MS = 60_000;

/** Grants etcd leases for objects with a TTL, such as Events. Objects written within a minute share a lease. */
export class EventLeases {
  readonly #client: Pick<EtcdClient, 'leaseGrant'>;
  readonly #monotonic: () => number;
  #lease:
    | { readonly id: Promise<bigint>; readonly ttlSeconds: number; readonly until: number; objects: number }
    | undefined;

  constructor(client: Pick<EtcdClient, 'leaseGrant'>, monotonic: () => number) {
    this.#client = client;
    this.#monotonic = monotonic;
  }

  /**
   * Calls `write` with a lease that expires in `ttlSeconds` or up to a minute later. The store loses a lease when it is revoked or
   * an older backup is restored. It then refuses the write without applying it, so the write is repeated once with a new lease.
   */
  async withLease<T>(ttlSeconds: number, write: (lease: bigint) => Promise<T>): Promise<T> {
    const id = this.#leaseFor(ttlSeconds);
    try {
      return await write(await id);
    } catch (error) {
      if (!isEtcdError(error, 'leaseNotFound')) throw error;
      this.#discard(id);
      return await write(await this.#leaseFor(ttlSeconds));
    }
  }

  #leaseFor(ttlSeconds: number): Promise<bigint> {
    const now = this.#monotonic();
    const lease = this.#lease;
    if (
      lease !== undefined &&
      lease.ttlSeconds === ttlSeconds &&
      now < lease.until &&
      lease.objects < OBJECTS_PER_LEASE_MAX
    ) {
      lease.objects++;
      return lease.id;
    }
    const id = this.#client.leaseGrant({ ttl: ttlSeconds + REUSE_MS / 1000 }).then((response) => response.id);
    this.#lease = { id, ttlSeconds, until: now + REUSE_MS, objects: 1 };
    id.catch(() => this.#discard(id));
    return id;
  }

  /** Stops reusing a lease, unless a concurrent write has already replaced it. */
  #discard(id: Promise<bigint>): void {
    if (this.#lease?.id === id) this.#lease = undefined;
  }
}
