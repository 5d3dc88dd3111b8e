/** Values encrypted in the store. */
import t from '@naru/testkit/tap';
import { parseEncryptionConfig } from '../src/storage/encryption/encryption-config.ts';
import { ApiFixture, etcdClientOf, startStore } from './api-fixture.ts';

const key = (byte: number): string => Buffer.alloc(32, byte).toString('base64');
const config = (providers: readonly string[], resources = '[secrets]'): string =>
  `kind: EncryptionConfiguration\napiVersion: apiserver.config.k8s.io/v1\nresources:\n- resources: ${resources}\n  providers:\n${providers.map((each) => `  - ${each}\n`).join('')}`;
const provider = (name: string, keyName: string, byte: number): string =>
  `${name}: {keys: [{name: ${keyName}, secret: ${key(byte)}}]}`;
const at = '/registry/secrets/default/s';

await t.test('every provider decrypts its own ciphertext, and the authenticated ones reject a modified one', (t) => {
  const value = Buffer.from('{"data":"x"}');
  for (const name of ['aescbc', 'aesgcm', 'secretbox']) {
    const encryption = parseEncryptionConfig(config([provider(name, 'key1', 1), 'identity: {}']), '/registry');
    const sealed = encryption.seal(at, value);
    t.equal(sealed.subarray(0, 8 + name.length + 9).toString(), `k8s:enc:${name}:v1:key1:`);
    t.notMatch(sealed.toString('latin1'), 'data');
    t.same(encryption.open(at, sealed), value);
    t.same(encryption.open(at, value), value, 'a plaintext value stays readable');
    t.equal(encryption.isStale(at, value), true);
    t.equal(encryption.isStale(at, sealed), false);
    const changed = Buffer.from(sealed);
    changed[changed.length - 1] = (changed[changed.length - 1] ?? 0) ^ 1;
    // CBC is not authenticated.
    if (name !== 'aescbc')
      t.throws(() => encryption.open(at, changed), { message: /unable to authenticate|cannot be decrypted/u });
    t.same(encryption.seal('/registry/configmaps/default/c', value), value, 'other resources are not encrypted');
  }
  const gcm = parseEncryptionConfig(config([provider('aesgcm', 'key1', 1)]), '/registry');
  t.throws(
    () => gcm.open('/registry/secrets/default/other', gcm.seal(at, value)),
    { message: /unable to authenticate/u },
    'a ciphertext is bound to its storage key',
  );
  t.throws(() => gcm.open(at, value), { message: /no matching prefix found/u });
  const rotated = parseEncryptionConfig(
    config([provider('aescbc', 'key2', 2), provider('aesgcm', 'key1', 1)]),
    '/registry',
  );
  const before = gcm.seal(at, value);
  t.same(rotated.open(at, before), value);
  t.equal(rotated.isStale(at, before), true);
  const wide = parseEncryptionConfig(config([provider('aescbc', 'k', 3)], "['*.example.com', '*.']"), '/registry');
  t.notSame(wide.seal('/registry/example.com/widgets/default/w', value), value);
  t.notSame(wide.seal('/registry/configmaps/default/c', value), value);
  t.same(wide.seal('/registry/deployments/default/d', value), value);
  t.same(wide.seal('/registry/ranges/serviceips', value), value);
  t.end();
});

await t.test('an invalid configuration is rejected', (t) => {
  t.throws(() => parseEncryptionConfig('kind: Other', '/registry'), { message: /--encryption-provider-config/u });
  t.throws(() => parseEncryptionConfig(config(['aescbc: {keys: [{name: k, secret: YWJj}]}']), '/registry'), {
    message: /resources\[0\]\.providers\[0\]\.aescbc\.keys\[0\]\.secret: secret is not of the expected length/u,
  });
  t.throws(() => parseEncryptionConfig(config(['kms: {name: x}']), '/registry'), { message: /kms is not supported/u });
  t.end();
});

await t.test('a masked rule is an error that says how to repair the file', (t) => {
  const rule = (resources: string, ...providers: string[]): string =>
    config(providers, resources).split('resources:\n')[1] ?? '';
  const [everything, own] = [provider('aesgcm', 'all', 1), provider('aescbc', 'own', 2)];
  const masking = config([everything], "['*.*']");
  t.throws(() => parseEncryptionConfig(masking + rule('[secrets]', own), '/registry'), {
    message:
      /masked by earlier rule "\*\.\*"\. Move it to a rule before resources\[0\], and append the providers of resources\[0\]/u,
  });
  const value = Buffer.from('{}');
  const repaired = parseEncryptionConfig(config([own, everything]) + rule("['*.*']", everything), '/registry');
  t.same(repaired.open(at, parseEncryptionConfig(masking, '/registry').seal(at, value)), value);
  t.end();
});

await t.test('objects that earlier releases left unencrypted despite a rule stay readable, and no others', (t) => {
  const encryption = parseEncryptionConfig(
    config([provider('aescbc', 'k', 1)], '[secrets., events, configmaps]'),
    '/registry',
  );
  const value = Buffer.from('{}');
  for (const path of [at, '/registry/events/default/e']) {
    t.same(encryption.open(path, value), value);
    t.ok(encryption.isStale(path, value));
  }
  t.throws(() => encryption.open('/registry/configmaps/default/c', value), { message: /no matching prefix/u });
  t.end();
});

await t.test('Secrets are encrypted at rest, and a no-op write re-encrypts them after a key rotation', async (t) => {
  await using store = await startStore();
  await using client = etcdClientOf(store);
  const stored = async (): Promise<string> => {
    const { kvs } = await client.range({ key: Buffer.from(at) });
    return kvs[0]?.value.toString('latin1') ?? '';
  };
  const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 's' }, data: { password: 'aHVudGVyMg==' } };
  const path = '/api/v1/namespaces/default/secrets';
  const first = parseEncryptionConfig(config([provider('aescbc', 'key1', 1), 'identity: {}']), '/registry');
  {
    await using api = await ApiFixture.start(store, { encryption: first });
    const created = await api.request('POST', path, { body: secret });
    t.equal(created.status, 201, created.text);
    t.match(await stored(), /^k8s:enc:aescbc:v1:key1:/u);
    const read = await api.request('GET', `${path}/s`);
    t.match(read.body.data, { password: 'aHVudGVyMg==' }, 'decrypted from a watch event');
  }
  const second = parseEncryptionConfig(
    config([provider('aesgcm', 'key2', 2), provider('aescbc', 'key1', 1)]),
    '/registry',
  );
  await using api = await ApiFixture.start(store, { encryption: second });
  const read = await api.request('GET', `${path}/s`);
  t.match(read.body.data, { password: 'aHVudGVyMg==' }, 'decrypted from the initial list');
  const replaced = await api.request('PUT', `${path}/s`, { body: read.body });
  t.equal(replaced.status, 200, replaced.text);
  t.match(await stored(), /^k8s:enc:aesgcm:v1:key2:/u);
  const deleted = await api.request('DELETE', `${path}/s`);
  t.equal(deleted.status, 200, deleted.text);
});
