// The watch cache's use of the store's progress notifications. test/interop/etcd-store.test.ts runs this on etcd too.
import t from '@naru/testkit/tap';
import { ApiFixture, startStore } from '../api-fixture.ts';
import { StoreProxy } from '../store-proxy.ts';

const configMaps = '/api/v1/namespaces/default/configmaps';

await using store = await startStore();
await using proxy = await new StoreProxy(store).listen();
await using api = await ApiFixture.start(proxy);

await t.test('a server is ready after its watch has reconnected', async (t) => {
  t.equal((await api.request('GET', '/readyz')).text, 'ok');
  const watch = api.watch(`${configMaps}?watch=true`);
  await api.request('POST', configMaps, { body: { metadata: { name: 'before' } } });
  t.match((await watch.next()).value, { object: { metadata: { name: 'before' } } });
  proxy.redirect(store);
  await using other = await ApiFixture.start(store);
  await other.request('POST', configMaps, { body: { metadata: { name: 'after' } } });
  t.match((await watch.next()).value, { object: { metadata: { name: 'after' } } });
  t.equal((await api.request('GET', '/readyz')).text, 'ok');
  await watch.return(undefined);
});

await t.test('a list at a future revision times out', async (t) => {
  t.equal((await api.request('GET', `${configMaps}?resourceVersion=99999999&timeout=10ms`)).status, 504);
});
