import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import { slow } from '@naru/testkit/scale';
import t, { type Test } from '@naru/testkit/tap';
import { BATCH_BYTES_MAX, BATCH_PATH, BATCH_TXNS_MAX, type TxnRequest, type TxnResponse } from '@naru/etcd';
import { EtcdClient } from '@naru/etcd-client';
import { startStore, StoreRecorder } from '@naru/testkit';
import type { PostResponse } from '../src/post.ts';
import { TXN_PATH, TxnBatcher } from '../src/txn-batcher.ts';

const store = await startStore('in-memory');
t.teardown(async () => await store[Symbol.asyncDispose]());

function put(key: string, valueBytes = 1): TxnRequest {
  return { success: [{ requestPut: { key: Buffer.from(key), value: Buffer.alloc(valueBytes, key) } }] };
}

/** A client that has had its first response, through a recorder. It can fail over to the store itself. */
async function connect(test: Test) {
  const recorder = await StoreRecorder.start(store);
  const client = new EtcdClient({ endpoints: [recorder.clientUrl, store.clientUrl], random: () => 0 });
  test.teardown(async () => {
    await client[Symbol.asyncDispose]();
    await recorder[Symbol.asyncDispose]();
  });
  await client.status();
  return {
    client,
    recorder,
    send: (txns: readonly TxnRequest[]): Promise<TxnResponse>[] => txns.map(async (each) => await client.txn(each)),
    get: async (key: string) => (await client.range({ key: Buffer.from(key) })).kvs[0],
    writes: () => recorder.paths.filter((path) => path === BATCH_PATH || path === TXN_PATH).toSorted(),
  };
}

await t.test('concurrent txns share a request, and each has its own revision and result', async (t) => {
  const { send, get, writes } = await connect(t);
  const key = Buffer.from('once');
  const create: TxnRequest = { ...put('once'), compare: [{ key, target: 'MOD', result: 'EQUAL', modRevision: 0 }] };
  const results = await Promise.allSettled(
    send([create, create, put(''), { success: [{ requestPut: { key, lease: 404n } }] }, put('last')]),
  );
  const revision = (await get('once'))?.modRevision ?? 0;
  t.match(results, [
    { value: { succeeded: true, header: { revision } } },
    { value: { succeeded: false } },
    { reason: { code: 'emptyKey' } },
    { reason: { code: 'leaseNotFound' } },
    { value: { succeeded: true, header: { revision: revision + 1 } } },
  ]);
  t.same(writes(), [BATCH_PATH]);
});

await t.test('txns are batched while a request is in flight, but do not wait for one that hangs', async (t) => {
  const bodies: string[] = [];
  const responses = Array.from({ length: 2 }, () => Promise.withResolvers<PostResponse>());
  const batcher = new TxnBatcher(async (_path, body) => await (responses[bodies.push(body) - 1]?.promise ?? ok));
  const ok = { statusCode: 200, body: Buffer.from('{}'), hasBatchCall: true };
  batcher.isSupported = true;
  for (const txn of ['1', '2', '3']) {
    void batcher.send(txn);
    await new Promise<void>((resolve) => process.nextTick(resolve));
  }
  t.strictSame(bodies, ['1']);
  responses[0]?.resolve(ok);
  await setImmediate();
  t.strictSame(bodies, ['1', '{"txns":[2,3]}']);
  await batcher.send('4');
  t.strictSame(bodies, ['1', '{"txns":[2,3]}', '4']);
});

await t.test('a batch has a maximum number of txns', async (t) => {
  const { send, writes } = await connect(t);
  const results = await Promise.all(send(Array.from({ length: 2 * BATCH_TXNS_MAX + 1 }, (_, i) => put(`many/${i}`))));
  t.equal(new Set(results.map(({ header }) => header.revision)).size, results.length);
  t.same(writes(), [BATCH_PATH, BATCH_PATH, TXN_PATH]);
});

await t.test('a batch is bounded in bytes, and a larger txn goes alone', async (t) => {
  const { send, writes } = await connect(t);
  const part = Math.floor(BATCH_BYTES_MAX * 0.3);
  await Promise.all(send([put('big', BATCH_BYTES_MAX), ...['a', 'b', 'c', 'd'].map((key) => put(key, part))]));
  t.same(writes(), [BATCH_PATH, BATCH_PATH, TXN_PATH]);
});

await t.test('large results arrive whole and in order', slow, async (t) => {
  const { send } = await connect(t);
  const keys = ['p', 'q', 'r', 's', 't'];
  await Promise.all(send(keys.map((key) => put(key, 1_000_000))));
  const results = await Promise.all(
    send(keys.map((key) => ({ success: [{ requestRange: { key: Buffer.from(key) } }] }))),
  );
  for (const [i, key] of keys.entries()) {
    const read = results[i]?.responses[0];
    t.ok(read && 'responseRange' in read && read.responseRange.kvs[0]?.value.equals(Buffer.alloc(1_000_000, key)));
  }
});

await t.test('a batch whose response is lost is not sent again', async (t) => {
  const { send, get, recorder } = await connect(t);
  recorder.faultOf = (path) => (path === BATCH_PATH ? 'responseLost' : undefined);
  const lost = { reason: { code: 'unknownFate' } };
  t.match(await Promise.allSettled(send([put('lost/1'), put('lost/2')])), [lost, lost]);
  t.match([await get('lost/1'), await get('lost/2')], [{ version: 1 }, { version: 1 }]);
});

await t.test('the client falls back to single calls if a member no longer supports batches', async (t) => {
  const { send, get, writes, recorder } = await connect(t);
  recorder.faultOf = (path) => (path === BATCH_PATH ? 'notFound' : undefined);
  await Promise.all(send([put('single/1'), put('single/2')]));
  t.same(writes(), [BATCH_PATH, TXN_PATH, TXN_PATH]);
  t.match([await get('single/1'), await get('single/2')], [{ version: 1 }, { version: 1 }]);
});

await t.test('txns that a member did not process fail over', async (t) => {
  const { send, get, recorder } = await connect(t);
  recorder.faultOf = () => 'notFound';
  await Promise.all(send([put('moved/1'), put('moved/2')]));
  t.match([await get('moved/1'), await get('moved/2')], [{ version: 1 }, { version: 1 }]);
});

await t.test('a txn that waits for a member that is then removed fails over', async (t) => {
  const { client, send, get } = await connect(t);
  const first = send([put('held/1')]);
  await setImmediate();
  const held = send([put('held/2')]);
  client.setEndpoints([store.clientUrl]);
  await Promise.all([...first, ...held]);
  t.match([await get('held/1'), await get('held/2')], [{ version: 1 }, { version: 1 }]);
});

await t.test('the store refuses an invalid batch as a whole, and a malformed txn individually', async (t) => {
  const { get } = await connect(t);
  const post = async (body: object): Promise<string> => {
    const response = await fetch(store.clientUrl + BATCH_PATH, { method: 'POST', body: JSON.stringify(body) });
    return `${response.status} ${await response.text()}`;
  };
  const txn = { success: [{ request_put: { key: btoa('raw') } }] };
  t.match(await post({ txn: [txn] }), /^400 .*1 to 256 transactions, but has 0/u);
  t.match(await post({ txns: Array.from({ length: BATCH_TXNS_MAX + 1 }, () => txn) }), /^400 .*but has 257/u);
  const oversized = request(store.clientUrl + BATCH_PATH, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'content-length': BATCH_BYTES_MAX + 1 },
  });
  oversized.flushHeaders();
  const [refusal] = (await once(oversized, 'response')) as [IncomingMessage];
  t.match(await text(refusal), /request is too large/u);
  oversized.destroy();
  t.equal(await get('raw'), undefined);
  t.match(await post({ txns: [7, txn] }), /^200 \{"error":"json: cannot unmarshal.*\n.*"succeeded":true.*\n$/u);
});
