import { generateKeyPairSync } from 'node:crypto';
import { configMaps, namespaces, secrets, serviceAccounts, type Secret, type Stored } from '@naru/api';
import { decodeJwt, DynamicTls, isJwtSignedBy } from '@naru/component';
import { eventually, TestAuthority } from '@naru/testkit';
import t from 'tap';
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

void t.test('what becomes of a token Secret', (t) => {
  const present = { ...account, metadata: { ...account.metadata, uid: 'u' } };
  t.same(planTokenSecret(tokenSecret(named), undefined, 'CA'), { type: 'delete' });
  const other = { ...named, 'kubernetes.io/service-account.uid': 'former' };
  t.same(planTokenSecret(tokenSecret(other), present, 'CA'), { type: 'delete' }, 'it was of an account that is gone');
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

void t.test('Secrets that ask for a token get it, and every account its own where that is wanted', async (t) => {
  await using running = await Running.start((context) => [new TokensController(context, privateKey)], {
    legacyServiceAccountTokens: true,
  });
  const { client } = running;
  await client.create(serviceAccounts, account);
  const tokenOf = async (name: string): Promise<string> => {
    const secret = await client.get(secrets, name, { namespace: 'default' });
    if (secret.data?.['token'] === undefined) throw new Error('no token yet');
    return Buffer.from(secret.data['token'], 'base64').toString();
  };
  const generated = await eventually(
    async () => {
      const { secrets: references = [] } = await client.get(serviceAccounts, 'a', { namespace: 'default' });
      return await tokenOf(references[0]?.name ?? '');
    },
    { deadlineMs: 60_000 },
  );
  t.ok(await isJwtSignedBy(generated, [publicKey]));
  await client.create(secrets, tokenSecret(named));
  const asked = await eventually(async () => await tokenOf('s'), { deadlineMs: 60_000 });
  t.match(decodeJwt(asked)?.claims, {
    iss: 'kubernetes/serviceaccount',
    'kubernetes.io/serviceaccount/service-account.name': 'a',
  });
  await client.delete(serviceAccounts, 'a', { namespace: 'default' });
  const left = await eventually(
    async () => {
      const { items } = await client.list(secrets, { namespace: 'default' });
      if (items.length > 0) throw new Error('token Secrets are still there');
      return items;
    },
    { deadlineMs: 60_000 },
  );
  t.same(left, []);
});

for (const legacyServiceAccountTokens of [true, false])
  void t.test(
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
      await running.until(async () => (await client.get(secrets, 's', { namespace })).data?.['token'] !== undefined);
      for (const { metadata } of (await client.list(secrets, { namespace })).items)
        await client.delete(secrets, metadata.name, { namespace });
      await running.until(async () => {
        const { items } = await client.list(secrets, { namespace });
        const [, ...tokens] = await names();
        const exist = tokens.every((name) => items.some(({ metadata }) => metadata.name === name));
        return exist && tokens.length > 0 === legacyServiceAccountTokens;
      });
      t.equal((await names())[0], 'not-created-yet', 'a reference to another Secret stays');
    },
  );

void t.test('pods and token Secrets get a new CA of the cluster', async () => {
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
  await running.until(async () => await isPublished(first));
  rootCa.use({ ca: second });
  await running.until(async () => await isPublished(second));
});
