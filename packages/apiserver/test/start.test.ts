/** Starting the API server in-process. */
import { generateKeyPairSync } from 'node:crypto';
import { parseFlags } from '@naru/component';
import { TestAuthority, testEnvironment, VirtualClock } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { join } from 'node:path';
import { Agent, request } from 'undici';
import { apiserverFlags, start, toOptions } from '../src/index.ts';
import { ApiFixture, startStore, startVirtualStore, type Body } from './api-fixture.ts';

const flagsFor = (storeUrl: string): Parameters<typeof toOptions>[0] =>
  parseFlags(apiserverFlags, [`--etcd-servers=${storeUrl}`, '--secure-port=0', '--bind-address=127.0.0.1']);

await t.test('start accepts certificates, keys and tokens as text', async (t) => {
  await using store = await startStore();
  const authority = await TestAuthority.create('ca');
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const defaults = await toOptions(flagsFor(store.clientUrl));
  await using server = await start(
    {
      ...defaults,
      tls: {
        certificate: await authority.issue({ subject: [{ CN: ['apiserver'] }], hosts: ['127.0.0.1'] }),
        clientCa: { ca: authority.cert },
      },
      tokens: 'secret,admin,admin',
      serviceAccounts: {
        ...defaults.serviceAccounts,
        issuers: ['https://issuer.example'],
        signingKey: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
      },
    },
    testEnvironment(),
  );
  const dispatcher = new Agent({ connect: { ca: authority.cert } });
  t.teardown(async () => await dispatcher.close());
  const post = async (path: string, body: object): Promise<Body> => {
    const response = await request(`https://127.0.0.1:${server.port}/api/v1/namespaces/default/${path}`, {
      method: 'POST',
      headers: { authorization: 'Bearer secret', 'content-type': 'application/json' },
      body: JSON.stringify(body),
      dispatcher,
    });
    return (await response.body.json()) as Body;
  };
  t.match(await post('serviceaccounts', { metadata: { name: 'a' } }), { kind: 'ServiceAccount' });
  t.match(await post('serviceaccounts/a/token', { spec: {} }), { status: { token: /^ey/u } });
});

await t.test('a service account key of 1024 bits is refused, with the name of its flag', async (t) => {
  await using store = await startVirtualStore();
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 1024 });
  const key = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
  const { serviceAccounts: defaults } = await toOptions(flagsFor(store.clientUrl));
  for (const [change, message] of [
    [{ signingKey: key }, /--service-account-signing-key-file: the RSA key has only 1024 bits/u],
    [{ keys: [key] }, /--service-account-key-file: the RSA key has only 1024 bits/u],
  ] as const) {
    const serviceAccounts = { ...defaults, issuers: ['https://issuer.example'], ...change };
    await t.rejects(ApiFixture.start(store, { serviceAccounts }), message);
  }
});

await t.test("a server uses the environment's clock and UIDs, and leaves no timer behind", async (t) => {
  await using store = await startVirtualStore();
  const clock = new VirtualClock();
  let uids = 0;
  {
    await using api = await ApiFixture.start(store, {}, testEnvironment({ clock, uuid: () => `uid-${++uids}` }));
    const created = await api.request('POST', '/api/v1/namespaces/default/serviceaccounts', {
      body: { metadata: { name: 'a' } },
    });
    t.match(created.body.metadata, { uid: /^uid-\d+$/u, creationTimestamp: '2026-01-01T00:00:00Z' });
    t.ok(clock.pending > 0);
  }
  t.equal(clock.pending, 0);
});

await t.test('a start that is aborted while the store is down leaves no timer behind', async (t) => {
  const store = await startVirtualStore();
  await store[Symbol.asyncDispose]();
  const clock = new VirtualClock();
  const abort = new AbortController();
  const starting = ApiFixture.start(store, {}, testEnvironment({ clock, signal: abort.signal }));
  const rejected = t.rejects(starting, { message: 'stop' });
  await clock.advance(1000);
  abort.abort(new Error('stop'));
  await clock.advance(10_000);
  await rejected;
  t.equal(clock.pending, 0);
});

await t.test(
  'clusters that share a store with different prefixes allocate Service addresses independently',
  slow,
  async (t) => {
    await using store = await startStore();
    const defaults = await toOptions(flagsFor(store.clientUrl));
    const service = {
      metadata: { name: 'web' },
      spec: { type: 'NodePort', clusterIP: '10.0.0.77', ports: [{ port: 80, nodePort: 30_077 }] },
    };
    for (const etcdPrefix of ['/registry', '/second']) {
      await using server = await start({ ...defaults, etcdPrefix, tokens: 'secret,admin,admin' }, testEnvironment());
      const call = async (path: string, body?: object): Promise<number> => {
        const response = await request(`http://127.0.0.1:${server.port}${path}`, {
          headers: { authorization: 'Bearer secret', 'content-type': 'application/json' },
          reset: true,
          ...(body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }),
        });
        await response.body.dump();
        return response.statusCode;
      };
      t.equal(await call('/api/v1/namespaces/default/services', service), 201, etcdPrefix);
      t.equal(
        await call('/apis/networking.k8s.io/v1/ipaddresses/10.0.0.77'),
        200,
        'the allocation is under the prefix',
      );
    }
  },
);

await t.test('the front proxy may share the client CA only if its names are listed', async (t) => {
  const [one, other] = await Promise.all([TestAuthority.create('one'), TestAuthority.create('other')]);
  const { cert, key } = await one.issue({ subject: [{ CN: ['apiserver'] }], hosts: ['127.0.0.1'] });
  const dir = t.testdir({ cert, key, one: one.cert, other: other.cert, both: other.cert + one.cert });
  const load = async (proxies: string, ...more: string[]) =>
    await toOptions(
      parseFlags(apiserverFlags, [
        '--etcd-servers=http://127.0.0.1:1',
        `--tls-cert-file=${join(dir, 'cert')}`,
        `--tls-private-key-file=${join(dir, 'key')}`,
        `--client-ca-file=${join(dir, 'one')}`,
        `--requestheader-client-ca-file=${join(dir, proxies)}`,
        '--requestheader-username-headers=X-Remote-User',
        ...more,
      ]),
    );
  await t.resolves(load('other'));
  await t.resolves(load('both', '--requestheader-allowed-names=proxy'));
  await t.rejects(load('both'), { message: /contain overlapping certificates/u });
});
