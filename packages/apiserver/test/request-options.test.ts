// Options, patches, YAML bodies and continue tokens are read as kube-apiserver reads them.
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { patchTypes } from '@naru/api';
import { ApiFixture, etcdClientOf, startVirtualStore } from './api-fixture.ts';

const maps = '/api/v1/namespaces/default/configmaps';

await using store = await startVirtualStore();
await using api = await ApiFixture.start(store);

const create = async (name: string): Promise<unknown> =>
  await api.request('POST', maps, { body: { metadata: { name } } });
const statusOf = async (name: string): Promise<number> => (await api.request('GET', `${maps}/${name}`)).status;

await t.test('an empty dryRun is refused by every write, and nothing is written', async (t) => {
  await create('dry');
  const before = (await api.request('GET', maps)).body.items;
  const body = { metadata: { name: 'dry' }, data: { a: 'a' } };
  const table = [
    ['POST', maps, { body: { metadata: { name: 'other' } } }, 'CreateOptions'],
    ['PUT', `${maps}/dry`, { body }, 'UpdateOptions'],
    ['PATCH', `${maps}/dry`, { body, type: patchTypes.merge }, 'PatchOptions'],
    ['DELETE', `${maps}/dry`, {}, 'DeleteOptions'],
    ['DELETE', `${maps}/dry`, { body: {} }, 'DeleteOptions'],
    ['DELETE', maps, {}, 'DeleteOptions'],
  ] as const;
  for (const [method, path, options, kind] of table)
    t.match((await api.request(method, `${path}?dryRun=`, options)).body, { code: 422, details: { kind } }, method);
  t.equal((await api.request('DELETE', `${maps}/dry?dryRun=All`, { body: {} })).status, 200);
  t.strictSame((await api.request('GET', maps)).body.items, before);
});

await t.test('null in DeleteOptions means unset, and a wrong type deletes nothing', async (t) => {
  const table = [
    ['{"gracePeriodSeconds":null}', 200],
    ['{"propagationPolicy":null}', 200],
    ['{"preconditions":{"uid":null}}', 200],
    ['{"preconditions":null}', 200],
    ['null', 200],
    ['{"preconditions":"uid"}', 400],
    ['{"orphanDependents":"true"}', 400],
    ['{"preconditions":{"uid":""}}', 409],
  ] as const;
  for (const [raw, code] of table) {
    await create('nulls');
    t.equal((await api.request('DELETE', `${maps}/nulls`, { raw })).status, code, raw);
    t.equal(await statusOf('nulls'), code === 200 ? 404 : 200);
  }
  t.equal((await api.request('DELETE', `${maps}/nulls?uid=other`)).status, 409, 'a precondition in the query');
});

await t.test('only a strategic merge patch may name another kind', async (t) => {
  const deployments = '/apis/apps/v1/namespaces/default/deployments';
  const labels = { a: 'a' };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'i' }] } };
  await api.request('POST', deployments, {
    body: { metadata: { name: 'a' }, spec: { selector: { matchLabels: labels }, template } },
  });
  const patch = async (path: string, type: string, body: unknown): Promise<unknown> =>
    (await api.request('PATCH', `${deployments}/a${path}`, { type, body })).body;
  const scale = { kind: 'Deployment', spec: { replicas: 3 } };
  t.match(await patch('/scale', patchTypes.strategicMerge, scale), { kind: 'Scale', spec: { replicas: 3 } });
  const old = { apiVersion: 'extensions/v1beta1', kind: 'Deployment', metadata: { labels } };
  t.match(await patch('', patchTypes.strategicMerge, old), { apiVersion: 'apps/v1', metadata: { labels } });
  t.match(await patch('/scale', patchTypes.merge, scale), { code: 422, details: { causes: [{ field: 'patch' }] } });
  const misspelled = [{ op: 'add', path: '/spec/replicas', vaule: 1 }];
  t.match(await patch('?fieldValidation=Strict', patchTypes.json, misspelled), {
    code: 422,
    message: /json patch unknown field "\[0\]\.vaule"/u,
  });
});

await t.test('a YAML body may close a bracket below its key, and may have more documents', async (t) => {
  const raw = 'metadata:\n  name: yaml\n  finalizers: [\n    "a/b",\n  ]\n---\nmetadata: {name: second}';
  const { body, headers } = await api.request('POST', `${maps}?dryRun=All`, { type: 'application/yaml', raw });
  t.match(body.metadata, { name: 'yaml', finalizers: ['a/b'] });
  t.match(headers.get('warning'), /only the first YAML document/u);
});

await t.test('an expired continue token is answered with a token for the remaining keys', slow, async (t) => {
  const path = '/api/v1/namespaces/kube-public/configmaps';
  const add = async (name: string): Promise<string> =>
    (await api.request('POST', path, { body: { metadata: { name } } })).body.metadata.resourceVersion ?? '';
  for (const name of ['a', 'c', 'd']) await add(name);
  const first = await api.request('GET', `${path}?limit=1`);
  const revision = await add('e');
  await using etcd = etcdClientOf(store);
  await etcd.compact({ revision: Number(revision) });
  // Another server has no snapshot of the first page's revision.
  await using other = await ApiFixture.start(store);
  const after = async ({ body }: typeof first): Promise<typeof first> =>
    await other.request('GET', `${path}?limit=2&continue=${String(body.metadata['continue'])}`);
  const expired = await after(first);
  t.match(expired.body, { code: 410, reason: 'Expired' });
  const second = await after(expired);
  const third = await after(second);
  t.strictSame(
    [second, third].map(({ body }) => body.items?.map(({ metadata }) => metadata.name)),
    [['c', 'd'], ['e']],
  );
  t.ok(Number(second.body.metadata.resourceVersion) >= Number(revision));
  t.equal(
    third.body.metadata.resourceVersion,
    second.body.metadata.resourceVersion,
    'later pages are consistent again',
  );
});
