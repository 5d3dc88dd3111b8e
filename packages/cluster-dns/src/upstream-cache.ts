import { BoundedMap } from '@naru/api';
import type { Clock } from '@naru/component';
import { questionKey, type Query } from './message/query.ts';
import {
  isDenial,
  lifetimeOf,
  reusable,
  writeReused,
  type ReusableResponse,
  type UpstreamResponse,
} from './message/upstream-response.ts';
import type { CacheCounts } from './metrics.ts';

/** As in CoreDNS. Beyond it, the least recently used response is evicted. */
export const RESPONSES_MAX = 10_000;
/** Larger responses are not cached. */
export const RESPONSE_BYTES_MAX = 4096;
/** The limit in the Corefile that kubeadm installs. */
export const DEFAULT_CACHE_TTL_SECONDS = 30;

interface Entry {
  readonly response: ReusableResponse;
  readonly type: keyof CacheCounts;
  readonly expiresMs: number;
  uses: number;
}

/** The header flags (RD, AD, CD) and the DO bit each change what a resolver returns. */
const keyOf = ({ flags, edns, question }: Query): string => `${flags} ${edns?.dnssecOk} ${questionKey(question)}`;

/** Caches the positive and negative responses of upstream resolvers for their TTL. */
export class UpstreamCache {
  /** Invariant: ordered by last use. */
  readonly #entries = new BoundedMap<string, Entry>(RESPONSES_MAX);
  readonly #clock: Clock;
  readonly #ttlMax: number;

  /** `ttlMax` is in seconds; 0 disables the cache. */
  constructor({ clock, ttlMax }: { readonly clock: Clock; readonly ttlMax: number }) {
    this.#clock = clock;
    this.#ttlMax = ttlMax;
  }

  /** The number of entries. An expired one stays until it is looked up or evicted. */
  counts(): CacheCounts {
    const counts = { success: 0, denial: 0 };
    for (const { type } of this.#entries.values()) counts[type]++;
    return counts;
  }

  /** The cached response, whose TTLs are the time that it has left. */
  get(query: Query): Buffer | undefined {
    if (query.isPersonal) return undefined;
    const key = keyOf(query);
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    this.#entries.delete(key);
    const leftMs = entry.expiresMs - this.#clock.monotonic();
    if (leftMs <= 0) return undefined;
    this.#entries.set(key, entry);
    return writeReused(entry.response, query, { ttl: Math.floor(leftMs / 1000), rotation: ++entry.uses });
  }

  /** Caches the response if it may be, and returns it as later queries will get it. Otherwise returns it unchanged. */
  add(query: Query, received: UpstreamResponse): Buffer {
    const ttl = Math.min(lifetimeOf(received), this.#ttlMax);
    if (ttl === 0 || query.isPersonal || received.message.length > RESPONSE_BYTES_MAX) return received.message;
    const key = keyOf(query);
    const response = reusable(received, query);
    const type = isDenial(received.message) ? 'denial' : 'success';
    this.#entries.set(key, { response, type, expiresMs: this.#clock.monotonic() + ttl * 1000, uses: 0 });
    return writeReused(response, query, { ttl, rotation: 0 });
  }
}
