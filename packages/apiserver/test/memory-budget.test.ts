import assert from 'node:assert/strict';
import type { Duplex } from 'node:stream';
import {
  clusterRoles,
  configMaps,
  endpoints,
  endpointSlices,
  isForbidden,
  leases,
  pods,
  volumeAttachments,
  type ObjectMeta,
} from '@naru/api';
import type { Connect } from '@naru/component';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import type { ApiserverStartOptions } from '../src/index.ts';
import { MemoryBudget } from '../src/registry/memory-budget.ts';
import type { BudgetWrite } from '../src/registry/write-class.ts';
import { ObjectStore } from '../src/storage/object-store.ts';
import { scanRange } from '../src/storage/range-scan.ts';
import { ApiFixture, etcdClientOf, startVirtualStore, type Store } from './api-fixture.ts';

const NS = '/api/v1/namespaces/default';
const MIB = 2 ** 20;
const large = (name: string, letter = 'x') => ({ body: { metadata: { name }, data: { a: letter.repeat(900_000) } } });
const owner = { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'web', uid: 'w', controller: true };

/** Creates a pod of the ReplicaSet, as its controller. */
async function createPod(api: ApiFixture, name: string): Promise<number> {
  const headers = { 'impersonate-user': 'system:kube-controller-manager', 'impersonate-group': 'system:masters' };
  const spec = { nodeName: 'a', containers: [{ name: 'c', image: 'i' }] };
  const body = { metadata: { name, ownerReferences: [owner] }, spec };
  return (await api.request('POST', `${NS}/pods`, { headers, body })).status;
}

/** Starts an API server whose objects, among them the pod `first`, use this share of its budget. */
async function startFull(
  store: Store,
  share: number,
  options: Partial<ApiserverStartOptions> = {},
): Promise<ApiFixture> {
  let usedBytes: number;
  {
    await using api = await ApiFixture.start(store, { memoryBudgetBytes: 100 * MIB });
    await createPod(api, 'first');
    await api.server.caughtUp();
    const { text } = await api.request('GET', '/metrics');
    usedBytes = Number(/^naru_object_quota_used_bytes\{storage="memory"\} (\d+)$/mu.exec(text)?.[1]);
  }
  return await ApiFixture.start(store, { ...options, memoryBudgetBytes: usedBytes / share });
}

/** Connects to a store. While it is cut, watches fail and all other requests pass. */
class WatchCutter {
  readonly connect: Connect;
  readonly #watches = new Set<Duplex>();
  #isCut = false;

  constructor(connect: Connect) {
    this.connect = () => {
      const socket = connect();
      const write = socket._writev?.bind(socket);
      socket._writev = (chunks, done): void => {
        if (chunks.some(({ chunk }) => String(chunk).includes('/v3/watch'))) this.#watches.add(socket);
        if (this.#isCut && this.#watches.has(socket)) socket.destroy();
        else write?.(chunks, done);
      };
      return socket;
    };
  }

  cut(): void {
    this.#isCut = true;
    for (const watch of this.#watches) watch.destroy();
  }

  restore(): void {
    this.#isCut = false;
  }
}

await t.test('a full cluster refuses growth, and still starts, updates and deletes', slow, async (t) => {
  await using store = await startVirtualStore();
  const role = '/apis/rbac.authorization.k8s.io/v1/clusterroles/view';
  {
    await using api = await ApiFixture.start(store, { memoryBudgetBytes: 3 * MIB });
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
      /^configmaps "e" is forbidden: the cluster is full: .* of the 3\.0 MiB memory budget \(configmaps 1\.7 MiB, /u,
    );
    await api.request('DELETE', role);
  }
  await using api = await ApiFixture.start(store, { memoryBudgetBytes: 2.25 * MIB });
  const status = async (...call: Parameters<typeof api.request>): Promise<number> =>
    (await api.request(...call)).status;
  const patch = async (data: object): Promise<number> =>
    await status('PATCH', `${NS}/configmaps/held`, { type: 'application/merge-patch+json', body: { data } });
  const service = {
    body: { metadata: { name: 'web' }, spec: { type: 'NodePort', ports: [{ port: 80, nodePort: 30_001 }] } },
  };
  t.equal(await status('GET', role), 200, 'bootstrap objects are created above the budget');
  t.equal(await status('POST', `${NS}/services`, service), 403);
  t.strictSame([await patch({ a: 'small' }), await patch({ a: 'x'.repeat(5000) })], [200, 403]);
  t.equal(await status('DELETE', `${NS}/configmaps/held`), 200);
  t.equal(await status('DELETE', `${NS}/configmaps`), 200);
  await api.server.caughtUp();
  t.equal(await status('POST', `${NS}/services`, service), 201, 'the refused Service has released its node port');
});

await t.test('each class of write has a fixed limit', async (t) => {
  const budget = new MemoryBudget(MIB);
  const objects = { size: 0, sizeBytes: 0, diskBytes: 0 };
  const leaseCache = { ...objects };
  budget.count([
    { resource: configMaps, cache: objects },
    { resource: leases, cache: leaseCache },
  ]);
  const controller = 'system:kube-controller-manager';
  const operator = 'system:serviceaccount:a:operator';
  const update = { oldBytes: 100 };
  const terminating = { deletionTimestamp: '2026-01-01T00:00:00Z' };
  const slice = (count: number) => ({ metadata: {}, endpoints: Array.from({ length: count }, () => ({})) });
  const subsets = (ready: number, unready: number) => ({
    metadata: {},
    subsets: [{ addresses: slice(ready).endpoints }, { notReadyAddresses: slice(unready).endpoints }],
  });
  const byController = { ...update, user: controller };
  const growth = {
    create: {},
    createByController: { user: controller, resource: pods, metadata: { namespace: 'default' } },
    createInKubeSystem: { metadata: { namespace: 'kube-system' } },
    createWithOtherOwner: { metadata: { ownerReferences: [{ ...owner, controller: false }] } },
    largeUpdate: { ...update, bytes: 9000, metadata: { ownerReferences: [owner] } },
    largeStatusByOperator: { ...update, bytes: 9000, user: operator, subresource: 'status' },
    largeUpdateOfTerminating: { ...update, bytes: 9000, metadata: terminating },
    largeLease: { resource: leases, bytes: 9000 },
    leaseOfOtherGroup: { resource: { group: 'example.com', resource: 'leases' } },
  };
  const margin = {
    smallUpdate: update,
    annotateLease: { ...update, resource: leases, metadata: { annotations: { a: 'b' } }, old: { metadata: {} } },
    newEndpoint: { ...byController, resource: endpointSlices, object: slice(2), old: slice(1) },
    newAddress: { ...byController, resource: endpoints, object: subsets(1, 1), old: subsets(1, 0) },
    aggregatedRules: { ...byController, bytes: 9000, resource: clusterRoles },
    volumeAttachment: { user: controller, resource: volumeAttachments, metadata: { name: 'a' } },
    ownedPod: { resource: pods, bytes: 9000, metadata: { ownerReferences: [owner] } },
    ownedPodByController: { user: controller, resource: pods, metadata: { ownerReferences: [owner] } },
  };
  const finalizing = {
    statusOfTerminating: { ...update, user: operator, subresource: 'status', metadata: terminating },
  };
  const newLease = { newLease: { user: operator, resource: leases } };
  const exempt = {
    shrink: { oldBytes: 900 },
    terminate: { ...update, metadata: terminating, old: { metadata: {} } },
    finalize: { ...update, metadata: terminating, old: { metadata: { ...terminating, finalizers: ['a.b/c'] } } },
    evict: { ...update, resource: pods, subresource: 'eviction' },
    scale: { ...update, subresource: 'scale' },
    renewLease: { ...update, user: operator, resource: leases },
    nodeLease: { user: 'system:node:a', resource: leases },
    podStatus: { ...update, bytes: 9000, user: 'system:node:a', resource: pods, subresource: 'status' },
    bind: { ...update, user: 'system:kube-scheduler', resource: pods, subresource: 'binding' },
    taint: byController,
    changedEndpoint: { ...byController, bytes: 9000, resource: endpointSlices, object: slice(2), old: slice(2) },
    unreadyAddress: { ...byController, resource: endpoints, object: subsets(1, 1), old: subsets(2, 0) },
    bootstrapUpdate: { ...update, bytes: 9000, user: 'system:apiserver' },
    bootstrapObject: { user: 'system:apiserver' },
  };
  const writes: Record<string, Partial<BudgetWrite> & { metadata?: ObjectMeta }> = {
    ...growth,
    ...margin,
    ...finalizing,
    ...newLease,
    ...exempt,
  };
  const create = { resource: configMaps, subresource: '', user: 'joe', bytes: 500, oldBytes: undefined };
  const admittedAt = (share: number): readonly string[] => {
    objects.sizeBytes = share * MIB;
    return Object.keys(writes).filter((name) => {
      try {
        budget.release(
          budget.admit({ ...create, object: { metadata: writes[name]?.metadata ?? {} }, ...writes[name] }),
        );
        return true;
      } catch (error) {
        if (!isForbidden(error)) throw error;
        return false;
      }
    });
  };
  t.strictSame(admittedAt(0.9), Object.keys(writes));
  for (const share of [1, 1.15])
    t.strictSame(admittedAt(share), Object.keys({ ...margin, ...finalizing, ...newLease, ...exempt }));
  t.strictSame(admittedAt(1.2), Object.keys({ ...finalizing, ...newLease, ...exempt }));
  for (const share of [1.5, 5]) t.strictSame(admittedAt(share), Object.keys({ ...newLease, ...exempt }));
  leaseCache.size = 103;
  t.strictSame(admittedAt(1.5), Object.keys(exempt), "users' new Leases are bounded");
});

await t.test('a full cluster admits the replacement of each pod that fails', slow, async (t) => {
  await using store = await startVirtualStore();
  await using api = await startFull(store, 1.05);
  const failed = { type: 'application/merge-patch+json', body: { status: { phase: 'Failed', reason: 'Evicted' } } };
  for (const [victim, replacement] of [
    ['first', 'second'],
    ['second', 'third'],
  ] as const) {
    t.equal((await api.request('PATCH', `${NS}/pods/${victim}/status`, failed)).status, 200);
    t.equal(await createPod(api, replacement), 201);
  }
});

await t.test('a pod that is created and deleted during a relist does not count', slow, async (t) => {
  await using store = await startVirtualStore();
  await using client = etcdClientOf(store);
  assert(store.connect !== undefined);
  const link = new WatchCutter(store.connect);
  await using api = await startFull(store, 1.05, { etcdConnect: link.connect });
  link.cut();
  t.equal(await createPod(api, 'ghost'), 201);
  t.equal((await api.request('DELETE', `${NS}/pods/ghost?gracePeriodSeconds=0`)).status, 200);
  const { header } = await client.put({ key: Buffer.from('other'), value: Buffer.from('a') });
  await client.compact({ revision: header.revision });
  link.restore();
  await store.clock.advance(10_000);
  await api.server.caughtUp();
  t.equal(await createPod(api, 'next'), 201);
});

await t.test('far above its budget, a cluster evicts pods, and reports a name that is taken', slow, async (t) => {
  await using store = await startVirtualStore();
  await using api = await startFull(store, 2);
  t.strictSame([await createPod(api, 'first'), await createPod(api, 'second')], [409, 403]);
  const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: 'first' } };
  t.equal((await api.request('POST', `${NS}/pods/first/eviction`, { body: eviction })).status, 201);
  t.type((await api.request('GET', `${NS}/pods/first`)).body.metadata['deletionTimestamp'], 'string');
});

await t.test('updates of a large object do not accumulate in the store or the watch cache', slow, async (t) => {
  await using store = await startVirtualStore();
  await using api = await ApiFixture.start(store, { memoryBudgetBytes: 8 * MIB });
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
