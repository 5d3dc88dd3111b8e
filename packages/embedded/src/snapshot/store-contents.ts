import { toStoredJson } from '@naru/apiserver';
import type { KeyValue } from '@naru/etcd';
import type { EtcdClient } from '@naru/etcd-client';
import { isClusterState, KEY_PREFIX, planRestore, type Entry } from './plan.ts';

const PAGE_KEYS = 500;
const CONCURRENT_WRITES = 16;
/** `0` follows `/`. */
const rangeEnd = Buffer.from(`${KEY_PREFIX.slice(0, -1)}0`);

/** Reads the cluster's state at one revision. */
export async function readContents(store: EtcdClient): Promise<readonly Entry[]> {
  const kvs = await readKeys(store);
  const ttls = new Map<bigint, number>();
  for (const id of new Set(kvs.map(({ lease }) => lease)))
    if (id !== 0n) ttls.set(id, (await store.leaseTimeToLive({ id })).grantedTtl);
  // A lease that has expired since the read has no TTL, and its keys are gone.
  return kvs
    .filter(({ lease }) => ttls.get(lease) !== 0)
    .map((kv) => ({ ...entryOf(kv), ttlSeconds: ttls.get(kv.lease) }));
}

/**
 * Writes the difference to `wanted`, with one new revision per write. Nothing else may write meanwhile.
 * @param caughtUp resolves when the API server has seen all writes so far
 */
export async function replaceContents(
  store: EtcdClient,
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
  for (const { type, entries } of planRestore((await readKeys(store)).map(entryOf), wanted, uidOf)) {
    for (let i = 0; i < entries.length; i += CONCURRENT_WRITES)
      await Promise.all(entries.slice(i, i + CONCURRENT_WRITES).map(type === 'put' ? put : remove));
    await caughtUp();
  }
}

async function readKeys(store: EtcdClient): Promise<readonly KeyValue[]> {
  const all: KeyValue[] = [];
  let key = Buffer.from(KEY_PREFIX);
  let revision: number | undefined;
  for (;;) {
    const { kvs, more, header } = await store.range({ key, rangeEnd, limit: PAGE_KEYS, revision });
    revision ??= header.revision;
    all.push(...kvs.filter((kv) => isClusterState(kv.key.toString())));
    const last = kvs.at(-1);
    if (!more || last === undefined) return all;
    key = Buffer.concat([last.key, Buffer.alloc(1)]);
  }
}

function entryOf({ key, value, createRevision }: KeyValue): Entry {
  return { key: key.toString(), value, createRevision };
}

function uidOf(value: Buffer): string | undefined {
  return (JSON.parse(toStoredJson(value).toString()) as { metadata?: { uid?: string } }).metadata?.uid;
}
