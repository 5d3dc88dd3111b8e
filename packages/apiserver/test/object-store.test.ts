import { systemClock } from '@naru/component';
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import { connect, createServer, type AddressInfo } from 'node:net';
import { mock } from 'node:test';
import timers from 'node:timers/promises';
import { slow } from '@naru/testkit/scale';
import t, { type Test } from '@naru/testkit/tap';
import { BATCH_PATH } from '@naru/etcd';
import { EtcdClient } from '@naru/etcd-client';
import { freePort, startStore, StoreRecorder } from '@naru/testkit';
import { ObjectStore } from '../src/storage/object-store.ts';
import { toStatusError } from '../src/storage/storage-errors.ts';

const backend = await startStore();
t.teardown(async () => await backend[Symbol.asyncDispose]());

// The pauses between resends use real timers. Shorten them: the number of resends ends a write, not its deadline.
const delay = timers.setTimeout;
const shortDelay = mock.method(
  timers,
  'setTimeout',
  async <T>(ms = 0, value?: T, options?: object) => await delay(ms / 20, value, options),
);
syncBuiltinESMExports();
t.teardown(() => {
  shortDelay.mock.restore();
  syncBuiltinESMExports();
});

/** The fault of a connection: none, a lost request, a lost response, or a delayed request. */
type Fate = 'served' | 'requestLost' | 'answerLost' | 'requestLate';

/** Each delivers a request whose sender has given it up, as TCP does when a network heals, and waits for its answer. */
const lateRequests: (() => Promise<void>)[] = [];

/** A store behind a proxy that applies the next of `fates` to each new connection, and then serves normally. */
async function storeBehind(test: Test, fates: Fate[], onAnswerLost?: () => Promise<unknown>): Promise<ObjectStore> {
  const { hostname, port } = new URL(backend.clientUrl);
  const proxy = createServer((inner) => {
    const fate = fates.shift() ?? 'served';
    inner.on('error', () => undefined);
    if (fate === 'requestLost') {
      inner.once('data', () => inner.destroy());
      return;
    }
    if (fate === 'requestLate') {
      inner.once('data', (request) => {
        inner.destroy();
        lateRequests.push(async () => {
          const late = connect(Number(port), hostname);
          late.write(request);
          await once(late, 'data');
          late.destroy();
        });
      });
      return;
    }
    const outer = connect(Number(port), hostname);
    outer.on('error', () => inner.destroy());
    inner.on('close', () => outer.destroy());
    inner.pipe(outer);
    if (fate === 'served') outer.pipe(inner);
    else outer.once('data', () => void Promise.resolve(onAnswerLost?.()).then(() => inner.destroy()));
  });
  proxy.listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  const client = new EtcdClient({ endpoints: [`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`] });
  test.teardown(async () => {
    await client[Symbol.asyncDispose]();
    proxy.close();
  });
  return new ObjectStore(client, systemClock);
}

const direct = await storeBehind(t, []);
// A new ObjectStore knows of no fence. With one in the store, the create that meets a fate would fail by itself.
t.beforeEach(async () => await remove('/registry/.create-fence'));

for (const fate of ['requestLost', 'answerLost'] as const) {
  await t.test(`a write is applied once: ${fate}`, async (t) => {
    const key = `/registry/${fate}`;
    const created = await (await storeBehind(t, [fate])).create(key, Buffer.from('1'));
    t.match(created, { succeeded: true });
    t.match(await direct.get(key), { modRevision: created.succeeded ? created.revision : 0 });
    const { modRevision = 0 } = (await direct.get(key)) ?? {};
    t.match(await (await storeBehind(t, [fate, fate])).update(key, modRevision, Buffer.from('2')), { succeeded: true });
    const stored = await direct.get(key);
    t.equal(stored?.value.toString(), '2');
    t.match(await (await storeBehind(t, [fate])).delete(key, stored?.modRevision ?? 0), { succeeded: true });
    t.equal(await direct.get(key), undefined);
  });
}

await t.test(
  'the creates of a batch whose response is lost are applied once, and report their revisions',
  async (t) => {
    await using batching = await startStore('in-memory');
    await using recorder = await StoreRecorder.start(batching);
    await using client = new EtcdClient({ endpoints: [recorder.clientUrl] });
    using store = new ObjectStore(client, systemClock);
    await store.currentRevision();
    const faults: 'responseLost'[] = ['responseLost'];
    recorder.faultOf = (path) => (path === BATCH_PATH ? faults.pop() : undefined);
    const keys = Array.from({ length: 20 }, (_, i) => `/registry/batched/${i}`);
    const results = await Promise.all(keys.map(async (key) => await store.create(key, Buffer.from(key))));
    t.same(faults, []);
    for (const [i, key] of keys.entries())
      t.same(results[i], { succeeded: true, revision: (await store.get(key))?.modRevision });
  },
);

await t.test('a write whose lost response was followed by another write has an unknown outcome', async (t) => {
  const key = '/registry/overtaken';
  const created = await direct.create(key, Buffer.from('first'));
  const store = await storeBehind(t, ['answerLost'], async () => {
    const { modRevision = 0 } = (await direct.get(key)) ?? {};
    await direct.update(key, modRevision, Buffer.from('theirs'));
  });
  await t.rejects(store.update(key, created.succeeded ? created.revision : 0, Buffer.from('ours')), {
    code: 'unknownFate',
  });
  t.equal((await direct.get(key))?.value.toString(), 'theirs');
});

async function remove(key: string): Promise<void> {
  await direct.delete(key, (await direct.get(key))?.modRevision ?? 0);
}

await t.test('a create whose response is lost does not restore a deleted key', async (t) => {
  const key = '/registry/deleted-meanwhile';
  const store = await storeBehind(t, ['answerLost'], async () => await remove(key));
  t.match(await store.create(key, Buffer.from('ours')), { succeeded: true });
  t.equal(await direct.get(key), undefined);
});

await t.test('delayed creates do not restore deleted keys', async (t) => {
  const keys = ['/registry/late-1', '/registry/late-2', '/registry/late-3'];
  const store = await storeBehind(t, ['requestLate', 'requestLate', 'requestLate']);
  for (const result of await Promise.all(keys.map(async (key) => await store.create(key, Buffer.from('ours')))))
    t.match(result, { succeeded: true });
  for (const key of keys) await remove(key);
  t.equal(lateRequests.length, keys.length);
  for (const deliver of lateRequests) await deliver();
  for (const key of keys) t.equal(await direct.get(key), undefined);
  t.match(
    await direct.create('/registry/later', Buffer.from('x')),
    { succeeded: true },
    'another server can still create objects',
  );
  t.match(await direct.create('/registry/later', Buffer.from('y')), { succeeded: false });
});

await t.test('a write fails when all its attempts are lost', async (t) => {
  const store = await storeBehind(
    t,
    Array.from({ length: 50 }, () => 'requestLost' as const),
  );
  await t.rejects(store.create('/registry/never', Buffer.from('x')), { code: 'unknownFate' });
  t.equal(await direct.get('/registry/never'), undefined);
});

await t.test('the error reports how many members respond', slow, async (t) => {
  const gone = `http://127.0.0.1:${await freePort()}`;
  // A member without a quorum accepts requests, and they time out.
  const alone = createHttpServer((request, response) => {
    const isStatus = request.url === '/v3/maintenance/status';
    response.statusCode = isStatus ? 200 : 503;
    response.end(isStatus ? '{"header":{}}' : '{"code":14,"message":"etcdserver: request timed out"}');
  }).listen(0, '127.0.0.1');
  await once(alone, 'listening');
  t.teardown(() => alone.close());
  const left = `http://127.0.0.1:${(alone.address() as AddressInfo).port}`;
  await using client = new EtcdClient({ endpoints: [gone, left, gone] });
  const store = new ObjectStore(client, systemClock);
  const message = /^waiting for the store to start: 1 of 3 members respond/u;
  await t.rejects(store.create('/registry/a', Buffer.from('x')), { message });
  await t.rejects(store.get('/registry/a'), { message });
  t.match(toStatusError(await store.get('/registry/a').catch((error: unknown) => error)), { status: { message } });
});
