// Objects that kube-apiserver fits into etcd's default request limit of 1.5 MiB, although their JSON is larger.
import t from '@naru/testkit/tap';
import { equalJson, patchTypes } from '@naru/api';
import { ApiFixture, startStore, type Answer } from '../api-fixture.ts';

const configMaps = '/api/v1/namespaces/default/configmaps';
const keys = (count: number, value: string): Record<string, string> =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`a-rather-long-name-of-a-dashboard-${i}.json`, value]));

await t.test("managedFields are dropped when an object would exceed the store's request limit", async (t) => {
  await using store = await startStore();
  await using api = await ApiFixture.start(store);
  const create = async (name: string, data: object, path = configMaps): Promise<Answer> =>
    await api.request('POST', path, { body: { metadata: { name }, data } });

  const escaped = { a: '"a":"b",\n'.repeat(115_000) };
  const quotes = await create('quotes', escaped);
  t.equal(quotes.status, 201, 'escapes do not count');
  t.ok(quotes.body.metadata['managedFields'], 'managedFields stay while there is room');
  const same = await api.request('PUT', `${configMaps}/quotes`, { body: quotes.body });
  t.equal(same.body.metadata.resourceVersion, quotes.body.metadata.resourceVersion, 'the same update writes nothing');
  const labelled = await api.request('PATCH', `${configMaps}/quotes`, {
    type: patchTypes.merge,
    body: { metadata: { labels: { a: 'b' } } },
  });
  t.equal(labelled.status, 200);

  const secret = await create(
    'base64',
    keys(4000, Buffer.alloc(250).toString('base64')),
    '/api/v1/namespaces/default/secrets',
  );
  t.equal(secret.status, 201, 'base64 does not count');
  t.ok(secret.body.metadata['managedFields']);

  const data = keys(9000, 'v'.repeat(100));
  const created = await create('keys', data);
  t.strictSame(
    [created.status, created.body.metadata['managedFields']],
    [201, undefined],
    'a create drops managedFields to fit',
  );
  await create('grown', {});
  const grown = await api.request('PATCH', `${configMaps}/grown`, { type: patchTypes.merge, body: { data } });
  t.strictSame(
    [grown.status, grown.body.metadata['managedFields']],
    [200, undefined],
    'a patch drops managedFields to fit',
  );
  const body = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'applied' }, data };
  const applied = await api.request('PATCH', `${configMaps}/applied?fieldManager=m`, { type: patchTypes.apply, body });
  t.equal(applied.status, 413, 'an apply needs its managedFields');
  t.equal(
    (await create('above-grpc-limit', keys(26_000, ''))).status,
    201,
    'a create fits even if its managedFields are far above the limit',
  );
  t.equal((await create('too-large', keys(40_000, ''))).status, 413, 'an object that cannot fit is rejected');
  t.equal((await api.request('GET', `${configMaps}/too-large`)).status, 404);

  await using restarted = await ApiFixture.start(store);
  for (const [name, written] of Object.entries({ quotes: labelled, keys: created, grown }))
    t.ok(
      equalJson((await restarted.request('GET', `${configMaps}/${name}`)).body, written.body),
      `another server reads ${name}`,
    );
  t.ok(equalJson(labelled.body.data, escaped));
});
