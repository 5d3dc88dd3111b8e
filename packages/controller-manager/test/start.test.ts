import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { configMaps, leases, namespaces, serviceAccounts } from '@naru/api';
import { RestClient } from '@naru/client';
import { parseFlags, silentLogger } from '@naru/component';
import { eventually, FakeApiServer, testEnvironment, VirtualClock } from '@naru/testkit';
import { toOptions } from '../src/flags.ts';
import { controllerManagerFlags, defaultOptions, start, startControllerManager } from '../src/index.ts';
import { serveDiscovery } from './running.ts';

const server = new FakeApiServer();
serveDiscovery(server, [configMaps]);
const url = await server.start();
const client = new RestClient({ server: url });
t.teardown(async () => {
  await client[Symbol.asyncDispose]();
  await server[Symbol.asyncDispose]();
});
const kubeconfig = join(t.testdir(), 'kubeconfig');
writeFileSync(
  kubeconfig,
  JSON.stringify({
    'current-context': 'c',
    contexts: [{ name: 'c', context: { cluster: 'c', user: 'u' } }],
    clusters: [{ name: 'c', cluster: { server: url } }],
    users: [{ name: 'u', user: {} }],
  }),
);

/** Creates a namespace and waits for its default ServiceAccount, which shows that the controllers run. */
async function reconciled(namespace: string): Promise<void> {
  await client.create(namespaces, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
  await eventually(async () => await client.get(serviceAccounts, 'default', { namespace }));
}

await t.test('start takes credentials as values, and disposal leaves no timer', async (t) => {
  const clock = new VirtualClock();
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  await using manager = await start(
    {
      api: { server: url },
      healthz: { host: '127.0.0.1', port: 0 },
      rootCa: { ca: 'the CA bundle' },
      serviceAccountKey: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
    },
    testEnvironment({ clock, uuid: () => 'injected' }),
  );
  await reconciled('a');
  const published = await eventually(async () => await client.get(configMaps, 'kube-root-ca.crt', { namespace: 'a' }));
  t.same(published.data, { 'ca.crt': 'the CA bundle' });
  const lease = await client.get(leases, 'kube-controller-manager', { namespace: 'kube-system' });
  t.match(lease.spec?.holderIdentity, /_injected$/u);
  t.equal((await fetch(`http://127.0.0.1:${manager.healthzPort}/healthz`)).status, 200);
  t.ok(clock.pending > 0);
  await manager[Symbol.asyncDispose]();
  t.equal(clock.pending, 0);
});

await t.test('the default flags give the default options', async (t) => {
  const values = parseFlags(controllerManagerFlags, [`--kubeconfig=${kubeconfig}`]);
  t.hasStrict(await toOptions(values, testEnvironment({ clock: new VirtualClock() })), defaultOptions);
});

await t.test('the deprecated startControllerManager takes flag values, and stops with its signal', async (t) => {
  const values = parseFlags(controllerManagerFlags, [
    `--kubeconfig=${kubeconfig}`,
    '--controllers=serviceaccount',
    '--healthz-bind-address=',
  ]);
  const clock = new VirtualClock();
  const stop = new AbortController();
  await using _ = await startControllerManager(values, { logger: silentLogger(), signal: stop.signal, clock });
  await reconciled('b');
  t.ok(clock.pending > 0);
  stop.abort();
  await eventually(() => clock.pending === 0);
});
