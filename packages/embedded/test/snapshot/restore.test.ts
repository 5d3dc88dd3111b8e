import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { findCondition, type Node, type Pod, type ResourceQuota, type Service } from '@naru/api';
import { RestClient } from '@naru/client';
import { ferryDefinition, podSpec, SnapshotFixture, workload, type Manifest } from './snapshot-fixture.ts';

const fixture = await SnapshotFixture.start();
t.teardown(async () => await fixture[Symbol.asyncDispose]());
const { cluster } = fixture;

const clean = await cluster.snapshot();
t.beforeEach(async () => await cluster.restore(clean));

const pod = (name: string, spec: object = {}): Manifest => ({ kind: 'Pod', metadata: { name }, spec: podSpec(spec) });
const configMap = (name: string): Manifest => ({ kind: 'ConfigMap', metadata: { name } });
const hold = { metadata: { finalizers: ['example.com/hold'] } };
const release = { metadata: { finalizers: null } };
const names = async (kind: string): Promise<unknown[]> =>
  (await fixture.list(kind)).map(({ metadata }) => metadata.name);
const readyOf = async (name: string): Promise<string | undefined> =>
  findCondition((await fixture.get<Node>('Node', name)).status?.conditions, 'Ready')?.status;

function webhookConfiguration(port: number, ca: string, resources: readonly string[]): Manifest {
  const webhook = {
    name: 'check.example.com',
    clientConfig: { url: `https://127.0.0.1:${port}/`, caBundle: Buffer.from(ca).toString('base64') },
    rules: [{ apiGroups: ['*'], apiVersions: ['*'], operations: ['*'], resources }],
    admissionReviewVersions: ['v1'],
    sideEffects: 'None',
    timeoutSeconds: 30,
  };
  return { kind: 'ValidatingWebhookConfiguration', metadata: { name: 'check' }, webhooks: [webhook] };
}

await t.test('snapshots can be restored in any order, and controllers work afterwards', slow, async (t) => {
  await fixture.create(workload('Deployment', 'web', { replicas: 2 }));
  const a = await fixture.checkpoint();
  await fixture.delete('Deployment', 'web');
  await fixture.create(workload('Deployment', 'web', { replicas: 3 }));
  const b = await fixture.checkpoint();
  for (const restore of [a, b, a, a]) t.strictSame(await restore(), []);
  await fixture.patch('Deployment', 'web', { spec: { replicas: 5 } });
  await cluster.settle();
  const pods = await fixture.list<Pod>('Pod');
  t.equal(new Set(pods.map(({ status }) => status?.podIP ?? '').filter(Boolean)).size, 5, 'each pod has its own IP');
  await fixture.delete('Deployment', 'web');
  await cluster.settle();
  t.strictSame(await names('Pod'), [], 'the garbage collector knows the restored owners');
});

await t.test('cluster IPs, node ports and quota are taken or free as in the snapshot', slow, async (t) => {
  const service = (name: string, spec: object): Manifest => ({
    kind: 'Service',
    metadata: { name },
    spec: { type: 'NodePort', ports: [{ port: 80 }], ...spec },
  });
  await fixture.create({ kind: 'ResourceQuota', metadata: { name: 'one' }, spec: { hard: { pods: '1' } } });
  const free = await fixture.checkpoint();
  const { spec } = await fixture.create<Service>(service('first', {}));
  await fixture.create(pod('first'));
  const taken = await fixture.checkpoint();
  t.strictSame(await free(), []);
  await t.resolves(fixture.create(service('second', { clusterIP: spec?.clusterIP, ports: spec?.ports })));
  await t.resolves(fixture.create(pod('second')));
  t.strictSame(await taken(), []);
  await t.rejects(fixture.create(service('third', { clusterIP: spec?.clusterIP })), /already allocated/u);
  await t.rejects(fixture.create(service('third', { ports: spec?.ports })), /already allocated/u);
  await t.rejects(fixture.create(pod('third')), /exceeded quota/u);
});

await t.test('a restore recounts quota usage, which drops the charge for a refused create', slow, async (t) => {
  const used = async (): Promise<unknown> => (await fixture.get<ResourceQuota>('ResourceQuota', 'pods')).status?.used;
  await fixture.create({ kind: 'ResourceQuota', metadata: { name: 'pods' }, spec: { hard: { pods: '5' } } });
  await cluster.settle();
  await fixture.create(pod('twice'));
  await t.rejects(fixture.create(pod('twice')), /already exists/u);
  const snapshot = await cluster.snapshot();
  t.strictSame(await used(), { pods: '2' });
  await cluster.restore(snapshot);
  t.strictSame(await used(), { pods: '1' });
});

await t.test('a deletion that waits for a finalizer can be undone, and resumed', slow, async (t) => {
  await fixture.create({ kind: 'Namespace', metadata: { name: 'sea' } });
  await fixture.create(ferryDefinition);
  await cluster.settle();
  const objects: Manifest[] = [
    { ...pod('one'), metadata: { name: 'one', namespace: 'sea' } },
    { kind: 'Ferry', metadata: { name: 'one' } },
  ];
  const patchAll = async (patch: object): Promise<void> => {
    for (const { kind, metadata } of objects) await fixture.patch(kind, 'one', patch, metadata.namespace);
  };
  for (const each of objects) await fixture.create(each);
  await patchAll(hold);
  const alive = await fixture.checkpoint();
  await fixture.delete('Namespace', 'sea');
  await fixture.delete('CustomResourceDefinition', ferryDefinition.metadata.name);
  const terminating = await fixture.checkpoint();
  t.strictSame(await alive(), []);
  await t.resolves(fixture.create({ kind: 'Ferry', metadata: { name: 'two', namespace: 'sea' } }));
  t.strictSame(await terminating(), []);
  await patchAll(release);
  await cluster.advance('1m');
  await t.rejects(fixture.get('Namespace', 'sea'), /not found/u);
  t.strictSame(await terminating(), [], 'also after the deletion has completed');
});

await t.test('a restore recreates the deleted volume of a claim', slow, async (t) => {
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  await fixture.create({ kind: 'PersistentVolumeClaim', metadata: { name: 'data' }, spec });
  await fixture.create(pod('db', { volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] }));
  const restore = await fixture.checkpoint();
  t.match(await fixture.list('PersistentVolume'), [{ status: { phase: 'Bound' } }]);
  await fixture.delete('Pod', 'db');
  await fixture.delete('PersistentVolumeClaim', 'data');
  await cluster.settle();
  t.strictSame(await names('PersistentVolume'), []);
  t.strictSame(await restore(), []);
});

await t.test("a ServiceAccount's token and permissions follow the restore", slow, async (t) => {
  await fixture.create({ kind: 'ServiceAccount', metadata: { name: 'robot' } });
  await fixture.create({
    kind: 'RoleBinding',
    metadata: { name: 'robot' },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'view' },
    subjects: [{ kind: 'ServiceAccount', name: 'robot', namespace: 'default' }],
  });
  const restore = await fixture.checkpoint();
  const body = { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', spec: {} };
  const path = '/api/v1/namespaces/default/serviceaccounts';
  const { status } = (await fixture.client.raw('POST', `${path}/robot/token`, { body })) as {
    status: { token: string };
  };
  await using robot = new RestClient({ ...cluster.api, bearerToken: status.token });
  await t.resolves(robot.raw('GET', path));
  await cluster.restore(clean);
  await t.rejects(robot.raw('GET', path), { code: 401 });
  await restore();
  await t.resolves(robot.raw('GET', path));
});

await t.test('a later webhook is removed, even if its server hangs or is gone', slow, async (t) => {
  const restore = await fixture.checkpoint();
  const { cert, key, ca } = await cluster.issueCertificate({ hosts: ['127.0.0.1'] });
  // It never responds.
  const server = createServer({ cert, key }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const configuration = webhookConfiguration((server.address() as AddressInfo).port, ca, ['configmaps', 'pods']);
  await fixture.create(configuration);
  await cluster.settle();
  const stuck = t.rejects(fixture.create(configMap('stuck')), /the cluster is being restored/u);
  await once(server, 'request');
  // The ReplicaSet controller gets stuck too.
  await Promise.all([once(server, 'request'), fixture.create(workload('Deployment', 'web'))]);
  t.strictSame(await restore(), []);
  await stuck;

  server.closeAllConnections();
  await once(server.close(), 'close');
  await fixture.create(configuration);
  await cluster.settle();
  await t.rejects(fixture.create(configMap('refused')), /failed calling webhook/u);
  t.strictSame(await restore(), []);
  await t.resolves(fixture.create(configMap('admitted')));
});

await t.test('a write during a restore takes effect after it', async (t) => {
  await fixture.create(configMap('before'));
  await Promise.all([cluster.restore(clean), fixture.create(configMap('during'))]);
  t.strictSame(await names('ConfigMap'), ['during', 'kube-root-ca.crt']);
});

await t.test('held writes do not use up the seats of their priority level', slow, async (t) => {
  const roleRef = { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'edit' };
  await fixture.create({
    kind: 'RoleBinding',
    metadata: { name: 'ann' },
    roleRef,
    subjects: [{ kind: 'User', name: 'ann' }],
  });
  const snapshot = await cluster.snapshot();
  const tls = await cluster.issueCertificate({ user: 'ann' });
  const WRITES = 80;
  await using ann = new RestClient({ server: cluster.server, tls, connections: WRITES });
  const path = '/api/v1/namespaces/default/configmaps';
  const times = async (call: (i: number) => Promise<unknown>): Promise<unknown> =>
    await Promise.all(Array.from({ length: WRITES }, async (_, i) => await call(i)));
  // Open the connections first, so that the writes arrive during the restore.
  await times(async () => await ann.raw('GET', path));
  await Promise.all([
    cluster.restore(snapshot),
    times(async (i) => await ann.raw('POST', path, { body: { apiVersion: 'v1', ...configMap(`c-${i}`) } })),
  ]);
  t.equal((await names('ConfigMap')).length, WRITES + 1);
});

await t.test(
  'after time has advanced, objects are restored, nodes stay Ready and Events expire again',
  slow,
  async (t) => {
    await fixture.create(workload('Deployment', 'web'));
    const restore = await fixture.checkpoint();
    await cluster.advance('2h');
    t.strictSame(await names('Event'), []);
    const nowMs = cluster.now();
    t.strictSame(await restore(), []);
    t.equal(cluster.now(), nowMs);
    const [events, pods] = [await names('Event'), await fixture.list('Pod')];
    t.not(events.length, 0);
    await cluster.advance('30m');
    t.strictSame(await names('Event'), events, 'no node was reported as NotReady');
    t.strictSame(await fixture.list('Pod'), pods);
    await cluster.advance('40m');
    t.strictSame(await names('Event'), []);
  },
);

await t.test('nodes run or have failed as in the snapshot', slow, async (t) => {
  await fixture.create(workload('DaemonSet', 'agent'));
  const healthy = await fixture.checkpoint();
  await cluster.stopNode('node-2');
  await cluster.advance('2m');
  const failed = await fixture.checkpoint();
  t.strictSame(await healthy(), []);
  await cluster.advance('2m');
  t.equal(await readyOf('node-2'), 'True');
  t.strictSame(await failed(), []);
  await cluster.advance('2m');
  t.equal(await readyOf('node-2'), 'Unknown');
  await fixture.delete('Node', 'node-1');
  await cluster.advance('2m');
  t.strictSame(await healthy(), [], 'also after a node has registered again');
  await cluster.advance('2m');
  t.strictSame([await readyOf('node-1'), await readyOf('node-2')], ['True', 'True']);
});

await t.test('concurrent operations run in the order of their calls, until the cluster stops', slow, async (t) => {
  await using other = await SnapshotFixture.start({ nodes: 1 });
  await t.rejects(other.cluster.restore(clean), /belongs to another cluster/u);
  const first = await other.cluster.snapshot();
  await other.create(configMap('later'));
  const [second] = await Promise.all([
    other.cluster.snapshot(),
    other.cluster.restore(first),
    other.cluster.advance('1m'),
  ]);
  await t.rejects(other.get('ConfigMap', 'later'), /not found/u);
  await other.cluster.restore(second);
  await t.resolves(other.get('ConfigMap', 'later'));

  const pending: Promise<unknown>[] = [
    other.cluster.restore(first),
    other.cluster.snapshot(),
    other.cluster.restore(second),
  ];
  const rejected = pending.map(async (each) => await t.rejects(each, /the cluster has stopped/u));
  await new Promise(setImmediate);
  await other.cluster[Symbol.asyncDispose]();
  await Promise.all(rejected);
});

await t.test('a deleted pod that a finalizer holds keeps its final status', slow, async (t) => {
  await using other = await SnapshotFixture.start({ nodes: 1 });
  const containers = [{ name: 'main', image: 'app:1', envFrom: [{ secretRef: { name: 'missing' } }] }];
  await other.create({ kind: 'Pod', metadata: { name: 'held' }, spec: podSpec({ containers }) });
  await other.patch('Pod', 'held', { metadata: { finalizers: ['example.com/hold'] } });
  await other.cluster.settle();
  await other.delete('Pod', 'held');
  await other.cluster.advance('1s');
  const snapshot = await other.cluster.snapshot();
  const { status } = await other.get<Pod>('Pod', 'held');
  t.equal(status?.phase, 'Failed');
  await other.patch('Pod', 'held', { metadata: { finalizers: null } });
  await other.cluster.settle();
  await other.cluster.restore(snapshot);
  t.strictSame((await other.get<Pod>('Pod', 'held')).status, status);
});
