/** Event writes when the store has lost the lease that they share. */
import t from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { ApiFixture, etcdClientOf, startStore, startVirtualStore, type Answer } from './api-fixture.ts';
import { StoreProxy } from './store-proxy.ts';

const events = '/api/v1/namespaces/default/events';

async function record(api: ApiFixture, name: string): Promise<Answer> {
  const involvedObject = { kind: 'Pod', namespace: 'default', name: 'web' };
  return await api.request('POST', events, { body: { metadata: { name }, involvedObject } });
}

await t.test('Events are created and updated after their lease is revoked, and share one new lease', async (t) => {
  await using store = await startVirtualStore();
  await using etcd = etcdClientOf(store);
  await using api = await ApiFixture.start(store);
  const leaseOf = async (name: string): Promise<bigint> =>
    (await etcd.range({ key: Buffer.from(`/registry/events/default/${name}`) })).kvs[0]?.lease ?? 0n;
  await record(api, 'old');
  await store.clock.advance(61_000);
  await record(api, 'first');

  await etcd.leaseRevoke(await leaseOf('first'));
  const patch = { body: { count: 2 }, type: 'application/merge-patch+json' };
  t.equal((await api.request('PATCH', `${events}/old`, patch)).status, 200);

  await etcd.leaseRevoke(await leaseOf('old'));
  const names = ['a', 'b', 'c'];
  t.same(await Promise.all(names.map(async (name) => (await record(api, name)).status)), [201, 201, 201]);
  const leases = new Set(await Promise.all(names.map(leaseOf)));
  t.equal(leases.size, 1);
  t.notOk(leases.has(0n), 'the Events still expire');
});

await t.test('an Event is created right after the store is restored under a running server', async (t) => {
  await using original = await startStore();
  await using restored = await startStore();
  await using proxy = await new StoreProxy(original).listen();
  await using api = await ApiFixture.start(proxy, { reconcilesEndpoints: false });
  await using from = etcdClientOf(original);
  await using to = etcdClientOf(restored);
  const { kvs } = await from.range({ key: Buffer.from('/registry/namespaces/default') });
  for (const { key, value } of kvs) await to.put({ key, value });
  t.equal((await record(api, 'undone')).status, 201);

  proxy.redirect(restored);
  await eventually(async () => (await api.request('GET', `${events}/undone`)).status === 404);
  await eventually(async () => (await api.request('GET', '/readyz')).status === 200);
  t.match(await record(api, 'new'), { status: 201, body: { kind: 'Event' } });
});
