// Real sizes: more Secrets than one JavaScript string can hold, for a server that starts and for a client that lists.
import t from '@naru/testkit/tap';
import { secrets } from '@naru/api';
import { RestClient } from '@naru/client';
import { EtcdClient } from '@naru/etcd-client';
import { startStore } from '@naru/testkit';
import { ApiFixture } from '../../packages/apiserver/test/api-fixture.ts';

/** 547 MB of JSON; V8's longest string has 537 million characters. */
const COUNT = 410;
const data = { value: Buffer.alloc(1_000_000).toString('base64') };

await t.test(`etcd stores ${COUNT} Secrets of 1 MB`, async (t) => {
  await using store = await startStore('etcd');
  await using etcd = new EtcdClient({ endpoints: [store.clientUrl] });
  for (let i = 0; i < COUNT; i++) {
    const secret = { kind: 'Secret', apiVersion: 'v1', metadata: { name: `s${i}`, namespace: 'default' }, data };
    await etcd.put({
      key: Buffer.from(`/registry/secrets/default/s${i}`),
      value: Buffer.from(JSON.stringify(secret)),
    });
  }
  await using api = await ApiFixture.start(store);
  await using client = new RestClient({ server: api.url, bearerToken: 'admin' });
  const { items } = await client.list(secrets);
  t.equal(
    items.filter((each) => each.data?.['value'] === data.value).length,
    COUNT,
    'a new API server starts and lists the Secrets',
  );
});
