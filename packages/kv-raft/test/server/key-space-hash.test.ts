import t from '@naru/testkit/tap';
import { LeaseStore } from '../../src/lease/lease-store.ts';
import { MvccStore } from '../../src/mvcc/store.ts';
import { hashForPeer, hashKeySpace } from '../../src/state-machine/key-space-hash.ts';

const KEYS = 5000;

function put(store: MvccStore, key: string, value: string): void {
  store.put({
    type: 'put',
    key,
    value: Buffer.from(value),
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  });
  store.commit();
}

function filled(): MvccStore {
  const store = new MvccStore(new LeaseStore());
  for (let i = 0; i < KEYS; i++) put(store, `key/${i}`, `value ${i}`);
  return store;
}

await t.test('later writes do not change the hash at a revision', async (t) => {
  const behind = filled();
  const ahead = filled();
  // Among the others, and so many that they end a piece.
  for (let i = 0; i < KEYS; i++) put(ahead, `key/${i}/later`, 'x');
  const expected = await hashKeySpace(behind, 0);
  t.strictSame(await hashKeySpace(ahead, expected.revision), expected);

  put(behind, 'key/1', 'changed');
  t.not((await hashKeySpace(behind, 0)).hash, expected.hash);
});

await t.test('hash version 1 keeps its released value', async (t) => {
  const store = filled();
  put(store, 'key/1', 'changed');
  store.deleteRange({ type: 'deleteRange', key: 'key/2', end: 'key/3', prevKv: false });
  store.commit();
  store.compact(100);
  t.match(await hashForPeer(store, store.revision), { hashVersion: 1, hash: 2_271_144_107 });
});

await t.test('the peer hash also covers the compacted revision', async (t) => {
  const store = filled();
  store.compact(store.revision);
  t.equal((await hashForPeer(store, store.revision)).hash, (await hashKeySpace(store, 0)).hash);
  await t.rejects(hashForPeer(store, store.revision - 1), { code: 'compacted' });
});

await t.test('concurrent writes do not change the hash', async (t) => {
  const store = filled();
  const expected = await hashKeySpace(store, 0);
  const hashing = hashKeySpace(store, 0);
  for (let i = 0; i < KEYS; i++) put(store, `key/${i}/later`, 'x');
  t.strictSame(await hashing, expected);
});
