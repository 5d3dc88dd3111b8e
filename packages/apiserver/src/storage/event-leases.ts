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

  /** Returns a lease that expires in `ttlSeconds` or up to a minute later. */
  async leaseFor(ttlSeconds: number): Promise<bigint> {
    const now = this.#monotonic();
    const lease = this.#lease;
    if (
      lease !== undefined &&
      lease.ttlSeconds === ttlSeconds &&
      now < lease.until &&
      lease.objects < OBJECTS_PER_LEASE_MAX
    ) {
      lease.objects++;
      return await lease.id;
    }
    const id = this.#client.leaseGrant({ ttl: ttlSeconds + REUSE_MS / 1000 }).then((response) => response.id);
    this.#lease = { id, ttlSeconds, until: now + REUSE_MS, objects: 1 };
    try {
      return await id;
    } catch (error) {
      this.#lease = undefined;
      throw error;
    }
  }
}
