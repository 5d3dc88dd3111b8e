/** Stored values that cannot be decrypted or decoded. */
import t, { containing } from '@naru/testkit/tap';
import { configMaps } from '@naru/api';
import { RestClient, SharedInformer } from '@naru/client';
import { silentLogger, systemClock } from '@naru/component';
import { eventually } from '@naru/testkit';
import { parseEncryptionConfig } from '../src/storage/encryption/encryption-config.ts';
import { ApiFixture, etcdClientOf, startStore, type Answer } from './api-fixture.ts';

const inDefault = '/api/v1/namespaces/default';
const unsafe = { ignoreStoreReadErrorWithClusterBreakingPotential: true };
const encryption = (byte: number): ReturnType<typeof parseEncryptionConfig> => {
  const providers = [{ aesgcm: { keys: [{ name: 'key', secret: Buffer.alloc(32, byte).toString('base64') }] } }];
  const config = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration' };
  return parseEncryptionConfig(
    JSON.stringify({ ...config, resources: [{ resources: ['secrets'], providers }] }),
    '/registry',
  );
};

await using store = await startStore();
await using etcd = etcdClientOf(store);
const plant = async (key: string, value: string): Promise<unknown> =>
  await etcd.put({ key: Buffer.from(`/registry/${key}`), value: Buffer.from(value, 'latin1') });
await using api = await ApiFixture.start(store, { encryption: encryption(1) });
const get = async (path: string): Promise<Answer> => await api.request('GET', path);

const values = {
  garbage: 'top-secret \xff',
  'cut-json': '{"data":"top-secret',
  empty: '',
  null: 'null',
  array: '[]',
  number: '1\n',
  'no-metadata': '{}',
  'bad-protobuf': 'k8s\0\x0a\x7ftop-secret',
  'unknown-version': 'k8s\0\x0a\x07\x0a\x02v9\x12\x01X',
  encrypted: 'k8s:enc:aesgcm:v1:key:top-secret',
};

await t.test('an unreadable value fails alone, is named, and can be deleted', async (t) => {
  await api.request('POST', `${inDefault}/configmaps`, { body: { metadata: { name: 'good' } } });
  for (const [name, value] of Object.entries(values)) {
    const [key, path] = [`/registry/configmaps/default/${name}`, `${inDefault}/configmaps/${name}`];
    await plant(`configmaps/default/${name}`, value);
    const answer = await get(path);
    t.match(
      answer.body,
      { code: 500, reason: 'InternalError', message: containing(`corrupt object, Code: 7, Key: ${key},`) },
      name,
    );
    t.notMatch(answer.text, /top-secret/u);
    for (const list of [`${inDefault}/configmaps`, '/api/v1/configmaps?labelSelector=a=b&resourceVersion=0'])
      t.match((await get(list)).body, { code: 500, reason: 'StorageReadError', details: { causes: [{ field: key }] } });
    for (const other of [
      `${inDefault}/configmaps/good`,
      `${inDefault}/configmaps?fieldSelector=metadata.name=good`,
      '/api/v1/namespaces/kube-public/configmaps',
      `${inDefault}/secrets`,
      '/readyz',
    ])
      t.equal((await get(other)).status, 200, other);
    t.equal((await api.request('POST', `${inDefault}/configmaps`, { body: { metadata: { name } } })).status, 409);
    t.match((await api.request('DELETE', path)).body, { code: 500, message: containing(key) });
    t.match((await api.request('DELETE', path, { body: unsafe })).body, { status: 'Success' });
    t.equal((await get(path)).status, 404);
    t.equal((await get(`${inDefault}/configmaps`)).status, 200);
  }
});

await t.test('the unsafe option needs its own verb, and is for one unreadable object only', async (t) => {
  const rbac = '/apis/rbac.authorization.k8s.io/v1/namespaces/default';
  const rules = [{ apiGroups: [''], resources: ['configmaps'], verbs: ['delete'] }];
  const roleRef = { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'r' };
  const metadata = { name: 'r' };
  await api.request('POST', `${rbac}/roles`, { body: { metadata, rules } });
  await api.request('POST', `${rbac}/rolebindings`, {
    body: { metadata, roleRef, subjects: [{ kind: 'User', name: 'joe' }] },
  });
  await plant('configmaps/default/bad', 'x');
  await get(`${inDefault}/configmaps`);
  const remove = async (path: string, body: object = unsafe, token = 'admin'): Promise<Answer> =>
    await api.request('DELETE', `${inDefault}/configmaps${path}`, { body, token });
  t.match((await remove('/bad', unsafe, 'joe')).body, {
    code: 403,
    message: /cannot unsafe-delete-ignore-read-errors/u,
  });
  t.match((await remove('/good')).body, { code: 422, message: /exclusively used to delete corrupt object/u });
  t.match((await remove('')).body, { code: 422, message: /DELETECOLLECTION/u });
  t.match((await remove('/bad', { ...unsafe, gracePeriodSeconds: 0 })).body, {
    code: 422,
    message: containing('.gracePeriodSeconds'),
  });
  t.equal((await remove('/bad?dryRun=All')).status, 200);
  t.equal((await api.request('GET', `${inDefault}/configmaps/bad`)).status, 500, 'a dry run deletes nothing');
  t.equal((await api.request('DELETE', `${inDefault}/configmaps/bad?${Object.keys(unsafe).join()}=true`)).status, 200);
});

await t.test('a watch does not report an unreadable object as deleted', async (t) => {
  await using client = new RestClient({ server: api.url, connect: api.connect, bearerToken: 'admin' });
  await using informer = new SharedInformer(configMaps, {}, { client, clock: systemClock, logger: silentLogger() });
  informer.start(new AbortController().signal);
  await api.request('POST', `${inDefault}/configmaps`, { body: { metadata: { name: 'hurt' } } });
  await eventually(() => informer.get('default', 'hurt') !== undefined);
  const before = (await get(`${inDefault}/configmaps`)).body.metadata.resourceVersion ?? '';
  const covering = api.watch(`${inDefault}/configmaps?watch=true&fieldSelector=metadata.name=hurt`);
  const other = api.watch(`${inDefault}/configmaps?watch=true&fieldSelector=metadata.name=good`);
  await Promise.all([covering.next(), other.next()]);

  await plant('configmaps/default/hurt', 'x');
  const failure = { type: 'ERROR', object: { code: 500, reason: 'StorageReadError' } };
  t.match((await covering.next()).value, failure);
  const resume = async (): Promise<unknown> =>
    (await get(`${inDefault}/configmaps?watch=true&resourceVersion=${before}`)).body;
  t.match(await resume(), failure);
  const patch = { type: 'application/merge-patch+json', body: { data: { a: 'b' } } };
  t.equal(
    (await api.request('PATCH', `${inDefault}/configmaps/hurt`, patch)).status,
    500,
    'its last version is not patched',
  );
  await api.request('PATCH', `${inDefault}/configmaps/good`, patch);
  t.match((await other.next()).value, { type: 'MODIFIED' }, 'other watches continue');
  await other.return();
  t.ok(informer.get('default', 'hurt'));

  await etcd.deleteRange({ key: Buffer.from('/registry/configmaps/default/hurt') });
  await eventually(() => informer.get('default', 'hurt') === undefined);
  t.same(informer.get('default', 'good')?.data, { a: 'b' }, 'the informer has listed again');
  t.match(await resume(), { type: 'ERROR', object: { code: 410 } });
});

await t.test('a server starts on unreadable objects, even on those that it maintains', async (t) => {
  await api.request('POST', `${inDefault}/secrets`, { body: { metadata: { name: 'sealed' } } });
  const keys = ['namespaces/kube-public', 'clusterroles/view', 'flowschemas/exempt', 'services/specs/default/s'];
  for (const key of keys) await plant(key, 'x');
  await plant('limitranges/kube-system/l', 'x');
  await using second = await ApiFixture.start(store, { encryption: encryption(2) });
  t.equal((await second.request('GET', '/readyz')).text, 'ok');
  t.equal((await second.request('GET', `${inDefault}/configmaps`)).status, 200);
  t.match((await second.request('GET', `${inDefault}/secrets/sealed`)).body, {
    code: 500,
    message: /not transformable/u,
  });
  const pod = { metadata: { name: 'p' }, spec: { containers: [{ name: 'c', image: 'i' }] } };
  const refused = await second.request('POST', '/api/v1/namespaces/kube-system/pods', { body: pod });
  t.match(
    refused.body,
    { message: containing('/registry/limitranges/kube-system/l') },
    'an unreadable LimitRange fails closed',
  );
  t.equal(
    (await api.request('DELETE', `${inDefault}/secrets/sealed`)).status,
    200,
    'the server with the key deletes it',
  );
  t.equal((await second.request('GET', `${inDefault}/secrets`)).status, 200);
});
