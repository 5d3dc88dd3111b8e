import { configMaps, jobs, leases, pods, replicaSets, type Stored } from '@naru/api';
import t from '@naru/testkit/tap';
import { ObjectQuota, type QuotaWrite } from '../src/registry/object-quota.ts';
import { ObjectStore } from '../src/storage/object-store.ts';
import { scanRange } from '../src/storage/range-scan.ts';
import { ApiFixture, etcdClientOf, startVirtualStore } from './api-fixture.ts';

const NS = '/api/v1/namespaces/default';
const MIB = 2 ** 20;
const large = (name: string, letter = 'x') => ({ body: { metadata: { name }, data: { a: letter.repeat(900_000) } } });

await t.test('a full cluster refuses growth, and still starts, updates and deletes', async (t) => {
  await using store = await startVirtualStore();
  const role = '/apis/rbac.authorization.k8s.io/v1/clusterroles/view';
  {
    await using api = await ApiFixture.start(store, { objectQuotaBytes: 3 * MIB });
    await api.request('POST', `${NS}/configmaps`, { body: { metadata: { name: 'held', finalizers: ['a.b/c'] } } });
    const answers = await Promise.all(
      ['a', 'b', 'c', 'd'].map(async (name) => await api.request('POST', `${NS}/configmaps`, large(name))),
    );
    t.strictSame(
      answers.map(({ status }) => status).toSorted((a, b) => a - b),
      [201, 201, 403, 403],
      'writes in flight count',
    );
    await api.server.caughtUp();
    const { body } = await api.request('POST', `${NS}/configmaps`, large('e'));
    t.match(
      body.message,
      /^configmaps "e" is forbidden: the cluster is full: .* of the 3\.0 MiB .*\(configmaps 1\.7 MiB, /u,
    );
    await api.request('DELETE', role);
  }
  await using api = await ApiFixture.start(store, { objectQuotaBytes: 1.5 * MIB });
  const status = async (...call: Parameters<typeof api.request>): Promise<number> =>
    (await api.request(...call)).status;
  const patch = async (data: object): Promise<number> =>
    await status('PATCH', `${NS}/configmaps/held`, { type: 'application/merge-patch+json', body: { data } });
  const service = {
    body: { metadata: { name: 'web' }, spec: { type: 'NodePort', ports: [{ port: 80, nodePort: 30_001 }] } },
  };
  t.equal(await status('GET', role), 200, 'bootstrap objects are created above the quota');
  t.equal(await status('POST', `${NS}/services`, service), 403);
  t.strictSame([await patch({ a: 'small' }), await patch({ a: 'x'.repeat(5000) })], [200, 403]);
  t.equal(await status('DELETE', `${NS}/configmaps/held`), 200);
  t.equal(await status('DELETE', `${NS}/configmaps`), 200);
  await api.server.caughtUp();
  t.equal(await status('POST', `${NS}/services`, service), 201, 'the refused Service has released its node port');
});

await t.test('small writes have a bounded reserve, and deletions and the components have no bound', async (t) => {
  const quota = new ObjectQuota(MIB);
  const cache = { size: 0, sizeBytes: 2 * MIB, diskBytes: 0 };
  quota.count([{ resource: configMaps, cache }]);
  const controller = 'system:kube-controller-manager';
  const writes: Record<string, Partial<QuotaWrite>> = {
    create: {},
    byServiceAccount: { user: 'system:serviceaccount:a:b' },
    podByController: { user: controller, resource: pods },
    inKubeSystem: { metadata: { namespace: 'kube-system' } },
    grow: { oldBytes: 100 },
    shrink: { oldBytes: 900 },
    terminate: { oldBytes: 100, metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } },
    leaseByController: { user: controller, resource: leases },
    podStatus: { user: 'system:node:a', resource: pods, oldBytes: 100, bytes: 9000 },
  };
  const admitted = (): readonly string[] =>
    Object.keys(writes).filter((name) => {
      try {
        quota.release(
          quota.admit({
            resource: configMaps,
            metadata: {},
            user: 'joe',
            bytes: 500,
            oldBytes: undefined,
            ...writes[name],
          }),
        );
        return true;
      } catch {
        return false;
      }
    });
  const always = ['shrink', 'terminate', 'leaseByController', 'podStatus'];
  t.strictSame(admitted(), ['inKubeSystem', 'grow', ...always]);
  cache.sizeBytes += MIB / 10;
  t.strictSame(admitted(), always);
  cache.sizeBytes = 0;
  t.strictSame(admitted(), Object.keys(writes));
});

await t.test('a full cluster lets workloads replace their pods and roll out, but not grow', async (t) => {
  const quota = new ObjectQuota(MIB);
  const cache = { size: 0, sizeBytes: 0, diskBytes: 0 };
  quota.count([{ resource: configMaps, cache }]);
  const pod = (deployment: string, hash: string, name = 'new'): Stored['metadata'] => ({
    name: `${deployment}-${name}`,
    namespace: 'default',
    uid: '',
    labels: { 'pod-template-hash': hash },
    ownerReferences: [
      { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: `${deployment}-${hash}`, uid: '', controller: true },
    ],
  });
  const observe = (type: 'ADDED' | 'MODIFIED' | 'DELETED', metadata: Stored['metadata']): void =>
    quota.observe({ type, resource: pods, object: { metadata } as Stored });
  const admits = (write: Partial<QuotaWrite>): boolean => {
    const user = 'system:kube-controller-manager';
    try {
      quota.release(quota.admit({ resource: pods, metadata: {}, user, bytes: 1500, oldBytes: undefined, ...write }));
      return true;
    } catch {
      return false;
    }
  };
  const fill = (deployment: string, hash: string): number => {
    let count = 0;
    for (; count < 10 && admits({ metadata: pod(deployment, hash, `${hash}-${count}`) }); count++)
      observe('ADDED', pod(deployment, hash, `${hash}-${count}`));
    return count;
  };
  for (const name of 'abcd') observe('ADDED', pod('web', 'v1', name));
  observe('ADDED', pod('greedy', 'v1', 'a'));
  t.ok(admits({}), 'there is room');
  cache.sizeBytes = 1.15 * MIB;
  t.equal(fill('greedy', 'v1'), 1, 'a workload that wants more gets one pod');
  for (const name of 'abcd') for (const type of ['MODIFIED', 'DELETED'] as const) observe(type, pod('web', 'v1', name));
  t.notOk(admits({ metadata: pod('web', 'v1'), user: 'joe' }), 'only a controller uses the reserve');
  t.equal(fill('web', 'v2'), 5, 'all pods are replaced, also by another ReplicaSet, with one to spare');
  t.ok(admits({ resource: replicaSets }));
  t.notOk(admits({ resource: jobs }));
  const operator = 'system:serviceaccount:a:operator';
  t.ok(admits({ resource: leases, user: operator, oldBytes: 1400 }), "an operator's Lease can change hands");
  t.notOk(admits({ resource: configMaps, user: operator, oldBytes: 1400 }), 'the reserve of small writes is used up');
  cache.sizeBytes = 1.2 * MIB;
  t.notOk(admits({ resource: replicaSets }), 'the reserve is bounded');
});

await t.test('a full cluster counts the pods that are being created, unless their creation fails', async (t) => {
  await using store = await startVirtualStore();
  const headers = { 'impersonate-user': 'system:kube-controller-manager', 'impersonate-group': 'system:masters' };
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'web', uid: 'w', controller: true }];
  const spec = { containers: [{ name: 'c', image: 'i' }] };
  const create = async (api: ApiFixture, name: string): Promise<number> =>
    (await api.request('POST', `${NS}/pods`, { headers, body: { metadata: { name, ownerReferences }, spec } })).status;
  const disableAdmissionPlugins = ['ServiceAccount'];
  {
    await using api = await ApiFixture.start(store, { disableAdmissionPlugins });
    await api.request('POST', `${NS}/configmaps`, large('a'));
    await api.request('POST', `${NS}/pods`, { body: { metadata: { name: 'taken' }, spec } });
    await create(api, 'first');
  }
  await using api = await ApiFixture.start(store, { disableAdmissionPlugins, objectQuotaBytes: MIB });
  t.strictSame([await create(api, 'taken'), await create(api, 'first')], [409, 409]);
  const statuses = await Promise.all(Array.from({ length: 8 }, async (_, i) => await create(api, `web-${i}`)));
  t.strictSame(
    statuses.filter((status) => status !== 403),
    [201],
  );
});

await t.test('updates of a large object do not accumulate in the store or the watch cache', async (t) => {
  await using store = await startVirtualStore();
  await using api = await ApiFixture.start(store, { objectQuotaBytes: 8 * MIB });
  await using client = etcdClientOf(store);
  const { resourceVersion } = (await api.request('POST', `${NS}/configmaps`, large('a'))).body.metadata;
  await api.request('POST', `${NS}/secrets`, { body: { metadata: { name: 'quiet' } } });
  for (const letter of 'abcdefghijk') await api.request('PUT', `${NS}/configmaps/a`, large('a', letter));
  await t.rejects(client.range({ key: Buffer.from('a'), revision: Number(resourceVersion) }), { code: 'compacted' });
  const firstEvent = async (resource: string): Promise<string | undefined> =>
    (await api.watch(`${NS}/${resource}?watch=1&resourceVersion=${resourceVersion}`).next()).value?.type;
  t.strictSame([await firstEvent('configmaps'), await firstEvent('secrets')], ['ERROR', 'ADDED']);
});

await t.test('kv-raft bounds the pages of a scan in bytes', async (t) => {
  await using store = await startVirtualStore();
  await using client = etcdClientOf(store);
  using objects = new ObjectStore(client, store.clock);
  for (const name of 'abcd') await client.put({ key: Buffer.from(`/${name}`), value: Buffer.alloc(600_000) });
  const pages = await Array.fromAsync(scanRange(objects, '/'));
  t.strictSame(
    pages.map(({ items }) => items.map(({ key }) => key).join()),
    ['/a,/b', '/c,/d'],
  );
});
