import { getHeapStatistics } from 'node:v8';
import { AuthStore } from '../auth/auth-store.ts';
import { permissionTypes } from '../auth/permission.ts';
import type { ByteSource } from '../codec/extent.ts';
import { LeaseStore } from '../lease/lease-store.ts';
import { MvccStore } from '../mvcc/store.ts';
import type { VersionArchive } from '../mvcc/version-archive.ts';
import { VERSION_OVERHEAD_BYTES, type Version } from '../mvcc/version.ts';
import { BoltReader, type BoltSource } from './bolt-reader.ts';
import {
  AUTH_ENABLED,
  AUTH_REVISION,
  decodeRevision,
  EtcdRecords,
  FINISHED_COMPACTION,
  SCHEDULED_COMPACTION,
  toCount,
} from './etcd-schema.ts';
import type { StoreState } from './store-state.ts';

/** Maximum fraction of V8's heap for the current keys and values. A larger import would run out of memory, so it is rejected. */
const HEAP_SHARE_MAX = 0.75;

/** The location of one version of a key in the file. */
interface Location {
  readonly main: number;
  readonly sub: number;
  readonly isTombstone: boolean;
  readonly position: number;
  readonly length: number;
}

interface ImportOptions {
  readonly archive?: VersionArchive | undefined;
  /** The file, from which the archive reads large values. */
  readonly stored?: ByteSource;
  /** False if the caller compacts everything anyway. */
  readonly keepHistory: boolean;
  readonly heapBytes?: number;
}

/**
 * Imports an etcd database. The file is ordered by revision but the store is built key by key, so a first pass indexes each key's
 * versions.
 * @throws Error if the file is corrupt, is not an etcd database, or does not fit in memory
 */
export async function importEtcd(source: BoltSource, options: ImportOptions): Promise<StoreState> {
  const bolt = new BoltReader(source);
  if (!bolt.has('key') || !bolt.has('meta'))
    throw new Error('not an etcd snapshot: the bbolt database lacks the key or meta bucket');
  const records = await EtcdRecords.load();
  const store = new MvccStore(new LeaseStore(), options.archive);
  for (const { value } of bolt.entries('lease')) {
    const { id, ttl } = records.decode('Lease', value);
    store.leases.grant(BigInt(id), toCount(ttl), 0);
  }
  const { keys, lastRevision } = locateVersions(bolt, records, options);
  for (const [key, locations] of keys) {
    keys.delete(key);
    const versions = locations.map(({ main, sub, isTombstone, position, length }): Version => {
      if (isTombstone) return { key, main, sub, create: 0, version: 0, lease: 0n, value: '' };
      const data = source.readAt(position, length);
      const { create, version, lease, value } = records.decode('KeyValue', data);
      const fields = { key, main, sub, create: toCount(create), version: toCount(version), lease: BigInt(lease) };
      const stored = options.stored && { source: options.stored, position, data };
      return options.archive?.keep(fields, value, stored) ?? { ...fields, value: value.toString('latin1') };
    });
    store.restoreRecord(key, versions);
    store.leases.move(key, 0n, versions.at(-1)?.lease ?? 0n);
  }
  // A scheduled compaction counts as finished: etcd already rejects earlier revisions, and may have deleted some of them.
  const meta = valuesOf(bolt, 'meta');
  const compactions = [FINISHED_COMPACTION, SCHEDULED_COMPACTION].flatMap((name) => meta.get(name) ?? []);
  const compactRevision = Math.max(-1, ...compactions.map((each) => decodeRevision(each).main));
  const revision = Math.max(lastRevision, compactRevision);
  store.finishRestore(revision, options.keepHistory ? compactRevision : revision);
  return { store, auth: importAuth(bolt, records) };
}

function locateVersions(
  bolt: BoltReader,
  records: EtcdRecords,
  { keepHistory, heapBytes = getHeapStatistics().heap_size_limit }: ImportOptions,
): { readonly keys: Map<string, Location[]>; readonly lastRevision: number } {
  const keys = new Map<string, Location[]>();
  let lastRevision = 1;
  let presentBytes = 0;
  for (const entry of bolt.entries('key')) {
    const location = { ...decodeRevision(entry.key), position: entry.position, length: entry.value.length };
    lastRevision = Math.max(lastRevision, location.main);
    const key = records.decode('KeyValue', entry.value).key.toString('latin1');
    // A record without a key only marks a bumped revision.
    if (key === '') continue;
    const locations = keys.get(key);
    const previous = locations?.at(-1);
    presentBytes += location.length - (previous?.length ?? -VERSION_OVERHEAD_BYTES);
    if (keepHistory && locations !== undefined) locations.push(location);
    else keys.set(key, [location]);
  }
  if (presentBytes > heapBytes * HEAP_SHARE_MAX)
    throw new Error(
      `the etcd snapshot holds ${Math.ceil(presentBytes / 2 ** 20)} MiB, too much for a heap of ${Math.floor(heapBytes / 2 ** 20)} MiB: raise --max-old-space-size in NODE_OPTIONS`,
    );
  return { keys, lastRevision };
}

function valuesOf(bolt: BoltReader, bucket: string): ReadonlyMap<string, Buffer> {
  return new Map(Array.from(bolt.entries(bucket), ({ key, value }) => [key.toString('latin1'), value]));
}

function importAuth(bolt: BoltReader, records: EtcdRecords): AuthStore {
  const users = Array.from(bolt.entries('authUsers'), ({ value }) => {
    const { name, password, roles, options } = records.decode('User', value);
    return [name, { passwordHash: options?.noPassword === true ? '' : password, roles: roles.toSorted() }] as const;
  });
  const roles = Array.from(bolt.entries('authRoles'), ({ value }) => {
    const { name, permissions } = records.decode('Role', value);
    if (!permissions.every(({ permission }) => permissionTypes.includes(permission)))
      throw new Error(`the etcd snapshot has an unknown permission type in role ${name}`);
    const asText = permissions.map(({ permission, key, end }) => ({
      permission,
      key: key.toString('latin1'),
      end: end.toString('latin1'),
    }));
    return [name, asText] as const;
  });
  const settings = valuesOf(bolt, 'auth');
  const revision = settings.get(AUTH_REVISION);
  return new AuthStore({
    enabled: settings.get(AUTH_ENABLED)?.[0] === 1,
    revision: revision?.length === 8 ? Math.max(1, toCount(revision.readBigUInt64BE())) : 1,
    users: new Map(users),
    roles: new Map(roles),
  });
}
