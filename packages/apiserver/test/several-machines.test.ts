/** API servers on several machines: the `kubernetes` Service, and a list of store members that changes. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock, type Clock } from '@naru/component';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { ApiFixture, etcdClientOf, startStore, startVirtualStore } from './api-fixture.ts';
import { StoreProxy } from './store-proxy.ts';

const RECONCILE_INTERVAL_MS = 10_000;
const FILE_POLL_INTERVAL_MS = 2000;

await t.test('the kubernetes Service lists each address that has a live server', slow, async (t) => {
  await using store = await startVirtualStore();
  await using etcd = etcdClientOf(store);
  const { id: lease } = await etcd.leaseGrant({ ttl: 3600 });
  const value = Buffer.from('{"address":"192.0.2.9","port":6443}');
  await etcd.put({ key: Buffer.from('/registry/masterleases/192.0.2.9/dying'), value, lease });
  await using first = await ApiFixture.start(store, { advertiseAddress: '192.0.2.1' });
  const expectListed = async (...addresses: readonly string[]): Promise<void> => {
    const read = async (group: string, resource: string): Promise<string | undefined> => {
      const { text } = await first.request('GET', `${group}/namespaces/default/${resource}/kubernetes`);
      return text.match(/192\.0\.2\.\d+/gu)?.join();
    };
    await store.clock.advance(RECONCILE_INTERVAL_MS);
    t.equal(await read('/api/v1', 'endpoints'), addresses.join());
    t.equal(await read('/apis/discovery.k8s.io/v1', 'endpointslices'), addresses.join());
  };
  await using _second = await ApiFixture.start(store, { advertiseAddress: '192.0.2.2' });
  {
    await using _sharing = await ApiFixture.start(store, { advertiseAddress: '192.0.2.1' });
    await expectListed('192.0.2.1', '192.0.2.2', '192.0.2.9');
    await etcd.leaseRevoke(lease);
  }
  await expectListed('192.0.2.1', '192.0.2.2');
});

await t.test('--etcd-servers-file replaces --etcd-servers, and a watch survives a change of it', async (t) => {
  await using store = await startStore();
  await using before = await new StoreProxy(store).listen();
  await using after = await new StoreProxy(store).listen();
  const etcdServersFile = join(t.testdir(), 'store-servers');
  await writeFile(etcdServersFile, `${before.clientUrl}\n`);
  // The proxies use real sockets, which a virtual clock does not wait for. Only the file's poll interval is shortened.
  const clock: Clock = {
    ...systemClock,
    sleep: async (ms, options) => await systemClock.sleep(ms === FILE_POLL_INTERVAL_MS ? 20 : ms, options),
  };
  await using api = await ApiFixture.start(
    { ...store, clock },
    {
      etcdServers: ['http://127.0.0.1:0'],
      etcdConnect: undefined,
      etcdServersFile,
    },
  );
  const path = '/api/v1/namespaces/kube-public/configmaps';
  const { body } = await api.request('GET', path);
  const events = api.watch(`${path}?watch=true&resourceVersion=${body.metadata.resourceVersion}`);
  const next = events.next();
  before.hold();
  t.equal((await api.request('POST', path, { body: { metadata: { name: 'held' } } })).status, 201);
  await writeFile(etcdServersFile, `${after.clientUrl}\n`);
  t.match((await next).value, { type: 'ADDED', object: { metadata: { name: 'held' } } });
  await events.return();
});
