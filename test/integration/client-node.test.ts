// @kubernetes/client-node: CRUD, watches, informers and Leases. Its streams to pods are in test/e2e/clients.test.ts.
import { deepStrictEqual } from 'node:assert';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import {
  ApiException,
  AppsV1Api,
  CoordinationV1Api,
  CoreV1Api,
  KubeConfig,
  KubernetesObjectApi,
  makeInformer,
  PatchStrategy,
  setHeaderOptions,
  V1MicroTime,
  Watch,
  type V1ConfigMap,
} from '@kubernetes/client-node';
import t from '@naru/testkit/tap';
import { scaled, slow } from '@naru/testkit/scale';
import { startCluster } from '@naru/naru';
import { eventually } from '@naru/testkit';

const namespace = 'default';
await using cluster = await startCluster();
const config = new KubeConfig();
config.loadFromString(cluster.kubeconfig);
const core = config.makeApiClient(CoreV1Api);

await t.test('objects are created, read, updated and deleted', async (t) => {
  const apps = config.makeApiClient(AppsV1Api);
  const labels = { app: 'crud' };
  const deployment = await apps.createNamespacedDeployment({
    namespace,
    body: {
      metadata: { name: 'crud' },
      spec: {
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'naru.dev/hello:1' }] } },
      },
    },
  });
  t.equal(deployment.spec?.replicas, 1);
  t.ok(deployment.metadata?.creationTimestamp instanceof Date);
  const patched = await apps.patchNamespacedDeployment(
    { namespace, name: 'crud', body: { spec: { replicas: 0 } } },
    setHeaderOptions('Content-Type', PatchStrategy.MergePatch),
  );
  t.equal(patched.spec?.replicas, 0);
  const scale = await apps.readNamespacedDeploymentScale({ namespace, name: 'crud' });
  t.equal(scale.kind, 'Scale');
  const stale = structuredClone(deployment);
  if (stale.spec !== undefined) stale.spec.replicas = 5;
  await t.rejects(apps.replaceNamespacedDeployment({ namespace, name: 'crud', body: stale }), { code: 409 });
  const list = await apps.listNamespacedDeployment({ namespace, labelSelector: 'app=crud' });
  t.equal(list.items.length, 0, 'only the pod template has the label');
  await apps.deleteNamespacedDeployment({ namespace, name: 'crud' });
  await cluster.settle();
  await t.rejects(apps.readNamespacedDeployment({ namespace, name: 'crud' }), { code: 404 });
  const objects = KubernetesObjectApi.makeApiClient(config);
  const made = await objects.create({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'made', namespace },
    data: { a: '1' },
  });
  t.match(made, { metadata: { uid: /./u } });
  await objects.delete(made);
});

/** A proxy that cuts every connection when told to. */
async function breakingProxy(
  port: number,
): Promise<{ port: number; cut: () => void; close: () => void; cuts: () => number }> {
  const sockets = new Set<Socket>();
  let cuts = 0;
  const server = createServer((client) => {
    const upstream = connect(port, '127.0.0.1');
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(from);
      from.on('error', () => undefined);
      from.once('close', () => {
        sockets.delete(from);
        to.destroy();
      });
      from.pipe(to);
    }
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const cut = (): void => {
    for (const socket of sockets) {
      cuts++;
      socket.destroy();
    }
  };
  return {
    port: (server.address() as AddressInfo).port,
    cut,
    cuts: () => cuts,
    close: () => {
      cut();
      server.close();
    },
  };
}

await t.test('an informer misses no change while its connection is cut repeatedly', slow, async (t) => {
  const proxy = await breakingProxy(Number(new URL(cluster.server).port));
  const broken = new KubeConfig();
  broken.loadFromString(cluster.kubeconfig.replaceAll(cluster.server, `https://127.0.0.1:${proxy.port}`));
  const client = broken.makeApiClient(CoreV1Api);
  const path = `/api/v1/namespaces/${namespace}/configmaps`;
  const labelSelector = 'set=informed';
  const informer = makeInformer(
    broken,
    path,
    async () => await client.listNamespacedConfigMap({ namespace, labelSelector }),
    labelSelector,
  );
  const seen = new Map<string, string>();
  const order: string[] = [];
  const put = ({ metadata, data }: V1ConfigMap): void => {
    seen.set(metadata?.name ?? '', data?.['n'] ?? '');
    order.push(`${metadata?.name ?? ''} ${data?.['n'] ?? ''}`);
  };
  let stopped = false;
  let restarts = 0;
  informer.on('add', put);
  informer.on('update', put);
  informer.on('delete', ({ metadata }) => void seen.delete(metadata?.name ?? ''));
  informer.on('error', () => {
    restarts++;
    if (!stopped) setImmediate(() => void informer.start().catch(() => undefined));
  });
  await informer.start();
  const ROUNDS = scaled(120, 15);
  for (let n = 1; n <= ROUNDS; n++) {
    const name = `informed-${n % 5}`;
    const body = { metadata: { name, labels: { set: 'informed' } }, data: { n: String(n) } };
    if (n % 7 === 0) await core.deleteNamespacedConfigMap({ namespace, name }).catch(() => undefined);
    else if (n % 5 === n || !seen.has(name))
      await core.createNamespacedConfigMap({ namespace, body }).catch(async () => {
        await core.replaceNamespacedConfigMap({ namespace, name, body });
      });
    else
      await core
        .replaceNamespacedConfigMap({ namespace, name, body })
        .catch(async () => await core.createNamespacedConfigMap({ namespace, body }));
    proxy.cut();
  }
  const { items } = await core.listNamespacedConfigMap({ namespace, labelSelector });
  const expected = new Map(items.map(({ metadata, data }) => [metadata?.name ?? '', data?.['n'] ?? '']));
  await eventually(() => deepStrictEqual(seen, expected));
  t.ok(proxy.cuts() > ROUNDS / 4, `${proxy.cuts()} connections were cut, ${restarts} restarts`);
  for (const name of ['informed-0', 'informed-1', 'informed-2', 'informed-3', 'informed-4']) {
    const numbers = order.filter((each) => each.startsWith(name)).map((each) => Number(each.split(' ')[1]));
    t.strictSame(
      numbers,
      [...numbers].toSorted((a, b) => a - b),
      `${name} never has an older value`,
    );
  }
  stopped = true;
  await informer.stop();
  proxy.close();
});

await t.test('a watch from a resourceVersion sees each change once', async (t) => {
  const { metadata } = await core.listNamespacedConfigMap({ namespace });
  const events: string[] = [];
  const deleted = Promise.withResolvers<void>();
  const abort = await new Watch(config).watch(
    `/api/v1/namespaces/${namespace}/configmaps`,
    { resourceVersion: metadata?.resourceVersion, labelSelector: 'set=watched' },
    (phase: string, object: V1ConfigMap) => {
      events.push(`${phase} ${object.data?.['n'] ?? ''}`);
      if (phase === 'DELETED') deleted.resolve();
    },
    () => undefined,
  );
  const body = (n: string): V1ConfigMap => ({
    metadata: { name: 'watched', labels: { set: 'watched' } },
    data: { n },
  });
  await core.createNamespacedConfigMap({ namespace, body: body('1') });
  await core.replaceNamespacedConfigMap({ namespace, name: 'watched', body: body('2') });
  await core.deleteNamespacedConfigMap({ namespace, name: 'watched' });
  await deleted.promise;
  t.strictSame(events, ['ADDED 1', 'MODIFIED 2', 'DELETED 2']);
  abort.abort();
});

await t.test('exactly one of several concurrent updates acquires a Lease, and stale updates conflict', async (t) => {
  const coordination = config.makeApiClient(CoordinationV1Api);
  const name = 'leader';
  const lease = await coordination.createNamespacedLease({
    namespace,
    body: { metadata: { name }, spec: { leaseDurationSeconds: 15 } },
  });
  const take = async (holderIdentity: string, seen: typeof lease): Promise<boolean> => {
    const body = structuredClone(seen);
    body.spec = Object.assign(body.spec ?? {}, { holderIdentity, renewTime: new V1MicroTime(Date.now()) });
    return await coordination.replaceNamespacedLease({ namespace, name, body }).then(
      () => true,
      (error: unknown) => {
        if (error instanceof ApiException && error.code === 409) return false;
        throw error;
      },
    );
  };
  const candidates = Array.from({ length: 8 }, (_, i) => `candidate-${i}`);
  const won = await Promise.all(candidates.map(async (each) => await take(each, lease)));
  t.equal(won.filter((each) => each).length, 1);
  const held = await coordination.readNamespacedLease({ namespace, name });
  t.equal(held.spec?.holderIdentity, candidates[won.indexOf(true)]);
  t.equal(await take('successor', held), true);
  t.equal(await take('late', held), false);
});
