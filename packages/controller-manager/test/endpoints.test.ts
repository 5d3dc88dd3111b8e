import fc from 'fast-check';
import t from '@naru/testkit/tap';
import {
  wellKnownAnnotations,
  type Endpoints,
  type EndpointSlice,
  type Pod,
  type Service,
  type Stored,
} from '@naru/api';
import { planEndpoints } from '../src/endpoints/plan.ts';
import { TriggerTimes, withTriggerTime } from '../src/endpointslice/trigger-times.ts';
import { planEndpointSlices, type EndpointSlicePlan } from '../src/endpointslice/plan.ts';
import { endpointChanged } from '../src/endpointslice/service-selection.ts';
import { isMirrored, planMirroring } from '../src/endpointslicemirroring/plan.ts';

function service(spec: NonNullable<Service['spec']> = {}): Stored<Service> {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'web', namespace: 'default', uid: 's', labels: { team: 'a' } },
    spec: { clusterIP: '10.0.0.1', ports: [{ name: 'http', port: 80, targetPort: 'http' }], ...spec },
  };
}

function pod(
  name: string,
  facts: { ip?: string; ready?: boolean; deleting?: boolean; phase?: string; port?: number } = {},
): Stored<Pod> {
  const { ip = `10.1.0.${name}`, ready = true, deleting = false, phase = 'Running', port = 8080 } = facts;
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name,
      namespace: 'default',
      uid: `u${name}`,
      ...(deleting ? { deletionTimestamp: '2026-01-01T00:00:00Z' } : {}),
    },
    spec: { nodeName: 'n1', containers: [{ name: 'c', ports: [{ name: 'http', containerPort: port }] }] },
    status: {
      phase,
      ...(ip === '' ? {} : { podIP: ip, podIPs: [{ ip }] }),
      conditions: [{ type: 'Ready', status: ready ? 'True' : 'False' }],
    },
  };
}

/** The slice with the name and UID that the API server would give it. */
function stored(slice: EndpointSlice, uid: string): Stored<EndpointSlice> {
  return { ...slice, metadata: { name: uid, uid, ...slice.metadata } };
}

/** A Service's slices, to which plans are applied. */
class Slices {
  slices: Stored<EndpointSlice>[] = [];
  #uid = 0;

  sync(
    pods: readonly Stored<Pod>[],
    options: { service?: Stored<Service>; max?: number; zone?: string } = {},
  ): EndpointSlicePlan {
    const plan = planEndpointSlices({
      service: options.service ?? service(),
      pods,
      nodeOf: (name) =>
        name === 'n1'
          ? {
              apiVersion: 'v1',
              kind: 'Node',
              metadata: { name, labels: { 'topology.kubernetes.io/zone': options.zone ?? 'z1' } },
            }
          : undefined,
      nodes: () => [],
      slices: this.slices,
      maxEndpointsPerSlice: options.max ?? 100,
    });
    const uidOf = ({ metadata }: EndpointSlice): string | undefined => metadata.uid;
    const updated = new Map(plan.update.map((each) => [uidOf(each), each]));
    const removed = new Set(plan.remove.map(uidOf));
    this.slices = this.slices
      .filter((each) => !removed.has(uidOf(each)))
      .map((each) => stored(updated.get(uidOf(each)) ?? each, each.metadata.uid))
      .concat(plan.create.map((each) => stored(each, `e${this.#uid++}`)));
    return plan;
  }

  get addresses(): string[][] {
    return this.slices.map(({ endpoints }) => (endpoints ?? []).flatMap(({ addresses }) => addresses));
  }
}

const writes = ({ create, update, remove }: EndpointSlicePlan): number => create.length + update.length + remove.length;

await t.test('custom Endpoints are mirrored to one EndpointSlice for each subset and family', (t) => {
  const written = (subsets: NonNullable<Endpoints['subsets']>, metadata: object = {}): Stored<Endpoints> => ({
    apiVersion: 'v1',
    kind: 'Endpoints',
    metadata: { name: 'db', namespace: 'default', uid: 'e', labels: { team: 'a' }, ...metadata },
    subsets,
  });
  const ports = [{ name: 'pg', port: 5432, protocol: 'TCP' }];
  const before = written([
    { addresses: [{ ip: '10.0.0.9' }, { ip: 'fd00::9' }, { ip: 'x' }], notReadyAddresses: [{ ip: '10.0.0.8' }], ports },
  ]);
  const { create, invalid, tooMany } = planMirroring(before, [], 1000);
  t.same([invalid, tooMany], [1, 0]);
  t.match(create, [
    {
      addressType: 'IPv4',
      ports,
      metadata: {
        generateName: 'db-',
        labels: {
          team: 'a',
          'kubernetes.io/service-name': 'db',
          'endpointslice.kubernetes.io/managed-by': 'endpointslicemirroring-controller.k8s.io',
        },
        ownerReferences: [{ kind: 'Endpoints', name: 'db', uid: 'e', controller: true }],
      },
      endpoints: [
        { addresses: ['10.0.0.9'], conditions: { ready: true } },
        { addresses: ['10.0.0.8'], conditions: { ready: false } },
      ],
    },
    { addressType: 'IPv6', endpoints: [{ addresses: ['fd00::9'] }] },
  ]);
  const slices = create.map((each, i) => ({ ...each, metadata: { ...each.metadata, name: `db-${i}`, uid: `s${i}` } }));
  t.equal(writes(planMirroring(before, slices, 1000)), 0, 'a second sync writes nothing');

  const moved = written([{ addresses: [{ ip: '10.0.0.7' }], ports: [{ port: 1 }] }], {
    annotations: { note: 'x', 'kubectl.kubernetes.io/last-applied-configuration': '{}' },
  });
  const plan = planMirroring(moved, slices, 1000);
  t.match(plan.update, [
    {
      metadata: { name: 'db-0', uid: 's0', annotations: { note: 'x' } },
      ports: [{ port: 1 }],
      endpoints: [{ addresses: ['10.0.0.7'] }],
    },
  ]);
  t.same(
    plan.remove.map(({ metadata }) => metadata.name),
    ['db-1'],
  );
  t.same(plan.create, []);
  const many = written([{ addresses: [{ ip: '10.0.0.1' }, { ip: '10.0.0.2' }, { ip: '10.0.0.3' }], ports }]);
  t.equal(planMirroring(many, [], 2).tooMany, 1);
  t.equal(isMirrored(written([], { labels: { 'endpointslice.kubernetes.io/skip-mirror': 'true' } })), false);
  t.equal(isMirrored(many), true);
  t.end();
});

await t.test("EndpointSlices follow their Service's labels", (t) => {
  const slices = new Slices();
  const labelled = (labels: Record<string, string>): Stored<Service> => ({
    ...service(),
    metadata: { ...service().metadata, labels },
  });
  slices.sync([pod('1')], { service: labelled({ team: 'a', tier: 'x', 'kubernetes.io/service-name': 'other' }) });
  const own = {
    'kubernetes.io/service-name': 'web',
    'endpointslice.kubernetes.io/managed-by': 'endpointslice-controller.k8s.io',
  };
  t.same(slices.slices[0]?.metadata.labels, { team: 'a', tier: 'x', ...own });
  t.equal(writes(slices.sync([pod('1')], { service: labelled({ team: 'a' }) })), 1);
  t.same(slices.slices[0]?.metadata.labels, { team: 'a', ...own });
  t.equal(writes(slices.sync([pod('1')], { service: labelled({ team: 'a' }) })), 0);
  for (const team of ['a', 'b']) slices.sync([], { service: labelled({ team }) });
  t.same(slices.slices[0]?.metadata.labels, { team: 'b', ...own }, 'the empty slice does too');
  t.end();
});

await t.test('a terminating pod that fails its readiness probe is no longer serving', (t) => {
  const slices = new Slices();
  slices.sync([pod('1', { deleting: true })]);
  t.match(slices.slices[0]?.endpoints, [{ conditions: { ready: false, serving: true, terminating: true } }]);
  slices.sync([pod('1', { deleting: true, ready: false })]);
  t.match(slices.slices[0]?.endpoints, [{ conditions: { ready: false, serving: false, terminating: true } }]);
  t.ok(
    endpointChanged(pod('1', { deleting: true, ready: false }), pod('1', { deleting: true })),
    'the readiness change triggers a sync',
  );
  t.end();
});

await t.test('trafficDistribution gives ready endpoints a hint', (t) => {
  const zone = { forZones: [{ name: 'z1' }] };
  for (const [trafficDistribution, hints] of [
    ['PreferClose', zone],
    ['PreferSameZone', zone],
    ['PreferSameNode', { ...zone, forNodes: [{ name: 'n1' }] }],
    ['', undefined],
  ] as const) {
    const slices = new Slices();
    slices.sync([pod('1')]);
    const near = service(trafficDistribution === '' ? {} : { trafficDistribution });
    const pods = [pod('1'), pod('2', { ready: false })];
    slices.sync(pods, { service: near });
    const found = (slices.slices[0]?.endpoints ?? []).map((each) => each.hints);
    t.same(found, [hints, undefined], trafficDistribution);
    slices.sync(pods);
    t.same(slices.slices[0]?.endpoints?.[0]?.hints, undefined, 'the hint is removed with trafficDistribution');
  }
  t.end();
});

await t.test("an endpoint has its pod's reference, node and conditions", (t) => {
  const slices = new Slices();
  slices.sync([
    pod('1'),
    pod('2', { ready: false }),
    pod('3', { deleting: true }),
    pod('4', { phase: 'Succeeded' }),
    pod('5', { ip: '' }),
  ]);
  t.match(slices.slices, [
    {
      addressType: 'IPv4',
      metadata: {
        generateName: 'web-',
        namespace: 'default',
        labels: {
          team: 'a',
          'kubernetes.io/service-name': 'web',
          'endpointslice.kubernetes.io/managed-by': 'endpointslice-controller.k8s.io',
        },
        ownerReferences: [{ kind: 'Service', name: 'web', uid: 's', controller: true }],
      },
      ports: [{ name: 'http', port: 8080, protocol: 'TCP' }],
      endpoints: [
        {
          addresses: ['10.1.0.1'],
          conditions: { ready: true, serving: true, terminating: false },
          nodeName: 'n1',
          zone: 'z1',
          targetRef: { kind: 'Pod', name: '1', namespace: 'default', uid: 'u1' },
        },
        { addresses: ['10.1.0.2'], conditions: { ready: false, serving: false, terminating: false } },
        { addresses: ['10.1.0.3'], conditions: { ready: false, serving: true, terminating: true } },
      ],
    },
  ]);
  t.equal(slices.slices[0]?.endpoints?.length, 3, 'no endpoint without an address or of a pod that has ended');
  slices.sync([pod('2', { ready: false }), pod('3', { deleting: true })], {
    service: service({ publishNotReadyAddresses: true }),
  });
  t.match(slices.slices[0]?.endpoints, [
    { conditions: { ready: true, serving: false } },
    { conditions: { ready: true, terminating: true } },
  ]);
  t.end();
});

await t.test('a pod whose Node does not exist is left out, unless the Service publishes unready addresses', (t) => {
  const orphan = pod('2');
  const pods = [pod('1'), { ...orphan, spec: { containers: [], ...orphan.spec, nodeName: 'deleted' } }];
  const slices = new Slices();
  slices.sync(pods);
  t.same(slices.addresses, [['10.1.0.1']]);
  slices.sync(pods, { service: service({ publishNotReadyAddresses: true }) });
  t.same(slices.addresses, [['10.1.0.1', '10.1.0.2']]);
  t.end();
});

await t.test('pods whose named port differs are in slices of their own; unknown ports are left out', (t) => {
  const slices = new Slices();
  slices.sync([pod('1'), pod('2', { port: 9090 }), pod('3')]);
  t.same(slices.addresses, [['10.1.0.1', '10.1.0.3'], ['10.1.0.2']]);
  slices.sync([pod('1')], { service: service({ ports: [{ name: 'x', port: 1, targetPort: 'none' }] }) });
  t.same(
    slices.slices.map(({ ports }) => ports),
    [[]],
  );
  t.end();
});

await t.test('the slices of an earlier Service with the same name are replaced', (t) => {
  const slices = new Slices();
  slices.sync([pod('1')]);
  slices.sync([pod('1')], { service: { ...service(), metadata: { ...service().metadata, uid: 'next' } } });
  t.same(
    slices.slices.map(({ metadata }) => metadata.ownerReferences?.[0]?.uid),
    ['next'],
  );
  t.end();
});

await t.test('a Service without pods has one empty slice', (t) => {
  const slices = new Slices();
  slices.sync([]);
  t.same(slices.addresses, [[]]);
  t.equal(writes(slices.sync([])), 0);
  t.equal(writes(slices.sync([pod('1')])), 1);
  t.same(slices.addresses, [['10.1.0.1']]);
  t.equal(writes(slices.sync([])), 1);
  t.same(slices.addresses, [[]]);
  t.equal(slices.slices[0]?.metadata.name, 'e0', 'it is the same slice throughout');
  t.end();
});

await t.test('a change writes as few EndpointSlices as possible', (t) => {
  const slices = new Slices();
  const pods = Array.from({ length: 250 }, (_, i) => pod(String(i)));
  slices.sync(pods);
  t.same(
    slices.addresses.map(({ length }) => length),
    [100, 100, 50],
  );
  t.equal(writes(slices.sync(pods)), 0, 'nothing is written without a change');
  t.equal(
    writes(slices.sync([...pods.slice(0, 249), pod('249', { ready: false })])),
    1,
    'one changed endpoint writes one slice',
  );
  const more = [...pods, ...Array.from({ length: 10 }, (_, i) => pod(String(1000 + i)))];
  slices.sync(pods);
  t.equal(writes(slices.sync(more)), 1, 'new endpoints fill existing slices');
  t.same(
    slices.addresses.map(({ length }) => length),
    [100, 100, 60],
  );
  const headless = service({ clusterIP: 'None' });
  t.equal(writes(slices.sync(more, { service: headless })), 3, 'a label change writes every slice');
  t.equal(slices.slices[0]?.metadata.labels?.['service.kubernetes.io/headless'], '');
  slices.sync(more);
  t.notOk('service.kubernetes.io/headless' in (slices.slices[0]?.metadata.labels ?? {}));
  t.end();
});

await t.test('after any pod changes, slices hold each endpoint exactly once and respect their size limit', (t) => {
  fc.assert(
    fc.property(fc.array(fc.uniqueArray(fc.nat({ max: 40 }), { maxLength: 40 }), { maxLength: 15 }), (steps) => {
      const slices = new Slices();
      for (const step of steps) {
        slices.sync(
          step.map((i) => pod(String(i), { port: i % 7 === 0 ? 9090 : 8080 })),
          { max: 5 },
        );
        const all = slices.addresses.flat().sort();
        const expected = step.map((i) => `10.1.0.${i}`).sort();
        if (JSON.stringify(all) !== JSON.stringify(expected)) return false;
        if (slices.addresses.some(({ length }) => length > 5)) return false;
      }
      return true;
    }),
    { seed: 1 },
  );
  t.pass();
  t.end();
});

await t.test('a dual-stack Service has slices of both families', (t) => {
  const slices = new Slices();
  const dual = pod('1');
  dual.status = { ...dual.status, podIPs: [{ ip: '10.1.0.1' }, { ip: 'fd00::1' }] };
  slices.sync([dual], { service: service({ ipFamilies: ['IPv4', 'IPv6'] }) });
  t.same(slices.addresses, [['10.1.0.1'], ['fd00::1']]);
  slices.sync([dual]);
  t.same(slices.addresses, [['10.1.0.1']], 'the slices of a removed family are deleted');
  t.end();
});

await t.test('the last-change trigger time is that of the earliest new change', (t) => {
  const times = new TriggerTimes();
  const web = service();
  web.metadata.creationTimestamp = '2026-01-01T00:00:01Z';
  const since = (name: string, lastTransitionTime: string): Stored<Pod> => ({
    ...pod(name),
    status: { conditions: [{ type: 'Ready', status: 'True', lastTransitionTime }] },
  });
  const [a, b, c] = [since('a', '2026-01-01T00:00:05Z'), since('b', '2026-01-01T00:00:07Z'), since('c', '')];
  t.equal(times.next(web, [a]), '2026-01-01T00:00:01Z', 'a new Service uses its creation time');
  t.equal(times.next(web, [a, b, since('a2', '2026-01-01T00:00:09Z')]), '2026-01-01T00:00:07Z');
  t.equal(times.next(web, [a, c]), undefined, 'a change without a timestamp gives no trigger time');
  t.strictSame(withTriggerTime({ [wellKnownAnnotations.lastChangeTriggerTime]: 'before', x: 'y' }, undefined), {
    x: 'y',
  });
  t.end();
});

await t.test('Endpoints group addresses by ports, and separate ready from unready ones', (t) => {
  const plan = planEndpoints(
    service(),
    [pod('1'), pod('2', { ready: false }), pod('3', { deleting: true }), pod('4', { port: 9090 })],
    undefined,
  );
  t.equal(plan.type, 'create');
  if (plan.type === 'none') return t.end();
  t.match(plan.endpoints, {
    metadata: { name: 'web', namespace: 'default', labels: { team: 'a' } },
    subsets: [
      {
        addresses: [{ ip: '10.1.0.1', nodeName: 'n1', targetRef: { kind: 'Pod', name: '1' } }],
        notReadyAddresses: [{ ip: '10.1.0.2' }],
        ports: [{ name: 'http', port: 8080, protocol: 'TCP' }],
      },
      { addresses: [{ ip: '10.1.0.4' }], ports: [{ name: 'http', port: 9090 }] },
    ],
  });
  t.same(planEndpoints(service(), [pod('4', { port: 9090 }), pod('2', { ready: false }), pod('1')], plan.endpoints), {
    type: 'none',
  });
  const changed = planEndpoints(service(), [pod('1')], plan.endpoints);
  t.match(changed, { type: 'update', endpoints: { subsets: [{ addresses: [{ ip: '10.1.0.1' }] }] } });
  const many = Array.from({ length: 1001 }, (_, i) => pod(String(i), { ready: i !== 5 }));
  const truncated = planEndpoints(service(), many, undefined);
  t.match(truncated, {
    endpoints: { metadata: { annotations: { 'endpoints.kubernetes.io/over-capacity': 'truncated' } } },
  });
  t.notOk(JSON.stringify(truncated).includes('notReadyAddresses'), 'truncation drops unready addresses first');
  return t.end();
});

await t.test('new endpoints fill the fullest changed slice, then new slices, and the rest an unchanged one', (t) => {
  const podsOf = (names: string): Stored<Pod>[] => names.split('').map((name) => pod(name));
  for (const [before, after, sizes] of [
    ['abcdef', 'adex', [1, 3]],
    ['abcde', 'abcdewxyz', [3, 3, 3]],
  ] as const) {
    const slices = new Slices();
    slices.sync(podsOf(before), { max: 3 });
    slices.sync(podsOf(after), { max: 3 });
    t.same(
      slices.addresses.map(({ length }) => length),
      sizes,
    );
  }
  t.end();
});

await t.test('an empty zone label gives an endpoint no zone', (t) => {
  const slices = new Slices();
  slices.sync([pod('1')], { zone: '', service: service({ trafficDistribution: 'PreferSameZone' }) });
  t.same(
    slices.slices[0]?.endpoints?.map(({ zone, hints }) => [zone, hints]),
    [[undefined, undefined]],
  );
  t.end();
});

await t.test('Endpoints lose the labels and annotations that no longer apply', (t) => {
  const web = service();
  web.metadata.labels = { 'service.kubernetes.io/headless': '' };
  const metadata = { name: 'web', annotations: { 'endpoints.kubernetes.io/over-capacity': 'truncated' } };
  const plan = planEndpoints(web, [], { apiVersion: 'v1', kind: 'Endpoints', metadata });
  t.same(plan.type === 'update' && plan.endpoints.metadata, {
    name: 'web',
    labels: { 'endpoints.kubernetes.io/managed-by': 'endpoint-controller' },
  });
  t.end();
});

await t.test('truncation leaves each subset of the Endpoints its share', (t) => {
  for (const [isReady, expected] of [
    [
      (): boolean => true,
      [
        [800, 0],
        [200, 0],
      ],
    ],
    [
      (i: number): boolean => i < 500,
      [
        [500, 334],
        [0, 166],
      ],
    ],
    [(i: number): boolean => i < 1000, [[1000, 0]]],
  ] as const) {
    const pods = Array.from({ length: 1250 }, (_, i) =>
      pod(String(1000 + i), { ready: isReady(i), port: i < 1000 ? 1 : 2 }),
    );
    const plan = planEndpoints(service(), pods, undefined);
    const subsets = plan.type === 'create' ? plan.endpoints.subsets : [];
    t.same(
      subsets?.map(({ addresses = [], notReadyAddresses = [] }) => [addresses.length, notReadyAddresses.length]),
      expected,
    );
  }
  t.end();
});

await t.test("a pod's IPv6 address is published in canonical form", (t) => {
  const web = service({ clusterIP: 'fd00::1' });
  const pods = [pod('1', { ip: 'FD08::5678:0000:0000:9abc:def0' })];
  const ip = 'fd08::5678:0:0:9abc:def0';
  t.match(new Slices().sync(pods, { service: web }).create, [{ endpoints: [{ addresses: [ip] }] }]);
  t.match(planEndpoints(web, pods, undefined), { endpoints: { subsets: [{ addresses: [{ ip }] }] } });
  t.end();
});
