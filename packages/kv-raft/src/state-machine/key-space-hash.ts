import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { EtcdError } from '@naru/etcd';
import { recordPayloads } from './snapshot.ts';
import type { MvccStore } from '../mvcc/store.ts';

/**
 * Must change whenever equal stores would get another hash, as with a new encoding of records: members compare hashes only
 * within one version. Releases that report no version compute version 1.
 */
export const HASH_VERSION = 1;

/** A checksum of all keys and their uncompacted versions at a revision. */
export interface KeySpaceHash {
  readonly hash: number;
  readonly revision: number;
  /** Hashes of equal stores are equal only when this is, too. */
  readonly compactRevision: number;
}

/**
 * The hash of `store` at `revision`; 0: the newest. Equal on all members, however far the physical compaction of each has come.
 * Takes its time in small pieces.
 * @throws EtcdError futureRevision, compacted
 */
export async function hashKeySpace(store: MvccStore, revision: number): Promise<KeySpaceHash> {
  // As etcd has it: the compacted revision itself can be read, but not hashed.
  if (revision > 0 && revision <= store.compactRevision) throw new EtcdError('compacted');
  return await hashAt(store, revision === 0 ? store.revision : revision);
}

/** A hash that members compare with each other. */
export interface ComparableHash extends KeySpaceHash {
  /** Default 1. */
  readonly hashVersion?: number;
}

/** The same for another member, which may also ask for the compacted revision: an idle store can stay at it for long. */
export async function hashForPeer(store: MvccStore, revision: number): Promise<ComparableHash> {
  if (revision < store.compactRevision) throw new EtcdError('compacted');
  return { ...(await hashAt(store, revision)), hashVersion: HASH_VERSION };
}

async function hashAt(store: MvccStore, revision: number): Promise<KeySpaceHash> {
  if (revision > store.revision) throw new EtcdError('futureRevision');
  const at = { revision, compactRevision: store.compactRevision };
  const unpin = store.pin();
  try {
    let hash = crc32(`${at.revision}/${at.compactRevision}`);
    for (const payload of recordPayloads(store, at)) {
      // Without its head: where records are cut into payloads depends on what is stored beside them.
      hash = crc32(payload.subarray(1), hash);
      await nextTurn();
    }
    return { hash, ...at };
  } finally {
    unpin();
  }
}
