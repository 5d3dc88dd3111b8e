import { silentLogger } from '@naru/component';
import { SeededRandom, testEnvironment, VirtualClock } from '@naru/testkit';
import type { UnstructuredObject } from '@naru/api';
import t from '@naru/testkit/tap';
import type { AllocationStore } from '../src/registry/allocator/allocation-store.ts';
import { createServiceAllocation } from '../src/registry/allocator/service-allocation.ts';
import { keepAllocatedFields } from '../src/registry/strategies/core/service-fields.ts';

/** A store that two API servers share. */
class MemoryStore implements AllocationStore {
  readonly keys = new Map<string, { value: Buffer; modRevision: number }>();
  #revision = 0;

  get(key: string) {
    return Promise.resolve(this.keys.get(key));
  }

  create(key: string, value: Buffer) {
    if (this.keys.has(key)) return Promise.resolve({ succeeded: false });
    this.keys.set(key, { value, modRevision: ++this.#revision });
    return Promise.resolve({ succeeded: true });
  }

  delete(key: string, modRevision: number) {
    if (this.keys.get(key)?.modRevision !== modRevision) return Promise.resolve({ succeeded: false });
    return Promise.resolve({ succeeded: this.keys.delete(key) });
  }

  range(start: string, end: string) {
    const items = [...this.keys]
      .filter(([key]) => key >= start && key < end)
      .map(([key, { value, modRevision }]) => ({ key, value, modRevision }));
    return Promise.resolve({ items, more: false, count: items.length, revision: this.#revision, bytes: 0 });
  }

  get allocated(): string[] {
    return [...this.keys.keys()].filter((key) => !key.includes('/services/')).toSorted();
  }
}

function serverOn(
  store: MemoryStore,
  seed = 1,
  clusterIpRange = '127.101.0.0/24',
  serviceCidrs: () => readonly string[] = () => [],
) {
  const random = new SeededRandom(seed);
  return createServiceAllocation({
    store,
    etcdPrefix: '/registry',
    clusterIpRange,
    serviceCidrs,
    nodePortRange: '30000-30031',
    random: () => random.next(),
    uuid: testEnvironment().uuid,
    clock: new VirtualClock(),
    logger: silentLogger(),
  });
}

const service = (name: string, spec: Record<string, unknown>): UnstructuredObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name, namespace: 'ns' },
  spec: { ports: [{ port: 80, protocol: 'TCP' }], ipFamilies: ['IPv4'], ...spec },
});
const specOf = (object: UnstructuredObject) =>
  object['spec'] as { type?: string; clusterIP?: string; clusterIPs?: string[]; ports: { nodePort?: number }[] };
const stored = { dryRun: false };

await t.test('Services get unique cluster IPs and node ports, and release them', async (t) => {
  const store = new MemoryStore();
  const servers = [serverOn(store, 1), serverOn(store, 2)];
  const objects = Array.from({ length: 20 }, (_, i) => service(`s${i}`, { type: 'NodePort' }));
  await Promise.all(
    objects.map(async (object, i) => (await servers[i % 2]?.hooks.beforeCreate(object, stored))?.commit()),
  );
  t.equal(new Set(objects.map((each) => specOf(each).clusterIP)).size, 20);
  t.equal(new Set(objects.map((each) => specOf(each).ports[0]?.nodePort)).size, 20);
  for (const object of objects) {
    t.same(specOf(object).clusterIPs, [specOf(object).clusterIP]);
    t.match(specOf(object).clusterIP, /^127\.101\.0\.\d+$/u);
    await servers[0]?.hooks.afterDelete(object);
  }
  t.same(store.allocated, []);
});

await t.test('an allocated cluster IP is stored as an IPAddress object', async (t) => {
  const store = new MemoryStore();
  const { hooks, kubernetesServiceAddress } = serverOn(store);
  t.equal(kubernetesServiceAddress, '127.101.0.1');
  await hooks.beforeCreate(service('kubernetes', { clusterIP: '127.101.0.1', clusterIPs: ['127.101.0.1'] }), stored);
  t.same(store.allocated, ['/registry/ipaddresses/127.101.0.1']);
  t.match(JSON.parse(store.keys.get('/registry/ipaddresses/127.101.0.1')?.value.toString() ?? ''), {
    kind: 'IPAddress',
    apiVersion: 'networking.k8s.io/v1',
    metadata: { name: '127.101.0.1', creationTimestamp: '2026-01-01T00:00:00Z' },
    spec: { parentRef: { group: '', resource: 'services', namespace: 'ns', name: 'kubernetes' } },
  });
});

await t.test("requested cluster IPs and node ports are allocated, or rejected with upstream's errors", async (t) => {
  const store = new MemoryStore();
  const { hooks } = serverOn(store);
  const taken = service('a', { type: 'NodePort', clusterIP: '127.101.0.9', clusterIPs: ['127.101.0.9'] });
  specOf(taken).ports[0] = { nodePort: 30_005, ...specOf(taken).ports[0] };
  await (await hooks.beforeCreate(taken, stored)).commit();
  const before = store.allocated;
  const cases: readonly (readonly [Record<string, unknown>, string])[] = [
    [
      { clusterIPs: ['127.101.0.9'] },
      'Service "b" is invalid: spec.clusterIPs: Invalid value: ["127.101.0.9"]: failed to allocate IP 127.101.0.9: provided IP is already allocated',
    ],
    [
      { clusterIPs: ['10.0.0.1'] },
      'Service "b" is invalid: spec.clusterIPs: Invalid value: ["10.0.0.1"]: failed to allocate IP 10.0.0.1: the provided IP (10.0.0.1) is not in the valid range. The range of valid IPs is 127.101.0.0/24',
    ],
    [
      { type: 'NodePort', ports: [{ port: 80, nodePort: 30_005 }] },
      'Service "b" is invalid: spec.ports[0].nodePort: Invalid value: 30005: provided port is already allocated',
    ],
    [
      { type: 'NodePort', ports: [{ port: 80, nodePort: 80 }] },
      'Service "b" is invalid: spec.ports[0].nodePort: Invalid value: 80: provided port is not in the valid range. The range of valid ports is 30000-30031',
    ],
  ];
  for (const [spec, message] of cases) {
    await t.rejects(hooks.beforeCreate(service('b', spec), stored), { message });
    t.same(store.allocated, before, 'a rejected Service keeps no allocation');
  }
});

await t.test('headless and ExternalName Services and dry runs allocate nothing', async (t) => {
  const store = new MemoryStore();
  const { hooks } = serverOn(store);
  await hooks.beforeCreate(service('h', { clusterIP: 'None', clusterIPs: ['None'] }), stored);
  await hooks.beforeCreate(service('e', { type: 'ExternalName', externalName: 'x.y' }), stored);
  const dry = service('d', { type: 'NodePort' });
  await (await hooks.beforeCreate(dry, { dryRun: true })).rollback();
  t.match(specOf(dry).clusterIP, /^127\.101\.0\./u, 'a dry run returns a possible address');
  t.same(store.allocated, []);
});

await t.test('a failed write rolls back its allocations, and an update allocates and releases', async (t) => {
  const store = new MemoryStore();
  const { hooks } = serverOn(store);
  await (await hooks.beforeCreate(service('x', { type: 'NodePort' }), stored)).rollback();
  t.same(store.allocated, []);
  const old = service('x', { type: 'NodePort' });
  await (await hooks.beforeCreate(old, stored)).commit();
  const internal = structuredClone(old);
  specOf(internal).type = 'ClusterIP';
  delete specOf(internal).ports[0]?.nodePort;
  const transition = await hooks.beforeUpdate(internal, old, stored);
  t.equal(store.allocated.length, 2, 'nothing is released before the write');
  await transition.commit();
  t.same(store.allocated, [`/registry/ipaddresses/${specOf(old).clusterIP ?? ''}`]);
  const external = structuredClone(internal);
  Object.assign(specOf(external), { type: 'ExternalName', clusterIP: undefined, clusterIPs: undefined });
  await (await hooks.beforeUpdate(external, internal, stored)).commit();
  t.same(store.allocated, []);
});

await t.test('allocation fails when the range is full', async (t) => {
  const store = new MemoryStore();
  const { hooks } = serverOn(store, 1, '127.101.0.0/29');
  const given = [];
  for (let i = 0; i < 6; i++) {
    const object = service(`s${i}`, {});
    await hooks.beforeCreate(object, stored);
    given.push(specOf(object).clusterIP ?? '');
  }
  t.same(
    given.toSorted(),
    [1, 2, 3, 4, 5, 6].map((i) => `127.101.0.${i}`),
  );
  await t.rejects(hooks.beforeCreate(service('s', {}), stored), {
    message: 'Internal error occurred: failed to allocate a serviceIP: range is full',
  });
  for (let i = 0; i < 32; i++)
    await hooks.beforeCreate(service(`n${i}`, { type: 'NodePort', clusterIP: 'None', clusterIPs: ['None'] }), stored);
  await t.rejects(
    hooks.beforeCreate(service('n', { type: 'NodePort', clusterIP: 'None', clusterIPs: ['None'] }), stored),
    { message: 'Internal error occurred: failed to allocate a nodePort: range is full' },
  );
});

await t.test('repair releases leaked allocations after two passes, and restores missing ones', async (t) => {
  const store = new MemoryStore();
  const { hooks, repair } = serverOn(store);
  await hooks.beforeCreate(service('lost', { type: 'NodePort' }), stored);
  const kept = service('kept', { type: 'NodePort' });
  await hooks.beforeCreate(kept, stored);
  await store.create('/registry/services/specs/ns/kept', Buffer.from(JSON.stringify(kept)));
  await repair.repair();
  t.equal(store.allocated.length, 4, 'the first pass keeps an allocation whose write may be in flight');
  await repair.repair();
  const wanted = [
    `/registry/ipaddresses/${specOf(kept).clusterIP ?? ''}`,
    `/registry/ranges/servicenodeports/${specOf(kept).ports[0]?.nodePort ?? 0}`,
  ];
  t.same(store.allocated, wanted);
  for (const key of wanted) store.keys.delete(key);
  await repair.repair();
  t.same(store.allocated, wanted);
});

await t.test("an invalid service CIDR is rejected with the flag's name", async (t) => {
  for (const range of ['x', '', '127.0.0.0/33', '127.0.0.1/32', '10.0.0.0/24,10.1.0.0/24', '10.0.0.0/24,fd00::/128'])
    t.throws(() => serverOn(new MemoryStore(), 1, range), { message: /^service-cluster-ip-range: /u });
});

await t.test('ServiceCIDR objects extend the range while they exist', async (t) => {
  const store = new MemoryStore();
  let cidrs = ['127.101.0.0/30', 'fd00::/64'];
  const { hooks } = serverOn(store, 1, '127.101.0.0/30', () => cidrs);
  const address = async (spec: Record<string, unknown> = {}): Promise<string | undefined> => {
    const object = service(`s${store.keys.size}`, spec);
    await (await hooks.beforeCreate(object, stored)).commit();
    return specOf(object).clusterIP;
  };
  t.same(new Set([await address(), await address()]), new Set(['127.101.0.1', '127.101.0.2']));
  await t.rejects(address(), /range is full/u);
  cidrs = [...cidrs, '127.102.0.0/24'];
  t.match(await address(), /^127\.102\.0\./u);
  const wanted = { clusterIP: '127.102.0.9', clusterIPs: ['127.102.0.9'] };
  t.equal(await address(wanted), '127.102.0.9');
  cidrs = [];
  await t.rejects(address({ clusterIP: '127.102.0.8', clusterIPs: ['127.102.0.8'] }), /not in the valid range/u);
});

await t.test('a Service gains and releases its secondary address, in a range of 2^64 addresses', async (t) => {
  const store = new MemoryStore();
  const { hooks, repair, defaultCidr } = serverOn(store, 1, '127.101.0.0/24,fd00::/64');
  t.match(defaultCidr, { spec: { cidrs: ['127.101.0.0/24', 'fd00::/64'] } });
  const single = service('a', {});
  await hooks.beforeCreate(single, stored);
  const update = async (old: UnstructuredObject, spec: object): Promise<UnstructuredObject> => {
    const object = { ...old, spec: { ...specOf(old), ...spec } };
    hooks.prepare(object, old);
    await (await hooks.beforeUpdate(object, old, stored)).commit();
    return object;
  };
  const keysOf = (object: UnstructuredObject) => specOf(object).clusterIPs?.map((ip) => `/registry/ipaddresses/${ip}`);
  const dual = await update(single, { ipFamilyPolicy: 'RequireDualStack' });
  t.match(specOf(dual).clusterIPs, [specOf(single).clusterIP, /^fd00::/u]);
  t.same(store.allocated, keysOf(dual));
  await update(dual, { ipFamilyPolicy: 'SingleStack' });
  t.same(store.allocated, keysOf(single));

  const spelled = (name: string, ip: string) =>
    service(name, { ipFamilies: ['IPv6'], clusterIP: ip, clusterIPs: [ip] });
  const last = spelled('last', 'FD00::FFFF:FFFF:FFFF:FFFF');
  await hooks.beforeCreate(last, stored);
  await store.create('/registry/services/specs/ns/last', Buffer.from(JSON.stringify(last)));
  for (let pass = 0; pass < 2; pass++) await repair.repair();
  await t.rejects(hooks.beforeCreate(spelled('b', 'fd00::ffff:ffff:ffff:ffff'), stored), /already allocated/u);
});

const preferring = (store: MemoryStore, preferredNodePortRange: string) =>
  createServiceAllocation({
    store,
    etcdPrefix: '/registry',
    clusterIpRange: '127.101.0.0/24',
    nodePortRange: '30000-32767',
    preferredNodePortRange,
    random: () => 0.5,
    uuid: testEnvironment().uuid,
    clock: new VirtualClock(),
    logger: silentLogger(),
  });

await t.test(
  'node ports come from the preferred range until it is full; explicit ports may be outside it',
  async (t) => {
    const { hooks } = preferring(new MemoryStore(), '30080-30083');
    const create = async (name: string, spec: Record<string, unknown>) => {
      const object = service(name, { type: 'NodePort', ...spec });
      await (await hooks.beforeCreate(object, stored)).commit();
      return object;
    };
    const portOf = (object: UnstructuredObject) => specOf(object).ports[0]?.nodePort ?? 0;
    t.equal(portOf(await create('explicit', { ports: [{ port: 80, protocol: 'TCP', nodePort: 32_000 }] })), 32_000);
    const first = await create('first', {});
    t.equal(portOf(first), 30_083);
    const balancer = await create('balancer', { type: 'LoadBalancer', externalTrafficPolicy: 'Local' });
    t.match(balancer, { spec: { ports: [{ nodePort: 30_082 }], healthCheckNodePort: 30_081 } });
    t.equal(portOf(await create('last', {})), 30_080);
    const overflow = portOf(await create('overflow', {}));
    t.ok(overflow > 30_083 && overflow <= 32_767, `${overflow} is from the rest of the range`);
    await hooks.afterDelete(first);
    t.equal(portOf(await create('again', {})), 30_083);
  },
);

await t.test('a preferred range that is malformed or outside the valid range is a usage error', (t) => {
  for (const range of ['29999-30010', '32760-32768', '30089-30080', 'many'])
    t.throws(() => preferring(new MemoryStore(), range), {
      name: 'UsageError',
      message: new RegExp(`^service-node-port-preferred-range: "${range}" is not`, 'u'),
    });
  t.doesNotThrow(() => preferring(new MemoryStore(), '30000-32767'));
  t.end();
});

await t.test(
  'a health check node port is exclusive, survives updates, and is released with the policy Local',
  async (t) => {
    const store = new MemoryStore();
    const { hooks } = serverOn(store);
    const local = { type: 'LoadBalancer', externalTrafficPolicy: 'Local' };
    const key = '/registry/ranges/servicenodeports/30005';
    const created = service('a', { ...local, healthCheckNodePort: 30_005 });
    await (await hooks.beforeCreate(created, stored)).commit();
    await t.rejects(hooks.beforeCreate(service('b', { ...local, healthCheckNodePort: 30_005 }), stored), {
      message: /failed to allocate requested HealthCheck NodePort 30005: provided port is already allocated/u,
    });
    const update = async (spec: Record<string, unknown>) => {
      const object = service('a', spec);
      keepAllocatedFields(object['spec'] as object, created['spec'] as object);
      await (await hooks.beforeUpdate(object, created, stored)).commit();
      return object['spec'] as { healthCheckNodePort?: number };
    };
    t.equal((await update(local)).healthCheckNodePort, 30_005);
    t.ok(store.keys.has(key));
    const cluster = await update({ ...local, externalTrafficPolicy: 'Cluster', healthCheckNodePort: 30_005 });
    t.equal(cluster.healthCheckNodePort, undefined);
    t.notOk(store.keys.has(key));
  },
);
