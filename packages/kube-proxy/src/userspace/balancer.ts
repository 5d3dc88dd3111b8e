import { createHash } from 'node:crypto';
import { BoundedMap } from '@naru/api';
import type { Backend } from '../plan/endpoints.ts';

/** Maximum number of session affinity entries; the least recently used one is evicted. */
const AFFINITIES_MAX = 10_000;

interface Affinity {
  readonly backend: Backend;
  readonly usedMs: number;
}

/**
 * Picks backends round-robin, or by client IP with session affinity. Affinity hashes the client IP, so that all proxies that
 * share a port on this host pick the same backend.
 */
export class Balancer {
  #backends: readonly Backend[] = [];
  #affinityMs: number | undefined;
  #next = 0;
  readonly #affinities = new BoundedMap<string, Affinity>(AFFINITIES_MAX);

  update(backends: readonly Backend[], affinityMs: number | undefined): void {
    // Resume the round-robin at the backend that was next, or at its successor if it was removed.
    const upcoming = this.#backends[this.#next % Math.max(1, this.#backends.length)];
    const at = upcoming === undefined ? -1 : backends.findIndex(({ key }) => key >= upcoming.key);
    this.#next = Math.max(0, at);
    this.#backends = backends;
    this.#affinityMs = affinityMs;
    const keys = new Set(backends.map(({ key }) => key));
    for (const [client, { backend }] of this.#affinities)
      if (affinityMs === undefined || !keys.has(backend.key)) this.#affinities.delete(client);
  }

  has(backend: Backend): boolean {
    return this.#backends.some(({ key }) => key === backend.key);
  }

  /** Picks a backend for the client, skipping those in `tried` and those that are `unusable`; undefined if none remains. */
  pick(
    clientAddress: string,
    nowMs: number,
    tried: ReadonlySet<string> = new Set(),
    unusable: (backend: Backend) => boolean = () => false,
  ): Backend | undefined {
    const skips = (backend: Backend): boolean => tried.has(backend.key) || unusable(backend);
    const known = this.#affinities.get(clientAddress);
    if (known !== undefined && nowMs - known.usedMs < (this.#affinityMs ?? 0) && !skips(known.backend)) {
      this.#affinities.set(clientAddress, { backend: known.backend, usedMs: nowMs });
      return known.backend;
    }
    if (this.#affinityMs !== undefined) {
      const own = preferred(
        clientAddress,
        this.#backends.filter((each) => !skips(each)),
      );
      if (own !== undefined) this.#affinities.set(clientAddress, { backend: own, usedMs: nowMs });
      return own;
    }
    for (let i = 0; i < this.#backends.length; i++) {
      const backend = this.#backends[this.#next % this.#backends.length];
      this.#next = (this.#next + 1) % this.#backends.length;
      if (backend === undefined || skips(backend)) continue;
      return backend;
    }
    return undefined;
  }
}

/** Picks the client's backend by rendezvous hashing, so that changes to the backends move as few clients as possible. */
function preferred(client: string, backends: readonly Backend[]): Backend | undefined {
  let best: { readonly backend: Backend; readonly weight: string } | undefined;
  for (const backend of backends) {
    const weight = createHash('sha1').update(`${client} ${backend.key}`).digest('hex');
    if (best === undefined || weight > best.weight) best = { backend, weight };
  }
  return best?.backend;
}
