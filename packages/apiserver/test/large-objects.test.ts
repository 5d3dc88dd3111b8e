/** Ranges and lists are bounded in bytes. test/interop/etcd-large-secrets.test.ts has the real sizes. */
import { systemClock } from '@naru/component';
import { PassThrough } from 'node:stream';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { secrets, type UnstructuredObject } from '@naru/api';
import { EtcdError } from '@naru/etcd';
import { CacheWatcher } from '../src/cache/cache-watcher.ts';
import { newCachedObject, type CachedObject } from '../src/cache/cached-object.ts';
import { WatchCache } from '../src/cache/watch-cache.ts';
import { serverWork } from '../src/long-work/server-work.ts';
import { ObjectConverter } from '../src/server/negotiation/object-converter.ts';
import { ProtobufItems, protobufListBody } from '../src/server/handlers/protobuf-response.ts';
import { encodeObject } from '../src/storage/object-codec.ts';
import { ObjectStore } from '../src/storage/object-store.ts';
import { PAGE_KEYS_FIRST, PAGE_KEYS_MAX, scanRange, type RangeReader } from '../src/storage/range-scan.ts';
import { ApiFixture, etcdClientOf, startStore } from './api-fixture.ts';
import { asStored } from './object-fixture.ts';

const MIB = 1024 * 1024;

function secret(name: string, bytes: number): UnstructuredObject {
  return { kind: 'Secret', apiVersion: 'v1', metadata: { name }, data: { v: 'A'.repeat(bytes) } };
}

function cached(name: string, bytes: number): CachedObject {
  const object = secret(name, bytes);
  return newCachedObject(name, 1, encodeObject(object), asStored(object), {});
}

await t.test('a scan retries a page that is too large, and sees every key once at one revision', async (t) => {
  await using running = await startStore();
  await using client = etcdClientOf(running);
  const keys = Array.from({ length: 100 }, (_, i) => `/scan/${String(i).padStart(3, '0')}`);
  for (const [i, key] of keys.entries())
    await client.put({ key: Buffer.from(key), value: Buffer.alloc(i < 60 ? 1 : 9000) });
  const store = new ObjectStore(client, systemClock);
  const bytesMax = 100_000;
  const small: RangeReader = {
    range: async (start, end, options) => await store.range(start, end, { ...options, responseBytesMax: bytesMax }),
  };
  const seen: string[] = [];
  for await (const { items, bytes } of scanRange(small, '/scan/')) {
    if (bytes > bytesMax) t.fail(`a page of ${bytes} bytes`);
    seen.push(...items.map(({ key }) => key));
    await client.deleteRange({ key: Buffer.from('/scan/099') });
  }
  t.strictSame(seen, keys);
});

await t.test('pages follow the size of the values', async (t) => {
  const limitsFor = async (valueBytes: number, slowAbove = Infinity): Promise<number[]> => {
    const limits: number[] = [];
    const store: RangeReader = {
      range: async (start, _end, { limit }) => {
        limits.push(limit);
        if (limit > slowAbove) throw new EtcdError('unavailable');
        const items = Array.from({ length: limit }, () => ({ key: start, value: Buffer.alloc(0), modRevision: 1 }));
        return await Promise.resolve({
          items,
          more: limits.length < 6,
          count: 0,
          revision: 1,
          bytes: limit * valueBytes,
        });
      },
    };
    await Array.fromAsync(scanRange(store, '/a/'));
    return limits;
  };
  t.strictSame(await limitsFor(100), [PAGE_KEYS_FIRST, 32, 64, 128, PAGE_KEYS_MAX, PAGE_KEYS_MAX]);
  t.strictSame(await limitsFor(MIB), [PAGE_KEYS_FIRST, 4, 4, 4, 4, 4]);
  t.strictSame(await limitsFor(100, 32), [16, 32, 64, 16, 32, 64, 16], 'a page that times out is asked for in parts');
  await t.rejects(limitsFor(100, 0), { code: 'unavailable' }, 'an outage is reported');
});

await t.test('a protobuf list is the same when its items do not fit in memory', async (t) => {
  const objects = ['a', 'b', 'c'].map((name) => cached(name, 400));
  const list = { objects, revision: 1, continue: undefined, remainingItemCount: undefined };
  const bytesOf = async (keptBytesMax: number): Promise<Buffer> => {
    const form = { resource: secrets, view: undefined, as: 'object' } as const;
    const body = await serverWork.run(protobufListBody(form, list, new ProtobufItems(keptBytesMax)));
    const bytes = Buffer.concat([body.head, ...body.items, body.tail]);
    t.equal(body.length, bytes.length);
    return bytes;
  };
  t.same(await bytesOf(500), await bytesOf(MIB));
});

await t.test('a conversion webhook gets a large list in several reviews', async (t) => {
  const reviews: number[] = [];
  const converter = new ObjectConverter({
    selectableFields: {},
    read: async (objects) => {
      reviews.push(objects.length);
      return await Promise.resolve(objects);
    },
  });
  const converted = await converter.objects(['a', 'b', 'c'].map((name) => cached(name, 3 * MIB)));
  t.strictSame(reviews, [2, 1]);
  t.strictSame(
    converted.map(({ name }) => name),
    ['a', 'b', 'c'],
  );
});

await t.test('the history counts the large version that a small one with other labels replaced', (t) => {
  const cache = new WatchCache({ prefix: '/s/', historyBytesMax: 1000 });
  cache.replace([{ key: '/s/a', value: encodeObject(secret('a', 2000)), modRevision: 1 }], 1);
  cache.put('/s/a', encodeObject({ ...secret('a', 0), metadata: { name: 'a', labels: { size: 'small' } } }), 2);
  t.throws(() => cache.watch(new CacheWatcher({ output: new PassThrough() }), { namespace: '' }, 1), { code: 410 });
  t.end();
});

await t.test('a watch replays more than its queue holds', slow, async (t) => {
  await using store = await startStore();
  await using api = await ApiFixture.start(store);
  const path = '/api/v1/namespaces/default/secrets';
  const { body } = await api.request('POST', path, { body: secret('large', 0) });
  for (let i = 1; i <= 40; i++) await api.request('PUT', `${path}/large`, { body: secret('large', MIB + 4 * i) });
  const types: string[] = [];
  for await (const { type } of api.watch(`${path}?watch=1&resourceVersion=${body.metadata.resourceVersion}`))
    if (types.push(type) === 40) break;
  t.strictSame(types, Array(40).fill('MODIFIED'));
});
