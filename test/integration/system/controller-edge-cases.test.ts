// Uncommon paths of the controllers, with the real API server and hollow kubelets.
import t from '@naru/testkit/tap';
import type { Pod, StatefulSet } from '@naru/api';
import { startCluster } from '@naru/naru';

await using cluster = await startCluster({ nodes: 2, time: 'frozen' });

const object = (apiVersion: string, kind: string, namespace: string, spec: object) => ({
  apiVersion,
  kind,
  metadata: { name: 'a', namespace },
  spec,
});
const statefulSet = (namespace: string, spec: object, image = 'v1') =>
  object('apps/v1', 'StatefulSet', namespace, {
    selector: { matchLabels: { app: 'a' } },
    template: { metadata: { labels: { app: 'a' } }, spec: { containers: [{ name: 'c', image }] } },
    ...spec,
  });

async function apply(manifest: ReturnType<typeof object>): Promise<void> {
  await cluster.apply([
    { apiVersion: 'v1', kind: 'Namespace', metadata: { name: manifest.metadata.namespace } },
    manifest,
  ]);
  await cluster.advance('2s');
}

await t.test('the current revision of an OnDelete StatefulSet advances when its last pod is replaced', async (t) => {
  const namespace = 'on-delete';
  for (const image of ['v1', 'v2'])
    await apply(statefulSet(namespace, { replicas: 2, updateStrategy: { type: 'OnDelete' } }, image));
  const replace = async (pod: string): Promise<unknown> => {
    await cluster.delete(`Pod/${pod}`, { namespace });
    await cluster.settle();
    const { status } = await cluster.get<StatefulSet>('StatefulSet/a', { namespace });
    return [status?.currentRevision === status?.updateRevision, status?.currentReplicas];
  };
  t.same(await replace('a-0'), [false, 1]);
  t.same(await replace('a-1'), [true, 2]);
});

await t.test('a Parallel StatefulSet deletes surplus pods while a quota refuses the missing ones', async (t) => {
  const namespace = 'parallel';
  await apply(object('v1', 'ResourceQuota', namespace, { hard: { pods: '2' } }));
  for (const start of [2, 0])
    await apply(statefulSet(namespace, { replicas: 2, podManagementPolicy: 'Parallel', ordinals: { start } }));
  await cluster.advance('10s');
  t.same(
    (await cluster.list('Pod', { namespace })).map(({ metadata }) => metadata.name),
    ['a-0', 'a-1'],
  );
});

await t.test("refused Endpoints are reported in an event in the Service's namespace", async (t) => {
  const namespace = 'endpoints';
  await apply(object('v1', 'ResourceQuota', namespace, { hard: { 'count/endpoints': '0' } }));
  await apply(object('v1', 'Service', namespace, { selector: { app: 'a' }, ports: [{ port: 80 }] }));
  t.match(await cluster.list('Event', { namespace }), [
    { reason: 'FailedToCreateEndpoint', involvedObject: { kind: 'Endpoints', name: 'a' }, message: /exceeded quota/u },
  ]);
  await cluster.delete('Service/a', { namespace });
});

await t.test('pending evictions are cancelled when the last node fails, and resume when it recovers', async (t) => {
  await apply(object('v1', 'Pod', 'default', { nodeName: 'node-1', containers: [{ name: 'c', image: 'v1' }] }));
  const isEvicted = async (): Promise<boolean> => {
    await cluster.advance('6m');
    return (await cluster.get<Pod>('Pod/a')).metadata.deletionTimestamp !== undefined;
  };
  await cluster.failNode('node-1');
  await cluster.advance('90s');
  await cluster.failNode('node-2');
  t.equal(await isEvicted(), false);
  await cluster.recoverNode('node-2');
  t.equal(await isEvicted(), true);
});
