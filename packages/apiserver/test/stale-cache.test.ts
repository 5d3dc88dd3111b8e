/** Requests while the watch cache does not follow the store: it lags, or the store was restored. */
import { systemClock } from '@naru/component';
import t from '@naru/testkit/tap';
import { eventually, settle, testEnvironment } from '@naru/testkit';
import { scanRange } from '../src/storage/range-scan.ts';
import { ObjectStore } from '../src/storage/object-store.ts';
import { ApiFixture, etcdClientOf, startStore, startVirtualStore, type Answer } from './api-fixture.ts';
import { StoreProxy } from './store-proxy.ts';

const configMaps = '/api/v1/namespaces/default/configmaps';

await t.test('a change back to the stale cached value is written', async (t) => {
  await using store = await startStore();
  await using lagging = await new StoreProxy(store).listen();
  await using api = await ApiFixture.start(lagging);
  const set = async (value: string, query = ''): Promise<Answer> =>
    await api.request('PATCH', `${configMaps}/a${query}`, {
      type: 'application/merge-patch+json',
      body: { data: { key: value } },
    });
  await api.request('POST', configMaps, { body: { metadata: { name: 'a' }, data: { key: 'old' } } });
  t.match(await api.request('GET', `${configMaps}/a`), { status: 200 }, 'the object is cached');
  lagging.hold();
  const changed = await set('new');
  const dry = await set('old', '?dryRun=All');
  t.equal(
    dry.body.metadata.resourceVersion,
    changed.body.metadata.resourceVersion,
    'a dry run uses the latest version',
  );
  const back = await set('old');
  t.equal(back.status, 200);
  t.ok(
    Number(back.body.metadata.resourceVersion) > Number(changed.body.metadata.resourceVersion),
    'the resourceVersion advances',
  );
  const same = await set('old');
  t.equal(same.body.metadata.resourceVersion, back.body.metadata.resourceVersion, 'a no-op update is not written');
  lagging.release();
  t.match((await api.request('GET', `${configMaps}/a`)).body, { data: { key: 'old' } });
});

await t.test('a server whose cache has stalled is alive but not ready', async (t) => {
  await using store = await startVirtualStore();
  const { clock } = store;
  await using lagging = await new StoreProxy(store).listen();
  await using api = await ApiFixture.start(lagging, {}, testEnvironment({ clock }));
  await settle();
  lagging.hold();
  await api.request('POST', configMaps, { body: { metadata: { name: 'a' } } });
  const [stalled] = await Promise.all([api.request('GET', '/readyz'), clock.advance(3000)]);
  t.match(stalled, { status: 500, text: /\[\+\]etcd ok[\s\S]*\[-\]watch-cache failed/u });
  t.equal((await api.request('GET', '/livez')).text, 'ok');
  lagging.release();
  t.equal((await api.request('GET', '/readyz')).text, 'ok');
  lagging.redirect(store);
  await settle();
  t.equal((await api.request('POST', configMaps, { body: { metadata: { name: 'b' } } })).status, 201);
  const [reconnected] = await Promise.all([api.request('GET', '/readyz'), clock.advance(3000)]);
  t.equal(reconnected.text, 'ok', 'a watch that reconnects is not a stall');
});

for (const hasPassed of [false, true])
  await t.test(
    `watches expire after a restore whose revision is ${hasPassed ? 'above' : 'below'} the old one`,
    async (t) => {
      await using original = await startStore();
      await using restored = await startStore();
      await using proxy = await new StoreProxy(original).listen();
      await using api = await ApiFixture.start(proxy, { reconcilesEndpoints: false });
      await using from = etcdClientOf(original);
      await using to = etcdClientOf(restored);
      for await (const { items } of scanRange(new ObjectStore(from, systemClock), '/registry/namespaces/'))
        for (const { key, value } of items) await to.put({ key: Buffer.from(key), value: value as Buffer });
      const undone = await api.request('POST', configMaps, { body: { metadata: { name: 'undone' } } });
      const oldRevision = Number(undone.body.metadata.resourceVersion);
      const watch = api.watch(`${configMaps}?watch=true`);
      t.match((await watch.next()).value, { type: 'ADDED' });
      if (hasPassed) for (let i = 0; i < oldRevision + 50; i++) await to.put({ key: Buffer.from('pad') });

      proxy.redirect(restored);
      t.match((await watch.next()).value, { type: 'ERROR', object: { code: 410 } }, 'watchers must list again');
      await eventually(async () => (await api.request('GET', '/readyz')).status === 200);
      t.equal((await api.request('POST', configMaps, { body: { metadata: { name: 'new' } } })).status, 201);
      t.equal((await api.request('GET', `${configMaps}/new`)).status, 200);
      t.equal((await api.request('GET', `${configMaps}/undone`)).status, 404);
      const resumed = await api.request(
        'GET',
        `${configMaps}?watch=true&timeoutSeconds=5&resourceVersion=${oldRevision}`,
      );
      t.match(resumed.text, /"code":410/u, 'a watch that resumes from the old history gets 410');
    },
  );
