/** Starting the API server in-process. */
import { generateKeyPairSync } from 'node:crypto';
import { parseFlags, silentLogger, systemClock } from '@naru/component';
import { TestAuthority, testEnvironment, VirtualClock } from '@naru/testkit';
import t from 'tap';
import { Agent, request } from 'undici';
import { ApiServer, apiserverFlags, readConfig, start, toOptions } from '../src/index.ts';
import { startStore, type Body } from './api-fixture.ts';

const flagsFor = (storeUrl: string): Parameters<typeof toOptions>[0] =>
  parseFlags(apiserverFlags, [`--etcd-servers=${storeUrl}`, '--secure-port=0', '--bind-address=127.0.0.1']);

await t.test('start takes credentials as text, uses the environment, and leaves no timer behind', async (t) => {
  await using store = await startStore();
  const authority = await TestAuthority.create('ca');
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const defaults = await toOptions(flagsFor(store.clientUrl));
  const clock = new VirtualClock();
  let uids = 0;
  const server = await start(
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
    testEnvironment({ clock, uuid: () => `uid-${++uids}` }),
  );
  const dispatcher = new Agent({ connect: { ca: authority.cert } });
  const post = async (path: string, body: object): Promise<Body> => {
    const response = await request(`https://127.0.0.1:${server.port}/api/v1/namespaces/default/${path}`, {
      method: 'POST',
      headers: { authorization: 'Bearer secret', 'content-type': 'application/json' },
      body: JSON.stringify(body),
      dispatcher,
    });
    return (await response.body.json()) as Body;
  };
  try {
    t.match(await post('serviceaccounts', { metadata: { name: 'a' } }), {
      metadata: { uid: /^uid-\d+$/u, creationTimestamp: '2026-01-01T00:00:00Z' },
    });
    t.match(await post('serviceaccounts/a/token', { spec: {} }), { status: { token: /^ey/u } });
    t.ok(clock.pending > 0);
  } finally {
    await dispatcher.close();
    await server[Symbol.asyncDispose]();
  }
  t.equal(clock.pending, 0);
});

await t.test('a start that is aborted while the store is down leaves no timer behind', async (t) => {
  const store = await startStore();
  await store[Symbol.asyncDispose]();
  const clock = new VirtualClock();
  const abort = new AbortController();
  const options = await toOptions(flagsFor(store.clientUrl));
  const rejected = t.rejects(start(options, testEnvironment({ clock, signal: abort.signal })), { message: 'stop' });
  await clock.advance(1000);
  abort.abort(new Error('stop'));
  const ticker = setInterval(() => void clock.advance(500), 20);
  await rejected;
  clearInterval(ticker);
  t.equal(clock.pending, 0);
});

await t.test('the deprecated ApiServer and readConfig still start a server', async (t) => {
  await using store = await startStore();
  const config = await readConfig(flagsFor(store.clientUrl));
  await using server = new ApiServer({ config, logger: silentLogger(), clock: systemClock, random: Math.random });
  await server.start();
  t.equal(await (await fetch(`http://127.0.0.1:${server.port}/readyz`)).text(), 'ok');
});

await t.test(
  'clusters that share a store with different prefixes allocate Service addresses independently',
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
