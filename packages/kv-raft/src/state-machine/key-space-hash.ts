import { setImmediate as nextTurn } from 'node:timers/promises';
import { EtcdError } from '@naru/etcd';
import { crc32 } from '../codec/crc.ts';
import { payloadParts } from './payload-parts.ts';
import { recordPayloads } from './snapshot.ts';
import type { MvccStore } from '../mvcc/store.ts';

/**
 * Must change whenever the same store would hash differently, for example with a new record encoding. Members compare only hashes
 * of the same version.
 */
export const HASH_VERSION = 1;

/** A checksum of all keys and their uncompacted versions at a revision. */
export interface KeySpaceHash {
  readonly hash: number;
  readonly revision: number;
  /** Hashes are comparable only if their compaction revisions are equal. */
  readonly compactRevision: number;
}

/**
 * Hashes `store` at `revision` (0 for the latest), yielding to the event loop between chunks. The result does not depend on how
 * far physical compaction has progressed. `now` is a monotonic clock, which limits how long reads from the disk block the thread.
 * @throws EtcdError futureRevision, compacted
 */
export async function hashKeySpace(store: MvccStore, revision: number, now?: () => number): Promise<KeySpaceHash> {
  // As in etcd, the compaction revision itself can be read but not hashed.
  if (revision > 0 && revision <= store.compactRevision) throw new EtcdError('compacted');
  return await hashAt(store, revision === 0 ? store.revision : revision, now);
}

/** A hash that members compare with each other. */
export interface ComparableHash extends KeySpaceHash {
  /** The HASH_VERSION of the member that computed the hash. */
  readonly hashVersion: number;
}

/**
 * Hashes `store` for a peer. Unlike `hashKeySpace`, it accepts the compaction revision, where an idle store may stay for long.
 */
export async function hashForPeer(store: MvccStore, revision: number, now?: () => number): Promise<ComparableHash> {
  if (revision < store.compactRevision) throw new EtcdError('compacted');
  return { ...(await hashAt(store, revision, now)), hashVersion: HASH_VERSION };
}

async function hashAt(store: MvccStore, revision: number, now?: () => number): Promise<KeySpaceHash> {
  if (revision > store.revision) throw new EtcdError('futureRevision');
  const at = { revision, compactRevision: store.compactRevision };
  const unpin = store.pin();
  try {
    let hash = crc32(Buffer.from(`${at.revision}/${at.compactRevision}`));
    for (const payload of recordPayloads(store, at)) {
      // Skip the payload's type byte, so that the hash does not depend on payload boundaries, which can differ between members.
      let start = 1;
      for await (const part of payloadParts(payload(), now)) {
        hash = crc32(part.subarray(start), hash);
        start = 0;
        await nextTurn();
      }
    }
    return { hash, ...at };
  } finally {
    unpin();
  }
}
