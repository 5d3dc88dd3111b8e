import { generateKeyPairSync } from 'node:crypto';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { configMaps, leases, namespaces, serviceAccounts } from '@naru/api';
import { RestClient } from '@naru/client';
import { parseFlags } from '@naru/component';
import { FakeApiServer, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import { toOptions } from '../src/flags.ts';
import { controllerManagerFlags, defaultOptions, start } from '../src/index.ts';
import { serveDiscovery } from './running.ts';

await using server = new FakeApiServer();
serveDiscovery(server, [configMaps]);
await using client = new RestClient(server.access);
const controllers = ['serviceaccount'];

async function createNamespace(name: string): Promise<void> {
  await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name } });
}

/** Whether the namespace has its default ServiceAccount, which shows that the controllers run. */
async function isReconciled(namespace: string): Promise<boolean> {
  return (await client.list(serviceAccounts, { namespace })).items.length > 0;
}

async function leaseHolder(): Promise<string | undefined> {
  return (await client.get(leases, 'kube-controller-manager', { namespace: 'kube-system' })).spec?.holderIdentity;
}

function kubeconfigFlag(test: Test, url: string): string {
  const kubeconfig = JSON.stringify({
    'current-context': 'c',
    contexts: [{ name: 'c', context: { cluster: 'c', user: 'u' } }],
    clusters: [{ name: 'c', cluster: { server: url } }],
    users: [{ name: 'u', user: {} }],
  });
  return `--kubeconfig=${join(test.testdir({ kubeconfig }), 'kubeconfig')}`;
}

await t.test('start takes credentials as values, and disposal leaves no timer', async (t) => {
  const clock = new VirtualClock();
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  await using manager = await start(
    {
      api: { ...server.access, timeoutClock: clock },
      rootCa: { ca: 'the CA bundle' },
      serviceAccountKey: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
    },
    testEnvironment({ clock, uuid: () => 'injected' }),
  );
  await createNamespace('a');
  await settle();
  t.ok(await isReconciled('a'));
  t.same((await client.get(configMaps, 'kube-root-ca.crt', { namespace: 'a' })).data, { 'ca.crt': 'the CA bundle' });
  t.match(await leaseHolder(), /_injected$/u);
  t.ok(clock.pending > 0);
  await manager[Symbol.asyncDispose]();
  t.equal(clock.pending, 0);
});

await t.test('when the leader stops, a second controller manager takes over before the Lease expires', async (t) => {
  const clock = new VirtualClock();
  const options = { api: { ...server.access, timeoutClock: clock }, controllers };
  await using first = await start(options, testEnvironment({ clock, uuid: () => 'first' }));
  await settle();
  await using _ = await start(options, testEnvironment({ clock, uuid: () => 'second' }));
  await clock.advance(30_000);
  t.match(await leaseHolder(), /_first$/u);
  await first[Symbol.asyncDispose]();
  await createNamespace('b');
  await clock.advance(3000);
  t.match(await leaseHolder(), /_second$/u);
  t.ok(await isReconciled('b'));
});

await t.test('the health server listens on the given address', async (t) => {
  const healthz = { host: '127.0.0.1', port: 0 };
  await using manager = await start({ api: server.access, controllers, healthz }, testEnvironment());
  t.equal((await fetch(`http://127.0.0.1:${manager.healthzPort}/healthz`)).status, 200);
});

await t.test('the default flags give the default options', async (t) => {
  const values = parseFlags(controllerManagerFlags, [kubeconfigFlag(t, server.access.server)]);
  t.match(await toOptions(values, testEnvironment({ clock: new VirtualClock() })), defaultOptions);
});
