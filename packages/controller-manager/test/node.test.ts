import t from '@naru/testkit/tap';
import {
  events,
  findCondition,
  formatTime,
  leases,
  nodes,
  pods,
  type Lease,
  type Node,
  type Pod,
  type Stored,
  type Taint,
} from '@naru/api';
import { listAll } from '@naru/client';
import { settle } from '@naru/testkit';
import { NodeLifecycleController } from '../src/node-lifecycle/node-lifecycle-controller.ts';
import { observeHealth, planConditions, planEvictionRates } from '../src/node-lifecycle/plan.ts';
import { TaintEvictionController } from '../src/node-lifecycle/taint-eviction-controller.ts';
import { planLabels } from '../src/node-lifecycle/plan/labels.ts';
import { planTaints, tolerationSeconds } from '../src/node-lifecycle/plan/taints.ts';
import { CidrSet, NodeCidrs } from '../src/node-ipam/plan.ts';
import { NodeIpamController } from '../src/node-ipam/node-ipam-controller.ts';
import { defaultOptions } from '../src/options.ts';
import { planPodGc } from '../src/pod-gc/plan.ts';
import { ttlSeconds } from '../src/ttl/plan.ts';
import { TtlController } from '../src/ttl/ttl-controller.ts';
import { Running } from './running.ts';

const now = '2026-01-01T00:10:00Z';

function node(
  name: string,
  ready?: string,
  rest: { taints?: Taint[]; unschedulable?: boolean; zone?: string } = {},
): Node {
  const { zone = 'z', ...spec } = rest;
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: {
      name,
      uid: name,
      creationTimestamp: '2026-01-01T00:00:00Z',
      labels: { 'topology.kubernetes.io/zone': zone },
    },
    spec,
    status: {
      conditions:
        ready === undefined ? [] : [{ type: 'Ready', status: ready, lastHeartbeatTime: '2026-01-01T00:00:00Z' }],
    },
  };
}

await t.test('a node without heartbeats becomes Unknown after the grace period', (t) => {
  const ready = node('n', 'True');
  const options = { graceMs: 50_000, startupGraceMs: 60_000, now };
  const health = observeHealth(undefined, ready, 't1', 1000);
  t.equal(observeHealth(health, ready, 't1', 5000), health, 'no heartbeat leaves the health record unchanged');
  t.same(observeHealth(health, ready, 't2', 5000).probedMs, 5000, 'the Lease was renewed');
  const conditions = [...(ready.status?.conditions ?? []), { type: 'Other', status: 'False', lastHeartbeatTime: now }];
  t.equal(observeHealth(health, { ...ready, status: { conditions } }, 't1', 5000), health, 'another agent reports');
  t.equal(planConditions(ready, health, { ...options, nowMs: 51_000 }), undefined);
  const silent = planConditions(ready, health, { ...options, nowMs: 51_001 }) ?? [];
  t.match(findCondition(silent, 'Ready'), {
    status: 'Unknown',
    reason: 'NodeStatusUnknown',
    message: 'Kubelet stopped posting node status.',
    lastHeartbeatTime: '2026-01-01T00:00:00Z',
    lastTransitionTime: now,
  });
  t.match(findCondition(silent, 'MemoryPressure'), { status: 'Unknown', reason: 'NodeStatusNeverUpdated' });
  const told = { ...ready, status: { conditions: [...silent] } };
  t.equal(
    planConditions(told, health, { ...options, nowMs: 99_000 }),
    undefined,
    'the conditions are written only once',
  );
  const fresh = node('n');
  const first = observeHealth(undefined, fresh, undefined, 0);
  t.equal(
    planConditions(fresh, first, { ...options, nowMs: 59_000 }),
    undefined,
    'a new node has the startup grace period',
  );
  t.not(planConditions(fresh, first, { ...options, nowMs: 60_001 }), undefined);
  t.end();
});

await t.test('taints follow the conditions', (t) => {
  const keys = (taints: readonly Taint[]): string[] =>
    taints.map(({ key, effect }) => `${key.split('/').at(-1)}:${effect}`);
  const own: Taint = { key: 'own', effect: 'NoExecute' };
  const plan = (each: Node, evict = false): string[] => keys(planTaints(each, { evict, now }));
  t.same(plan(node('n', 'True', { taints: [own] })), ['own:NoExecute']);
  t.same(plan(node('n', 'False', { taints: [own] })), ['own:NoExecute', 'not-ready:NoSchedule']);
  t.same(plan(node('n', 'Unknown'), true), ['unreachable:NoSchedule', 'unreachable:NoExecute']);
  t.same(plan(node('n', 'True', { unschedulable: true })), ['unschedulable:NoSchedule']);
  const taints = [...planTaints(node('n', 'Unknown'), { evict: true, now: 'before' })];
  const unreachable = node('n', 'Unknown', { taints });
  t.equal(
    planTaints(unreachable, { evict: false, now }),
    taints,
    'an existing NoExecute taint stays while evictions are paused',
  );
  t.same(
    plan(node('n', 'False', { taints })),
    ['not-ready:NoSchedule', 'not-ready:NoExecute'],
    'the unreachable taints become not-ready taints',
  );
  t.same(plan(node('n', 'True', { taints })), []);
  t.end();
});

await t.test('the beta OS and architecture labels follow the stable ones', (t) => {
  const labelled = (labels: Record<string, string>): Node => ({ ...node('n'), metadata: { name: 'n', labels } });
  const [os, oldOs] = ['kubernetes.io/os', 'beta.kubernetes.io/os'];
  t.strictSame(planLabels(labelled({ [os]: 'linux', 'kubernetes.io/arch': 'arm64' })), {
    [oldOs]: 'linux',
    'beta.kubernetes.io/arch': 'arm64',
  });
  t.strictSame(planLabels(labelled({ [os]: 'linux', [oldOs]: 'windows' })), { [oldOs]: 'linux' });
  t.equal(planLabels(labelled({ [os]: 'linux', [oldOs]: 'linux' })), undefined);
  t.end();
});

await t.test("the node TTL annotation grows with the cluster's size, with hysteresis", (t) => {
  t.strictSame(
    [0, 100, 101, 600, 5000].map((nodes) => ttlSeconds(nodes, undefined)),
    [0, 0, 15, 30, 300],
  );
  t.strictSame([ttlSeconds(95, 15), ttlSeconds(95, 0), ttlSeconds(89, 15)], [15, 0, 0]);
  t.end();
});

await t.test('tolerations determine how long a pod stays on a tainted node', (t) => {
  const taint: Taint = { key: 'k', value: 'v', effect: 'NoExecute' };
  const forever = { operator: 'Exists' };
  const lasting = (seconds: number) => ({ key: 'k', value: 'v', tolerationSeconds: seconds });
  t.equal(tolerationSeconds([taint], []), undefined);
  t.equal(tolerationSeconds([taint], [lasting(-1)]), 0);
  t.equal(tolerationSeconds([taint], [lasting(5), lasting(3)]), 5, 'the first match counts');
  t.equal(tolerationSeconds([taint], [forever, lasting(3)]), Infinity);
  t.equal(tolerationSeconds([taint, { ...taint, key: 'other' }], [lasting(3), forever]), 3);
  t.equal(tolerationSeconds([{ ...taint, effect: 'NoSchedule' }], []), Infinity);
  t.end();
});

await t.test('the eviction rate is reduced in unhealthy zones', (t) => {
  const zone = (name: string, ready: number, broken: number): Node[] => [
    ...Array.from({ length: ready }, (_, i) => node(`${name}${i}`, 'True', { zone: name })),
    ...Array.from({ length: broken }, (_, i) => node(`${name}-${i}`, 'Unknown', { zone: name })),
  ];
  const rates = (...nodes: Node[][]): number[] => [...planEvictionRates(nodes.flat(), defaultOptions).values()];
  t.same(rates(zone('a', 1, 1), zone('b', 1, 0)), [0.1, 0.1]);
  t.same(rates(zone('a', 0, 2), zone('b', 1, 0)), [0.1, 0.1], 'a fully unhealthy zone, while others are healthy');
  t.same(rates(zone('a', 2, 4), zone('b', 1, 0)), [0, 0.1], 'most of a small zone');
  t.same(rates(zone('a', 30, 60), zone('b', 1, 0)), [0.01, 0.1], 'most of a large zone');
  t.same(rates(zone('a', 0, 2), zone('b', 0, 1)), [0, 0], 'evictions stop if all zones are unhealthy');
  const labelled = (label: string, nodes: Node[]): Node[] =>
    nodes.map((each) => ({ ...each, metadata: { labels: { ...each.metadata.labels, [label]: 'x' } } }));
  const excluded = (nodes: Node[]): Node[] => labelled('node.kubernetes.io/exclude-disruption', nodes);
  t.same(rates(excluded(zone('a', 1, 0)), zone('a', 0, 2)), [0], 'only an excluded node is ready');
  t.same(rates(excluded(zone('a', 0, 4)), zone('a', 1, 0)), [0.1], 'only excluded nodes have failed');
  const betaZone = 'failure-domain.beta.kubernetes.io/zone';
  t.same(rates(labelled(betaZone, [...zone('a', 0, 3), ...zone('b', 1, 0)])), [0], 'the beta label takes precedence');
  t.end();
});

await t.test('pod CIDRs are allocated, occupied and released', (t) => {
  const cidrs = new CidrSet('127.6.0.0/22', 24);
  cidrs.occupy('127.6.1.0/24');
  cidrs.occupy('10.0.0.0/24');
  t.same(
    [cidrs.allocate(), cidrs.allocate(), cidrs.allocate(), cidrs.allocate()],
    ['127.6.0.0/24', '127.6.2.0/24', '127.6.3.0/24', undefined],
  );
  cidrs.release('127.6.2.0/24');
  t.equal(cidrs.allocate(), '127.6.2.0/24');
  cidrs.release('127.6.0.0/23');
  t.same([cidrs.allocate(), cidrs.allocate()], ['127.6.0.0/24', '127.6.1.0/24']);
  const besideServices = new CidrSet('127.6.0.0/23', 24, ['127.6.0.128/25', 'fd00::/108']);
  besideServices.release('127.6.0.0/24');
  t.same([besideServices.allocate(), besideServices.allocate()], ['127.6.1.0/24', undefined]);
  t.throws(() => new CidrSet('x', 24), /not a CIDR/u);
  const ipv6 = new CidrSet('fd00:1::/62', 64, ['fd00:1:0:1::/112', '10.0.0.0/8']);
  ipv6.occupy('fd00:1::/64');
  t.same([ipv6.allocate(), ipv6.allocate(), ipv6.allocate()], ['fd00:1:0:2::/64', 'fd00:1:0:3::/64', undefined]);
  t.throws(() => new CidrSet('fd00::/32', 64), /too many node CIDRs/u);
  t.throws(() => new CidrSet('10.0.0.0/24', 16), /smaller than one node CIDR/u);
  t.end();
});

function pod(name: string, nodeName: string, rest: Partial<Pod> = {}): Stored<Pod> {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', uid: name, ...rest.metadata },
    spec: { nodeName, containers: [] },
    status: { phase: 'Running', ...rest.status },
  };
}

await t.test('pod GC selects terminated, orphaned and stuck terminating pods', (t) => {
  const deletionTimestamp = now;
  const byName = new Map([
    ['n1', node('n1', 'True')],
    ['n2', node('n2', 'Unknown', { taints: [{ key: 'node.kubernetes.io/out-of-service', effect: 'NoExecute' }] })],
  ]);
  const ended = (name: string, created: string, reason?: string): Stored<Pod> =>
    pod(name, 'n1', {
      metadata: { creationTimestamp: created },
      status: { phase: 'Failed', ...(reason === undefined ? {} : { reason }) },
    });
  const all = [
    pod('runs', 'n1'),
    pod('orphan', 'gone'),
    pod('pending', ''),
    pod('cancelled', '', { metadata: { deletionTimestamp } }),
    pod('stopping', 'n1', { metadata: { deletionTimestamp } }),
    pod('stuck', 'n2', { metadata: { deletionTimestamp } }),
    ended('old', '2026-01-01T00:00:00Z'),
    ended('evicted', '2026-01-01T00:00:03Z', 'Evicted'),
    ended('new', '2026-01-01T00:00:02Z'),
  ];
  const plan = (threshold: number): Record<string, string> =>
    Object.fromEntries(planPodGc(all, byName, threshold).map(({ pod, reason }) => [pod.metadata.name ?? '', reason]));
  const always = { orphan: 'orphaned', cancelled: 'unscheduled-terminating', stuck: 'out-of-service' };
  t.same(plan(3), always);
  t.same(plan(1), { ...always, evicted: 'terminated', old: 'terminated' });
  t.same(plan(0), always, 'no threshold');
  const twins = ['b', 'a'].map((name) => ended(name, now));
  t.match(planPodGc(twins, byName, 1), [{ pod: { metadata: { name: 'a' } } }], 'the name breaks a tie');
  t.end();
});

await t.test('a failed node becomes Unknown and tainted, its pods are evicted, and it recovers', async (t) => {
  await using running = await Running.start(
    (context) => [
      new NodeLifecycleController(context),
      new TaintEvictionController(context),
      new NodeIpamController(context),
    ],
    { clusterCidr: '127.6.0.0/16', allocateNodeCidrs: true },
  );
  const { client, clock } = running;
  const beat = async (name: string, seconds: number): Promise<void> => {
    const spec = { holderIdentity: name, renewTime: `2026-01-01T00:00:00.${String(seconds).padStart(6, '0')}Z` };
    await client.patch(leases, name, 'merge', { spec }, { namespace: 'kube-node-lease' });
  };
  const get = async (name: string): Promise<Node> => await client.get(nodes, name);
  const ready = async (name: string): Promise<string | undefined> =>
    findCondition((await get(name)).status?.conditions, 'Ready')?.status;
  for (const name of ['n1', 'n2']) {
    await client.create(nodes, node(name, 'True'));
    const lease: Lease = {
      apiVersion: 'coordination.k8s.io/v1',
      kind: 'Lease',
      metadata: { name, namespace: 'kube-node-lease' },
      spec: {},
    };
    await client.create(leases, lease);
  }
  await settle();
  for (const name of ['n1', 'n2']) t.match((await get(name)).spec?.podCIDR, /^127\.6\./u);
  t.not((await get('n1')).spec?.podCIDR, (await get('n2')).spec?.podCIDR);
  const status = { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] };
  const tolerations = [
    { key: 'node.kubernetes.io/unreachable', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 300 },
  ];
  const victim = pod('victim', 'n2');
  await client.create(pods, { ...victim, spec: { containers: [], nodeName: 'n2', tolerations }, status });
  await client.create(pods, {
    ...pod('tolerant', 'n2'),
    spec: { containers: [], nodeName: 'n2', tolerations: [{ operator: 'Exists' }] },
    status,
  });
  for (let i = 1; i <= 15; i++) {
    await clock.advance(5000);
    await beat('n1', i);
    if (i <= 2) await beat('n2', i);
  }
  await settle();
  t.equal(await ready('n2'), 'Unknown');
  t.equal(await ready('n1'), 'True');
  t.ok((await get('n2')).spec?.taints?.some(({ effect }) => effect === 'NoSchedule'));
  t.equal(
    findCondition((await client.get(pods, 'victim', { namespace: 'default' })).status?.conditions, 'Ready')?.status,
    'False',
  );
  await clock.advance(5000);
  t.ok((await get('n2')).spec?.taints?.some(({ effect }) => effect === 'NoExecute'));
  // Without a ready node, no pod is evicted.
  const keepBeating = async (from: number, to: number): Promise<void> => {
    for (let i = from; i < to; i++) {
      await beat('n1', i);
      await clock.advance(25_000);
    }
  };
  await keepBeating(100, 104);
  t.equal((await listAll(client, pods)).items.length, 2, 'still tolerated');
  await keepBeating(104, 114);
  t.equal((await listAll(client, pods)).items.length, 1);
  t.equal((await listAll(client, pods)).items[0]?.metadata.name, 'tolerant');
  await client.patch(nodes, 'n2', 'merge', {
    status: { conditions: [{ type: 'Ready', status: 'True', lastHeartbeatTime: now }] },
  });
  await settle();
  t.equal(((await get('n2')).spec?.taints ?? []).length, 0);
});

await t.test(
  'pods become unready when their node is unreachable, but not when its kubelet reports NotReady',
  async (t) => {
    await using running = await Running.start((context) => [new NodeLifecycleController(context)]);
    const { client, clock, server } = running;
    const status = { conditions: [{ type: 'Ready', status: 'True' }] };
    const metadata = { finalizers: ['example.com/hold'] };
    for (const name of ['denied', 'runs', 'stops']) await client.create(pods, pod(name, 'n', { metadata, status }));
    await client.delete(pods, 'stops', { namespace: 'default' });
    await settle();
    await client.create(nodes, { ...node('n', 'False'), metadata: { name: 'n', ...metadata } });
    const readiness = async (): Promise<unknown[]> =>
      (await running.pods()).map((each) => findCondition(each.status?.conditions, 'Ready')?.status);
    await clock.advance(10_000);
    t.same(await readiness(), ['True', 'True', 'True']);
    server.reactor = ({ method, path }, response) =>
      method === 'PATCH' && path.includes('/pods/denied') && response.writeHead(403).end().writableEnded;
    await client.delete(nodes, 'n');
    await clock.advance(50_000);
    t.same(await readiness(), ['True', 'False', 'False'], 'also if the node or the pod is terminating');
  },
);

await t.test('nodes are tainted at the eviction rate, in the order of their failures', async (t) => {
  await using running = await Running.start((context) => [new NodeLifecycleController(context)], {
    nodeEvictionRatePerSecond: 1,
    unhealthyZoneThreshold: 0.9,
  });
  const { client, clock } = running;
  await client.create(nodes, node('ready', 'True'));
  for (const minute of [3, 2, 1]) {
    const conditions = [{ type: 'Ready', status: 'False', lastTransitionTime: `2026-01-01T00:0${minute}:00Z` }];
    await client.create(nodes, { ...node(`n${minute}`), status: { conditions } });
  }
  const tainted = async (afterMs: number): Promise<string[]> => {
    await clock.advance(afterMs);
    const { items } = await listAll(client, nodes);
    const evicting = items.filter(({ spec }) => spec?.taints?.some(({ effect }) => effect === 'NoExecute'));
    return evicting.map(({ metadata }) => metadata.name).sort();
  };
  await settle();
  t.same([await tainted(5500), await tainted(1000), await tainted(1000)], [['n1'], ['n1', 'n2'], ['n1', 'n2', 'n3']]);
});

await t.test("the startup grace period counts from a node's creation, also for a new leader", async (t) => {
  await using running = await Running.start((context) => [new NodeLifecycleController(context)]);
  const { client, clock, server } = running;
  server.holdWatches();
  await client.create(nodes, node('silent'));
  await clock.advance(40_000);
  server.releaseWatches();
  await clock.advance(30_000);
  t.equal(findCondition((await client.get(nodes, 'silent')).status?.conditions, 'Ready')?.status, 'Unknown');
});

await t.test('after a full disruption, nodes get a new grace period', async (t) => {
  await using running = await Running.start((context) => [new NodeLifecycleController(context)]);
  const { client, clock } = running;
  await client.create(nodes, node('late', 'False'));
  await clock.advance(40_000);
  await client.create(nodes, node('back', 'True'));
  await clock.advance(40_000);
  t.equal(findCondition((await client.get(nodes, 'late')).status?.conditions, 'Ready')?.status, 'False');
});

await t.test('a scheduled taint eviction', async (t) => {
  const taint = (key: string): Taint => ({ key, effect: 'NoExecute' });
  const tolerations = Object.entries({ short: 10, usual: 60, long: 600 }).map(([key, seconds]) => ({
    key,
    tolerationSeconds: seconds,
  }));
  const retaint =
    (...keys: string[]) =>
    async ({ client }: Running) =>
      await client.patch(nodes, 'n', 'merge', { spec: { taints: keys.map(taint) } });
  const cases: [string, (running: Running) => Promise<unknown>, number | undefined, string[]][] = [
    ['is not delayed by a longer toleration', retaint('long'), 60, ['Marking']],
    ['is not advanced by a shorter toleration', retaint('short'), 60, ['Marking']],
    ['gives way to an untolerated taint', retaint('usual', 'other'), 30, ['Cancelling', 'Marking']],
    ['ends with its taint', retaint(), undefined, ['Cancelling']],
    ['outlives its node', async ({ client }) => await client.delete(nodes, 'n'), 60, ['Marking']],
    [
      'also marks a terminating pod',
      async ({ client }) => await client.delete(pods, 'p', { namespace: 'default' }),
      60,
      ['Marking'],
    ],
  ];
  for (const [name, change, evictedAfter, actions] of cases)
    await t.test(name, async (t) => {
      await using running = await Running.start((context) => [new TaintEvictionController(context)]);
      const { client, clock } = running;
      const startMs = clock.now();
      await client.create(nodes, node('n', 'True', { taints: [taint('usual')] }));
      const held = pod('p', 'n', { metadata: { finalizers: ['example.com/hold'] } });
      await client.create(pods, { ...held, spec: { nodeName: 'n', containers: [], tolerations } });
      await settle();
      await clock.advance(30_000);
      await change(running);
      await settle();
      await clock.advance(60_000);
      const [evicted] = await running.pods();
      t.equal(
        findCondition(evicted?.status?.conditions, 'DisruptionTarget')?.lastTransitionTime,
        evictedAfter === undefined ? undefined : formatTime(startMs + evictedAfter * 1000),
      );
      const { items } = await listAll(client, events);
      t.same(items.map(({ message = '' }) => message.split(' ')[0] ?? '').sort(), actions);
    });
});

await t.test('a node stays Ready if it sends heartbeats while the Lease watch is stalled', async (t) => {
  await using running = await Running.start((context) => [new NodeLifecycleController(context)]);
  const { client, clock, server } = running;
  const namespace = 'kube-node-lease';
  await client.create(nodes, node('n1', 'True'));
  await client.create(leases, {
    apiVersion: 'coordination.k8s.io/v1',
    kind: 'Lease',
    metadata: { name: 'n1', namespace },
    spec: {},
  });
  const beat = async (i: number): Promise<void> => {
    const spec = { renewTime: `2026-01-01T00:${String(i).padStart(2, '0')}:00.000000Z` };
    await client.patch(leases, 'n1', 'merge', { spec }, { namespace });
  };
  const isReady = async (): Promise<boolean> =>
    findCondition((await client.get(nodes, 'n1')).status?.conditions, 'Ready')?.status === 'True';
  await settle();
  server.holdWatches();
  const asked = (): number =>
    server.requests.filter(({ path, query }) => path.endsWith('/leases') && !query.has('watch')).length;
  const before = asked();
  for (let i = 1; i <= 30; i++) {
    await clock.advance(5000);
    await beat(i);
  }
  await settle();
  t.ok(asked() > before);
  t.ok(await isReady());
  await clock.advance(120_000);
  t.notOk(await isReady(), 'the heartbeats have stopped');
});

await t.test('the controllers of a new node', async (t) => {
  await using running = await Running.start(
    (context) => [new NodeLifecycleController(context), new NodeIpamController(context), new TtlController(context)],
    { clusterCidr: '10.0.0.0/16' },
  );
  const { client, server } = running;
  const register = async (name: string): Promise<Node> =>
    await client.create(
      nodes,
      node(name, 'True', { taints: [{ key: 'node.kubernetes.io/not-ready', effect: 'NoSchedule' }] }),
    );
  const stateOf = async (name: string): Promise<unknown> => {
    const { metadata, spec } = await client.get(nodes, name);
    return [spec?.taints, spec?.podCIDR !== undefined, metadata.annotations?.['node.alpha.kubernetes.io/ttl']];
  };

  await t.test('share one write, also when more nodes register than there are workers', async (t) => {
    const names = Array.from({ length: 40 }, (_, i) => `n${i}`);
    server.holdWatches();
    await Promise.all(names.map(register));
    server.releaseWatches();
    await settle();
    t.equal(server.requests.filter(({ method }) => method === 'PATCH').length, names.length);
    t.same(await stateOf('n39'), [undefined, true, '0']);
  });

  await t.test('do not block each other if one patch is rejected', async (t) => {
    server.reactor = ({ body }, response) =>
      JSON.stringify(body ?? '').includes('podCIDR') && response.writeHead(403).end().writableEnded;
    await register('denied');
    await running.clock.advance(1000);
    t.same(await stateOf('denied'), [undefined, false, '0']);
  });
});

await t.test('with an overflow range, large nodes leave CIDRs for 5,000 others', async (t) => {
  const cidrs = new NodeCidrs({ clusterCidr: '127.2.0.0/15', overflowCidr: '127.192.0.0/10', maskSize: 24 });
  cidrs.occupy('127.2.0.0/15');
  t.same(
    [254, 255, 1e6].map((pods) => cidrs.allocate(pods)),
    ['127.192.0.0/24', '127.192.2.0/23', '127.193.0.0/16'],
  );
  const all = Array.from({ length: 5000 }, () => cidrs.allocate(5000));
  t.equal(new Set(all.flatMap((cidr) => cidr?.split('/')[0] ?? [])).size, 5000);
  t.match([all[255], all[4999]], [/\/19$/u, /\/24$/u]);
});

await t.test('a node CIDR stays allocated until all smaller CIDRs within it are released', async (t) => {
  const set = new CidrSet('10.0.0.0/24', 24);
  for (const cidr of ['10.0.0.0/25', '10.0.0.128/25']) set.occupy(cidr);
  set.release('10.0.0.0/25');
  t.equal(set.allocate(), undefined);
  set.release('10.0.0.128/25');
  t.equal(set.allocate(), '10.0.0.0/24');
});
