import { generateKeyPairSync } from 'node:crypto';
import { configMaps, namespaces, secrets, serviceAccounts, type Secret, type Stored } from '@naru/api';
import { decodeJwt, DynamicTls, isJwtSignedBy } from '@naru/component';
import { settle, TestAuthority } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { RootCaPublisher } from '../src/serviceaccount/root-ca-publisher.ts';
import { planTokenSecret } from '../src/serviceaccount/plan/token.ts';
import { TokensController } from '../src/serviceaccount/tokens-controller.ts';
import { Running } from './running.ts';

const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
const account = { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'a', namespace: 'default' } };
const tokenSecret = (annotations: Record<string, string>, data = {}): Stored<Secret> => ({
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 's', uid: 's', namespace: 'default', annotations },
  type: 'kubernetes.io/service-account-token',
  data,
});
const named = { 'kubernetes.io/service-account.name': 'a' };

await t.test('a token Secret is filled, kept or deleted according to its ServiceAccount', (t) => {
  const present = { ...account, metadata: { ...account.metadata, uid: 'u' } };
  t.same(planTokenSecret(tokenSecret(named), undefined, 'CA'), { type: 'delete' });
  const other = { ...named, 'kubernetes.io/service-account.uid': 'former' };
  t.same(
    planTokenSecret(tokenSecret(other), present, 'CA'),
    { type: 'delete' },
    'the Secret belongs to a deleted ServiceAccount',
  );
  t.match(planTokenSecret(tokenSecret(named), present, 'CA'), {
    type: 'fill',
    secret: {
      metadata: { annotations: { 'kubernetes.io/service-account.uid': 'u' } },
      data: { 'ca.crt': 'Q0E=', namespace: 'ZGVmYXVsdA==' },
    },
    claims: { sub: 'system:serviceaccount:default:a', 'kubernetes.io/serviceaccount/secret.name': 's' },
  });
  const own = { ...named, 'kubernetes.io/service-account.uid': 'u' };
  const full = { token: 'eA==', 'ca.crt': 'Q0E=', namespace: 'ZGVmYXVsdA==' };
  t.same(planTokenSecret(tokenSecret(own, full), present, 'CA'), { type: 'none' });
  t.match(planTokenSecret(tokenSecret(own, full), present, 'new CA'), { type: 'fill', claims: undefined });
  t.end();
});

await t.test('token Secrets are filled, generated for legacy accounts, and deleted with their account', async (t) => {
  await using running = await Running.start((context) => [new TokensController(context, privateKey)], {
    legacyServiceAccountTokens: true,
  });
  const { client } = running;
  await client.create(serviceAccounts, account);
  const tokenOf = async (name: string): Promise<string> => {
    const secret = await client.get(secrets, name, { namespace: 'default' });
    return Buffer.from(secret.data?.['token'] ?? '', 'base64').toString();
  };
  await settle();
  const { secrets: references = [] } = await client.get(serviceAccounts, 'a', { namespace: 'default' });
  const generated = await tokenOf(references[0]?.name ?? '');
  t.ok(await isJwtSignedBy(generated, [publicKey]));
  await client.create(secrets, tokenSecret(named));
  await settle();
  t.match(decodeJwt(await tokenOf('s'))?.claims, {
    iss: 'kubernetes/serviceaccount',
    'kubernetes.io/serviceaccount/service-account.name': 'a',
  });
  await client.delete(serviceAccounts, 'a', { namespace: 'default' });
  await settle();
  t.same((await client.list(secrets, { namespace: 'default' })).items, []);
});

for (const legacyServiceAccountTokens of [true, false])
  await t.test(
    `a deleted token Secret leaves the account's secrets (legacy tokens: ${legacyServiceAccountTokens})`,
    async (t) => {
      await using running = await Running.start((context) => [new TokensController(context, privateKey)], {
        legacyServiceAccountTokens,
      });
      const { client } = running;
      const namespace = 'default';
      const names = async (): Promise<unknown[]> =>
        ((await client.get(serviceAccounts, 'a', { namespace })).secrets ?? []).map(({ name }) => name);
      await client.create(serviceAccounts, { ...account, secrets: [{ name: 'not-created-yet' }, { name: 's' }] });
      await client.create(secrets, tokenSecret(named));
      await settle();
      t.not((await client.get(secrets, 's', { namespace })).data?.['token'], undefined);
      for (const { metadata } of (await client.list(secrets, { namespace })).items)
        await client.delete(secrets, metadata.name, { namespace });
      await running.clock.advance(1000);
      const { items } = await client.list(secrets, { namespace });
      const [, ...tokens] = await names();
      t.equal(tokens.length, legacyServiceAccountTokens ? 1 : 0);
      t.same(
        tokens,
        items.map(({ metadata }) => metadata.name),
      );
      t.equal((await names())[0], 'not-created-yet', 'a reference to another Secret stays');
    },
  );

await t.test('a new cluster CA is published to ConfigMaps and token Secrets', async (t) => {
  const [first, second] = [(await TestAuthority.create('a')).cert, (await TestAuthority.create('b')).cert];
  const rootCa = new DynamicTls({ ca: first });
  await using running = await Running.start(
    (context) => [new TokensController(context, privateKey), new RootCaPublisher(context, rootCa)],
    { rootCa },
  );
  const { client } = running;
  const namespace = 'default';
  await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
  await client.create(serviceAccounts, account);
  await client.create(secrets, tokenSecret(named));
  const isPublished = async (ca: string): Promise<boolean> => {
    const { data } = await client.get(configMaps, 'kube-root-ca.crt', { namespace });
    const secret = await client.get(secrets, 's', { namespace });
    return data?.['ca.crt'] === ca && secret.data?.['ca.crt'] === Buffer.from(ca).toString('base64');
  };
  await settle();
  t.ok(await isPublished(first));
  rootCa.use({ ca: second });
  await settle();
  t.ok(await isPublished(second));
});
