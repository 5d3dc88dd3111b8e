import { toStoredJson } from '@naru/apiserver';
import type { EtcdClient } from '@naru/etcd-client';
import type { StoreFeed } from '../store-feed.ts';
import { planRestore, type Entry } from './plan.ts';

const CONCURRENT_WRITES = 16;

/** Reads the cluster's state at one revision. */
export async function readContents(store: EtcdClient, feed: StoreFeed): Promise<readonly Entry[]> {
  const entries = feed.entries();
  const ttls = new Map<bigint, number>();
  for (const id of new Set(entries.map(({ lease }) => lease)))
    if (id !== 0n) ttls.set(id, (await store.leaseTimeToLive({ id })).grantedTtl);
  // A lease that has expired since the read has no TTL, and its keys are gone.
  return entries
    .filter(({ lease }) => ttls.get(lease) !== 0)
    .map(({ lease, ...entry }) => ({ ...entry, ttlSeconds: ttls.get(lease) }));
}

/**
 * Writes the difference to `wanted`, with one new revision per write. Nothing else may write meanwhile.
 * @param caughtUp resolves when the API server has seen all writes so far
 */
export async function replaceContents(
  store: EtcdClient,
  feed: StoreFeed,
  wanted: readonly Entry[],
  caughtUp: () => Promise<void>,
): Promise<void> {
  const leases = new Map<number, Promise<{ readonly id: bigint }>>();
  const put = async ({ key, value, ttlSeconds: ttl }: Entry): Promise<unknown> => {
    if (ttl === undefined) return await store.put({ key: Buffer.from(key), value });
    const lease = leases.get(ttl) ?? store.leaseGrant({ ttl });
    leases.set(ttl, lease);
    return await store.put({ key: Buffer.from(key), value, lease: (await lease).id });
  };
  const remove = async ({ key }: Entry): Promise<unknown> => await store.deleteRange({ key: Buffer.from(key) });
  for (const { type, entries } of planRestore(feed.entries(), wanted, uidOf)) {
    for (let i = 0; i < entries.length; i += CONCURRENT_WRITES)
      await Promise.all(entries.slice(i, i + CONCURRENT_WRITES).map(type === 'put' ? put : remove));
    await caughtUp();
  }
}

function uidOf(value: Buffer): string | undefined {
  return (JSON.parse(toStoredJson(value).toString()) as { metadata?: { uid?: string } }).metadata?.uid;
}
