import type { AuthStore } from '../auth/auth-store.ts';
import type { MvccStore } from '../mvcc/store.ts';
import { writeSnapshot } from '../state-machine/snapshot-stream.ts';
import type { SnapshotHeader } from '../state-machine/snapshot.ts';

/** The contents of a backup in either format: keys, leases, users and roles. Members and alarms are not included. */
export interface StoreState {
  readonly store: MvccStore;
  readonly auth: AuthStore;
}

/** Encodes the state as a kv-raft snapshot stream. */
export function snapshotOf(
  { store, auth }: StoreState,
  at: Pick<SnapshotHeader, 'appliedIndex' | 'revision' | 'compactRevision'>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const leases = Array.from(store.leases.values(), ({ id, ttl, renewedIndex }) => ({ id, ttl, renewedIndex }));
  return writeSnapshot(store, { ...at, leases, alarms: [], auth: auth.encode() }, store.pin());
}

export interface RevisionBump {
  /** Added to the revision, unless `bumpRevisionTo` applies. */
  readonly bumpRevision: number;
  /** The new revision. Ignored unless it exceeds the current one. */
  readonly bumpRevisionTo?: number | undefined;
}

/** @throws Error when the result is too large to be a revision */
export function bumpedRevision(revision: number, { bumpRevision, bumpRevisionTo = 0 }: RevisionBump): number {
  const bumped = bumpRevisionTo > revision ? bumpRevisionTo : revision + bumpRevision;
  if (!Number.isSafeInteger(bumped)) throw new Error(`revision ${bumped} is above the limit of 2^53 - 1`);
  return bumped;
}
