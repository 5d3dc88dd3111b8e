import assert from 'node:assert/strict';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns, scaled, slow } from '@naru/testkit/scale';
import { metaChecksum, metaOffsets } from '../../src/backup/bolt-format.ts';
import { BoltReader, TREE_DEPTH_MAX, type BoltSource } from '../../src/backup/bolt-reader.ts';
import { writeBolt, type BoltBuckets } from '../../src/backup/bolt-writer.ts';
import { exportEtcd } from '../../src/backup/etcd-export.ts';
import { importEtcd } from '../../src/backup/etcd-import.ts';
import { encodeRevision } from '../../src/backup/etcd-schema.ts';
import { AuthStore } from '../../src/auth/auth-store.ts';
import { LeaseStore } from '../../src/lease/lease-store.ts';
import { MvccStore } from '../../src/mvcc/store.ts';

const PAGE_BYTES = 4096;

function fileOf(buckets: BoltBuckets): Buffer {
  const writes: [Buffer, number][] = [];
  const file = Buffer.alloc(writeBolt(buckets, (bytes, position) => void writes.push([bytes, position])));
  for (const [bytes, position] of writes) bytes.copy(file, position);
  return file;
}

function sourceOf(file: Buffer): BoltSource {
  return { size: file.length, readAt: (position, length) => file.subarray(position, position + length) };
}

const read = (file: Buffer, bucket = 'b'): Buffer[][] =>
  Array.from(new BoltReader(sourceOf(file)).entries(bucket), ({ key, value }) => [key, value]);

const entriesOf = (sizes: readonly number[], keyBytes = 8): [Buffer, Buffer][] =>
  sizes.map((size, i) => [Buffer.from(String(i).padStart(keyBytes, '0')), Buffer.alloc(size, i)]);

const pagesOf = (file: Buffer): Buffer[] =>
  Array.from({ length: file.length / PAGE_BYTES }, (_, i) => file.subarray(i * PAGE_BYTES)).filter(
    (page, i) => page.readBigUInt64LE() === BigInt(i),
  );
const branchesOf = (file: Buffer): Buffer[] => pagesOf(file).filter((page) => page.readUInt16LE(8) === 1);

await t.test('a bbolt file round-trips its buckets, and every branch page has at least two children', async (t) => {
  const sizes = fc.array(fc.oneof(fc.nat(100), fc.nat(3 * PAGE_BYTES)), { maxLength: 300, size: 'max' });
  const property = fc.property(sizes, fc.constantFrom(8, 1000, 5000), (valueBytes, keyBytes) => {
    const entries = entriesOf(valueBytes, keyBytes);
    const file = fileOf({ b: entries, a: [] });
    assert.deepEqual(read(file), entries);
    assert.deepEqual([read(file, 'a'), read(file, 'absent')], [[], []]);
    assert(branchesOf(file).every((page) => page.readUInt16LE(10) >= 2));
  });
  t.doesNotThrow(() => fc.assert(property, propertyRuns(60)));
});

await t.test('the newer meta page is used, unless it is damaged', async (t) => {
  const entries = entriesOf([1, 2]);
  const file = fileOf({ b: entries });
  const newer = file.subarray(PAGE_BYTES);
  newer.writeBigUInt64LE(99n, metaOffsets.root);
  t.same(read(file), entries);
  newer.writeBigUInt64LE(metaChecksum(newer), metaOffsets.checksum);
  t.throws(() => read(file), /page 99 does not exist/u);
  file.fill(1, metaOffsets.root, metaOffsets.end);
  newer.fill(1, metaOffsets.root, metaOffsets.end);
  t.throws(() => read(file), /no meta page is valid/u);
});

await t.test('cycles, repeated pages and truncation are refused', async (t) => {
  const withChild = (count: number, child: (branch: Buffer) => bigint): Buffer => {
    const file = fileOf({ b: entriesOf(Array.from({ length: count }, () => 3000)) });
    const branch = branchesOf(file).at(-1) as Buffer;
    branch.writeBigUInt64LE(child(branch), 16 + 8);
    return file;
  };
  // The small file runs out of pages first, the large one of depth.
  for (const count of [3, 2 * TREE_DEPTH_MAX])
    t.throws(() => read(withChild(count, (branch) => branch.readBigUInt64LE())), /do not form a tree/u);
  t.throws(() => read(withChild(3, (branch) => branch.readBigUInt64LE(32 + 8))), /keys are out of order/u);
  t.throws(() => read(fileOf({ b: entriesOf([1]) }).subarray(0, -PAGE_BYTES)), /truncated/u);
});

function storeOf(count: number, valueBytes: number): MvccStore {
  const store = new MvccStore(new LeaseStore());
  store.leases.grant(7n, 60, 1);
  for (let i = 0; i < count; i++) {
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    store.put({ type: 'put', key: `k${i}`, value: Buffer.alloc(valueBytes, i), lease: 7n, ...flags });
    store.commit();
  }
  return store;
}

await t.test(
  'a database with any byte changed is read, or refused with a message about the snapshot',
  slow,
  async (t) => {
    const auth = new AuthStore();
    auth.execute({ action: 'userAdd', name: 'u', passwordHash: '' });
    auth.execute({ action: 'roleAdd', role: 'r' });
    auth.execute({ action: 'roleGrantPermission', role: 'r', permission: { permission: 'WRITE', key: 'a', end: 'b' } });
    const good = fileOf(await exportEtcd({ store: storeOf(12, 700), auth }, 100));
    let refused = 0;
    const place = fc.tuple(fc.nat(good.length / PAGE_BYTES - 1), fc.nat(110), fc.integer({ min: 1, max: 255 }));
    const property = fc.asyncProperty(place, async ([page, offset, difference]) => {
      const file = Buffer.from(good);
      const at = page * PAGE_BYTES + offset;
      file[at] = (file[at] ?? 0) ^ difference;
      await importEtcd(sourceOf(file), { keepHistory: true }).catch((error: Error) => {
        assert.match(error.message, /etcd snapshot/u);
        refused++;
      });
    });
    await fc.assert(property, propertyRuns(600));
    t.ok(refused > scaled(50));
  },
);

await t.test('other databases, huge revisions and more data than memory are refused', slow, async (t) => {
  const load = async (buckets: BoltBuckets, heapBytes = 2 ** 30): Promise<unknown> =>
    await importEtcd(sourceOf(fileOf(buckets)), { keepHistory: true, heapBytes });
  await t.rejects(load({ other: [] }), /not an etcd snapshot/u);
  await t.rejects(load({ meta: [], key: [[encodeRevision(2 ** 53, 0), Buffer.alloc(0)]] }), /must be between 0 and/u);
  const state = { store: storeOf(4, 2 ** 20), auth: new AuthStore() };
  await t.rejects(load(await exportEtcd(state, 100), 5 * 2 ** 20), /holds 5 MiB, too much .*max-old-space-size/u);
  await t.resolves(load(await exportEtcd(state, 100), 6 * 2 ** 20));
});
