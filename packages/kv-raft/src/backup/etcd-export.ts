import type { AuthStore } from '../auth/auth-store.ts';
import { NO_END } from '../mvcc/operation.ts';
import type { MvccStore } from '../mvcc/store.ts';
import type { Version } from '../mvcc/version.ts';
import type { BoltBuckets } from './bolt-writer.ts';
import {
  AUTH_ENABLED,
  AUTH_REVISION,
  encodeRevision,
  EtcdRecords,
  FINISHED_COMPACTION,
  SCHEDULED_COMPACTION,
} from './etcd-schema.ts';
import type { StoreState } from './store-state.ts';

type Entry = readonly [Buffer, Buffer];

const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1');
const sorted = (entries: readonly Entry[]): readonly Entry[] => entries.toSorted(([a], [b]) => a.compare(b));

function int64(value: bigint): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64BE(value);
  return bytes;
}

/** Builds etcd's database buckets from the current keys, compacted at `revision`, which must exceed the store's revision. */
export async function exportEtcd({ store, auth }: StoreState, revision: number): Promise<BoltBuckets> {
  const records = await EtcdRecords.load();
  const leases = Array.from(store.leases.values(), ({ id, ttl }): Entry => [
    int64(id),
    records.encode('Lease', { id: String(id), ttl: String(ttl) }),
  ]);
  return {
    key: keyEntries(store, revision, records),
    meta: [FINISHED_COMPACTION, SCHEDULED_COMPACTION].map((name) => [latin1(name), encodeRevision(revision, 0)]),
    lease: sorted(leases),
    ...authBuckets(auth, records),
    // etcd's restore populates these buckets or requires them to exist.
    alarm: [],
    cluster: [],
    members: [],
    members_removed: [],
  };
}

function* keyEntries(store: MvccStore, revision: number, records: EtcdRecords): Generator<Entry> {
  const present: Version[] = [];
  store.visit({ key: '', end: NO_END }, store.revision, (version) => void present.push(version));
  present.sort((a, b) => a.main - b.main || a.sub - b.sub);
  for (const { key, main, sub, create, version, lease, value } of present) {
    const numbers = { create: String(create), mod: String(main), version: String(version), lease: String(lease) };
    yield [
      encodeRevision(main, sub),
      records.encode('KeyValue', { key: latin1(key), value: latin1(value), ...numbers }),
    ];
  }
  // etcd's tools take the revision of a snapshot from its last record; etcdutl's --bump-revision writes an empty one, too.
  yield [encodeRevision(revision, 0), Buffer.alloc(0)];
}

function authBuckets(auth: AuthStore, records: EtcdRecords): BoltBuckets {
  const users = auth.userNames.map((name): Entry => {
    const { passwordHash: password = '', roles = [] } = auth.user(name) ?? {};
    const options = { noPassword: password === '' };
    return [Buffer.from(name), records.encode('User', { name, password, roles, options })];
  });
  const roles = auth.roleNames.map((name): Entry => {
    const permissions = (auth.role(name) ?? []).map(({ permission, key, end }) => ({
      permission,
      key: latin1(key),
      end: latin1(end),
    }));
    return [Buffer.from(name), records.encode('Role', { name, permissions })];
  });
  return {
    auth: [
      [latin1(AUTH_ENABLED), Buffer.of(auth.enabled ? 1 : 0)],
      [latin1(AUTH_REVISION), int64(BigInt(auth.revision))],
    ],
    authUsers: sorted(users),
    authRoles: sorted(roles),
  };
}
