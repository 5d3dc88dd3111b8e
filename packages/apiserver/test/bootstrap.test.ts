import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { BATCH_PATH, prefixRangeEnd } from '@naru/etcd';
import { StoreRecorder } from '@naru/testkit';
import { bootstrapObjects } from '../src/registry/bootstrap-objects.ts';
import { ApiFixture, etcdClientOf, startStore } from './api-fixture.ts';

const rbac = '/apis/rbac.authorization.k8s.io/v1';

await t.test('a starting server reconciles modified default roles and bindings', slow, async (t) => {
  await using store = await startStore();
  const role = `${rbac}/clusterroles/system:kube-scheduler`;
  const binding = `${rbac}/clusterrolebindings/system:kube-scheduler`;
  const before: Record<string, unknown> = {};
  {
    await using api = await ApiFixture.start(store);
    for (const path of [role, binding]) before[path] = (await api.request('GET', path)).body;
    const type = 'application/merge-patch+json';
    t.equal((await api.request('PATCH', role, { type, body: { rules: [] } })).status, 200);
    const view = { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'view' };
    const { metadata, subjects } = before[binding] as { metadata: { name: string }; subjects: unknown };
    t.equal((await api.request('DELETE', binding)).status, 200);
    const body = { kind: 'ClusterRoleBinding', metadata: { name: metadata.name }, roleRef: view, subjects };
    t.equal((await api.request('POST', `${rbac}/clusterrolebindings`, { body })).status, 201);
  }
  await using api = await ApiFixture.start(store);
  const { rules } = (await api.request('GET', role)).body as { rules?: readonly unknown[] };
  t.ok((rules ?? []).length >= (before[role] as { rules: unknown[] }).rules.length);
  t.match((await api.request('GET', binding)).body, { roleRef: { name: 'system:kube-scheduler' } });
});

await t.test('a new store is bootstrapped in five requests', slow, async (t) => {
  await using store = await startStore('in-memory');
  await using recorder = await StoreRecorder.start(store);
  await using _api = await ApiFixture.start(recorder);
  const writes = recorder.paths.filter((path) => path === BATCH_PATH || path === '/v3/kv/txn');
  t.equal(writes.length, 5, 'namespaces, other objects, priority levels, FlowSchemas and their status');
});

await t.test('servers that start together create each object once, at a revision of its own', async (t) => {
  await using store = await startStore();
  await using servers = new AsyncDisposableStack();
  const apis = await Promise.all([1, 2, 3].map(async () => servers.use(await ApiFixture.start(store))));
  const names = bootstrapObjects()
    .filter(({ kind }) => kind === 'ClusterRole')
    .map(({ metadata }) => metadata.name);
  for (const api of apis) {
    const { items = [] } = (await api.request('GET', `${rbac}/clusterroles?resourceVersion=0`)).body;
    t.same(new Set(items.map(({ metadata }) => metadata.name)), new Set(names));
  }
  await using client = etcdClientOf(store);
  const key = Buffer.from('/registry/clusterroles/');
  const { kvs } = await client.range({ key, rangeEnd: prefixRangeEnd(key), keysOnly: true });
  t.ok(kvs.every(({ version }) => version === 1));
  // A watch that resumes after one object would miss another with the same revision.
  t.equal(new Set(kvs.map(({ modRevision }) => modRevision)).size, names.length);
});
