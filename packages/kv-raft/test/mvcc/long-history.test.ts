import t from '@naru/testkit/tap';
import { LeaseStore } from '../../src/lease/lease-store.ts';
import { putOperation } from '../../src/mvcc/request.ts';
import { MvccStore } from '../../src/mvcc/store.ts';
import { hashKeySpace } from '../../src/state-machine/key-space-hash.ts';
import { readSnapshot, writeSnapshot } from '../../src/state-machine/snapshot-stream.ts';

/** The hash that release 0.2.0 computes for the store below. */
const RELEASED_HASH = 2_219_982_107;

await t.test('the history of one key is hashed and written in parts, in the released format', async (t) => {
  const store = new MvccStore(new LeaseStore());
  for (const [i, key] of 'abbbbbbbbbbc'.split('').entries()) {
    store.put(putOperation({ key: Buffer.from(key), value: Buffer.alloc(300_000, i) }));
    store.commit();
  }
  const header = { appliedIndex: 1, revision: store.revision, compactRevision: -1, leases: [], alarms: [] };
  const chunks = await Array.fromAsync(writeSnapshot(store, header, store.pin()));
  t.ok(
    chunks.every(({ buffer }) => buffer.byteLength < 2 ** 20),
    'no buffer holds the whole history',
  );
  const [views, copies]: [Uint8Array[], Buffer[]] = [[], []];
  for await (const view of writeSnapshot(store, header, store.pin(), { reusesBuffers: true })) {
    views.push(view);
    copies.push(Buffer.from(view));
  }
  t.ok(Buffer.concat(copies).equals(Buffer.concat(chunks)), 'reused buffers give the same bytes');
  const buffers = [...new Set(views.map(({ buffer }) => buffer))];
  t.ok(buffers.reduce((sum, { byteLength }) => sum + byteLength, 0) < 2 ** 21, 'they are smaller than the snapshot');
  const restored = await readSnapshot(ReadableStream.from(chunks));
  for (const each of [store, restored.store]) t.equal((await hashKeySpace(each, 0)).hash, RELEASED_HASH);
});
