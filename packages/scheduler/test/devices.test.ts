// Device allocation beyond what kube-scheduler 1.34 can confirm: limits, failures, and the features that are beta in 1.36.
import { deviceClasses, nodes, pods, resourceClaims, resourceSlices, type ResourceClaim, type Stored } from '@naru/api';
import t, { containing } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { defaultConfig, parseConfig } from '../src/config/config.ts';
import type { DeviceSnapshot } from '../src/framework/plugin.ts';
import { podClaimsOf } from '../src/plugins/dynamic-resources.ts';
import { infoOf } from './fixtures.ts';
import { SimulatedCluster } from './simulated-cluster.ts';

const driver = 'gpu.example.com';
const extendedResourceName = 'example.com/gpu';
const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const exactly = (fields: object = {}) => ({ exactly: { deviceClassName: 'gpu', ...fields } });
const numa = (int: number) => ({ attributes: { numa: { int } } });
const cannotAllocate = /^0\/1 nodes are available: 1 cannot allocate all claims\. /u;
const timedOut = /node a: timed out trying to allocate devices$/u;

class GpuCluster extends SimulatedCluster implements AsyncDisposable {
  readonly #cleanup = new AsyncDisposableStack();

  constructor({ backoffMs = 100, config = defaultConfig() } = {}) {
    // A pod whose claim causes an error is retried after each backoff.
    super(config, backoffMs);
    this.write(deviceClasses, 'gpu', { spec: { extendedResourceName } });
    this.startScheduler(this.#cleanup);
  }

  /** Adds a node, and a slice with its devices. */
  addDevices(node: string, devices: readonly object[], { slice = node, pool = {}, spec = {} } = {}): void {
    this.write(nodes, node, { status: { allocatable: { pods: '110' } } });
    const named = devices.map((each, i) => ({ name: `d${i}`, ...each }));
    const fullPool = { name: node, generation: 1, resourceSliceCount: 1, ...pool };
    this.write(resourceSlices, slice, { spec: { driver, nodeName: node, pool: fullPool, devices: named, ...spec } });
  }

  /** Adds a pod, and a claim of the same name. */
  addPod(name: string, requests: readonly object[], constraints?: readonly object[]): void {
    const named = requests.map((each, i) => ({ name: `r${i}`, ...each }));
    this.write(resourceClaims, name, { spec: { devices: { requests: named, constraints } } });
    const claims = [{ name: 'gpu', resourceClaimName: name }];
    this.write(pods, name, { spec: { schedulerName: 'default-scheduler', containers: [], resourceClaims: claims } });
  }

  /** Adds a pod that requests devices as an extended resource. */
  addPlainPod(name: string, count = 1): void {
    const containers = [{ name: 'c', resources: { requests: { [extendedResourceName]: String(count) } } }];
    this.write(pods, name, { spec: { schedulerName: 'default-scheduler', containers } });
  }

  /** The pod's node and devices, or why it is pending. */
  async outcome(name: string): Promise<string | undefined> {
    await this.settle();
    const { spec, status } = this.get(pods, name) ?? {};
    if (spec?.nodeName === undefined) return status?.conditions?.[0]?.message;
    const claimName = status?.extendedResourceClaimStatus?.resourceClaimName ?? name;
    const results = this.get(resourceClaims, claimName)?.status?.allocation?.devices?.results ?? [];
    return [spec.nodeName, ...results.map(({ device }) => device)].join(' ');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cleanup.disposeAsync();
  }
}

await t.test('a burst of pods gets each device once, also if a write fails', async (t) => {
  await using cluster = new GpuCluster();
  for (const node of ['a', 'b']) cluster.addDevices(node, [{}, {}]);
  const names = times(6, (i) => `p${i}`);
  for (const name of names) cluster.addPod(name, [exactly()]);
  cluster.failsNextWrite = true;
  await cluster.settle();
  const outcomes = [];
  for (const name of names) outcomes.push(await cluster.outcome(name));
  const placed = outcomes.filter((each) => each?.includes('cannot allocate all claims') === false);
  t.same(new Set(placed), new Set(['a d0', 'a d1', 'b d0', 'b d1']));
  t.equal(placed.length, 4);
});

await t.test('the node that satisfies the earlier subrequest wins', async (t) => {
  await using cluster = new GpuCluster();
  for (const node of ['a', 'b', 'c']) cluster.addDevices(node, node === 'b' ? [{}, {}] : [{}]);
  const firstAvailable = [2, 1].map((count) => ({ name: `s${count}`, deviceClassName: 'gpu', count }));
  cluster.addPod('p', [{ firstAvailable }]);
  t.equal(await cluster.outcome('p'), 'b d0 d1');
});

await t.test('asking for one device too many does not try every permutation', async (t) => {
  await using cluster = new GpuCluster();
  cluster.addDevices(
    'a',
    times(62, (i) => numa(i % 2)),
  );
  cluster.addPod(
    'p',
    times(32, () => exactly()),
    [{ matchAttribute: `${driver}/numa` }],
  );
  t.match(await cluster.outcome('p'), cannotAllocate);
});

await t.test('a search that hits its limit is an error, unless another node fits', async (t) => {
  await using cluster = new GpuCluster({ backoffMs: 1500 });
  cluster.addDevices('a', times(15, numa));
  cluster.addPod(
    'p',
    times(16, () => exactly()),
    [{ distinctAttribute: `${driver}/numa` }],
  );
  t.match(await cluster.outcome('p'), timedOut);
  t.match(cluster.get(pods, 'p')?.status?.conditions, [{ reason: 'SchedulerError' }]);
  cluster.addDevices('b', times(16, numa));
  t.match(await cluster.outcome('p'), /^b d0 /u);
});

/** Adds nodes on which a search for 16 distinct NUMA nodes never ends, then the given node, and a pod with that claim. */
function addDifficultNodes(cluster: GpuCluster, last: readonly object[], spec = {}): void {
  for (const name of times(14, (i) => `difficult-${i}`)) cluster.addDevices(name, times(15, numa));
  cluster.addDevices('last', last, { spec });
  cluster.addPod(
    'p',
    times(16, () => exactly()),
    [{ distinctAttribute: `${driver}/numa` }],
  );
}

await t.test('a node that fits at once is found after difficult nodes have used up the reserve', async (t) => {
  await using cluster = new GpuCluster({ backoffMs: 10_000 });
  addDifficultNodes(cluster, times(64, numa));
  t.match(await cluster.outcome('p'), /^last d0 /u);
});

await t.test('a timeout is retried after the backoff, beginning with a node that has timed out', slow, async (t) => {
  await using cluster = new GpuCluster({ backoffMs: 1500 });
  cluster.random = () => 0.99;
  // The first device leaves room for only three more, so the search must backtrack.
  const taking = (value: number, i: number) => ({
    ...numa(i),
    consumesCounters: [{ counterSet: 's', counters: { c: { value: String(value) } } }],
  });
  addDifficultNodes(cluster, [taking(13, 99), ...times(16, (i) => taking(1, i))], {
    sharedCounters: [{ name: 's', counters: { c: { value: '16' } } }],
  });
  t.match(await cluster.outcome('p'), containing('node last: timed out'));
  t.match(await cluster.outcome('p'), /^last d1 /u);
});

await t.test('allocationMode All waits until every matching device has enough capacity left', async (t) => {
  await using cluster = new GpuCluster();
  cluster.addDevices(
    'a',
    times(2, () => ({ allowMultipleAllocations: true, capacity: { lanes: { value: '4' } } })),
  );
  cluster.addPod('one', [exactly()]);
  t.equal(await cluster.outcome('one'), 'a d0');
  cluster.addPod('all', [exactly({ allocationMode: 'All' })]);
  t.match(await cluster.outcome('all'), cannotAllocate);
  cluster.delete(resourceClaims, 'one');
  t.equal(await cluster.outcome('all'), 'a d0 d1');
});

await t.test('a claim holds at most 32 devices', async (t) => {
  await using cluster = new GpuCluster();
  cluster.addDevices(
    'a',
    times(40, () => ({})),
  );
  const firstAvailable = [
    { name: 'all', deviceClassName: 'gpu', allocationMode: 'All' },
    { name: 'one', deviceClassName: 'gpu' },
  ];
  cluster.addPod('fallback', [{ firstAvailable }]);
  t.equal(await cluster.outcome('fallback'), 'a d0');
  cluster.addPod('all', [exactly({ allocationMode: 'All' })]);
  t.match(await cluster.outcome('all'), containing('number of requested devices 40 exceeds the claim limit of 32'));
});

await t.test('a pool is used only while it is complete and its names are unique', async (t) => {
  await using cluster = new GpuCluster();
  const pool = { resourceSliceCount: 2 };
  cluster.addDevices('a', [{}], { pool });
  cluster.addPod('one', [exactly()]);
  cluster.addPod('all', [exactly({ allocationMode: 'All', adminAccess: true })]);
  t.match(await cluster.outcome('one'), cannotAllocate);
  t.match(await cluster.outcome('all'), containing(`resource pool ${driver}/a is currently being updated`));
  cluster.addDevices('a', [{}], { slice: 'second', pool });
  t.match(await cluster.outcome('one'), cannotAllocate);
  t.match(await cluster.outcome('all'), containing(`resource pool ${driver}/a is currently invalid`));
  cluster.addDevices('a', [{ name: 'd1' }], { slice: 'second', pool });
  t.equal(await cluster.outcome('one'), 'a d0');
  t.equal(await cluster.outcome('all'), 'a d0 d1');
});

await t.test('partitions share counters, which are released when the search backtracks', async (t) => {
  await using cluster = new GpuCluster();
  const cores = (value: number) => ({ cores: { value: String(value) } });
  const partition = (size: number, node: number) => ({
    ...numa(node),
    consumesCounters: [{ counterSet: 'board', counters: cores(size) }],
  });
  const pool = { resourceSliceCount: 2 };
  const sharedCounters = [{ name: 'board', counters: cores(4) }];
  cluster.addDevices('a', [], { slice: 'counters', pool, spec: { sharedCounters } });
  cluster.addDevices('a', [partition(2, 0), partition(2, 1), partition(2, 1), partition(1, 0)], { pool });
  cluster.addPod(
    'pair',
    [exactly({ count: 2, selectors: [{ cel: { expression: 'true' } }] })],
    [{ matchAttribute: `${driver}/numa` }],
  );
  t.equal(await cluster.outcome('pair'), 'a d0 d3');
  cluster.addPod('next', [exactly()]);
  t.match(await cluster.outcome('next'), cannotAllocate);
  cluster.delete(resourceClaims, 'pair');
  t.equal(await cluster.outcome('next'), 'a d0');
});

await t.test('claims share a device until its capacity is used up', async (t) => {
  await using cluster = new GpuCluster();
  const memory = { value: '8Gi', requestPolicy: { default: '2Gi', validRange: { min: '2Gi', step: '2Gi' } } };
  cluster.addDevices('a', [
    { capacity: { memory: { value: '1Gi' } } },
    { allowMultipleAllocations: true, capacity: { memory } },
  ]);
  const needing = (amount: string) => [exactly({ capacity: { requests: { [`${driver}/memory`]: amount } } })];
  for (const name of ['p', 'q']) {
    cluster.addPod(name, needing('3Gi'));
    t.equal(await cluster.outcome(name), 'a d1');
  }
  t.match(cluster.get(resourceClaims, 'p')?.status?.allocation?.devices?.results, [
    { shareID: String, consumedCapacity: { memory: '4Gi' } },
  ]);
  cluster.addPod('r', needing('2Gi'));
  t.match(await cluster.outcome('r'), cannotAllocate);
});

await t.test('binding waits for the binding conditions, and takes another device if they fail', async (t) => {
  await using cluster = new GpuCluster();
  const attachable = { bindingConditions: ['Attached'], bindingFailureConditions: ['Failed'] };
  const report = (device: string, type: string) =>
    cluster.write(resourceClaims, 'p', {
      status: { devices: [{ driver, pool: 'a', device, conditions: [{ type, status: 'True' }] }] },
    });
  cluster.addDevices('a', [attachable]);
  cluster.addPod('p', [exactly()]);
  t.equal(await cluster.outcome('p'), undefined);
  t.match(cluster.get(resourceClaims, 'p')?.status, { reservedFor: [{ name: 'p' }] });
  cluster.addDevices('a', [{ name: 'spare', ...attachable }]);
  report('d0', 'Failed');
  await cluster.settle();
  t.match(cluster.get(resourceClaims, 'p')?.status?.allocation?.devices?.results, [{ device: 'spare' }]);
  t.same(cluster.pendingPods(), ['p']);
  report('spare', 'Attached');
  t.equal(await cluster.outcome('p'), 'a spare');
});

await t.test('an allocation is released if its device is not attached in ten minutes', async (t) => {
  await using cluster = new GpuCluster();
  cluster.addDevices('a', [{ bindingConditions: ['Attached'], bindingFailureConditions: ['Failed'] }]);
  cluster.addPod('p', [exactly()]);
  await cluster.settle();
  cluster.addDevices('b', [{}]);
  cluster.delete(resourceSlices, 'a');
  await cluster.clock.advance(590_000);
  t.same(cluster.pendingPods(), ['p']);
  await cluster.clock.advance(10_000);
  t.equal(await cluster.outcome('p'), 'b d0');
});

await t.test('identical shared devices are not tried in every order', async (t) => {
  await using cluster = new GpuCluster();
  cluster.addDevices(
    'a',
    times(12, () => ({ allowMultipleAllocations: true, capacity: { memory: { value: '1Gi' } } })),
  );
  cluster.addPod(
    'p',
    times(13, () => exactly()),
  );
  t.match(await cluster.outcome('p'), cannotAllocate);
});

await t.test('listing the candidates of a huge claim counts toward the limit of the search', slow, async (t) => {
  await using cluster = new GpuCluster({ backoffMs: 10_000 });
  cluster.addDevices(
    'a',
    times(128, () => ({})),
  );
  const firstAvailable = times(8, (i) => ({ name: `s${i}`, deviceClassName: 'gpu' }));
  cluster.addPod(
    'p',
    times(32, () => ({ firstAvailable })),
    times(32, (i) => ({ matchAttribute: `${driver}/a${i}` })),
  );
  t.match(await cluster.outcome('p'), timedOut);
});

await t.test('a pod is unschedulable while its claim names a DeviceClass that does not exist', async (t) => {
  const claim: Stored<ResourceClaim> = {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'ResourceClaim',
    metadata: { name: 'c', namespace: 'default', uid: 'c' },
    spec: { devices: { requests: [{ name: 'r', exactly: { deviceClassName: 'gpu' } }] } },
  };
  const devices: Partial<DeviceSnapshot> = {
    claim: () => claim,
    isBeingAllocated: () => false,
    deviceClass: () => undefined,
  };
  const pod = infoOf({ spec: { resourceClaims: [{ name: 'gpu', resourceClaimName: 'c' }] } });
  t.equal(podClaimsOf(pod, devices as DeviceSnapshot), 'request r: device class gpu does not exist');
});

await t.test('a burst of pods with extended resources gets each device once, whichever write fails', async (t) => {
  for (let writes = 0; writes < 8; writes++) {
    await using cluster = new GpuCluster();
    cluster.addDevices('a', [{}, {}]);
    Object.assign(cluster, { failsNextWrite: true, writesBeforeFailure: writes });
    for (const name of ['p', 'q', 'r']) cluster.addPlainPod(name);
    const outcomes = [];
    for (const name of ['p', 'q', 'r']) outcomes.push(await cluster.outcome(name));
    t.match(outcomes.map(String).sort(), [cannotAllocate, 'a d0', 'a d1']);
    t.same([cluster.failsNextWrite, cluster.list(resourceClaims).length], [false, 2]);
  }
});

await t.test('the newest class provides an extended resource, until it is deleted', async (t) => {
  await using cluster = new GpuCluster();
  cluster.addDevices('a', [{}]);
  cluster.write(deviceClasses, 'gpu', { metadata: { creationTimestamp: '2026-01-01T00:00:00Z' } });
  cluster.write(deviceClasses, 'newer', {
    metadata: { creationTimestamp: '2026-01-02T00:00:00Z' },
    spec: { extendedResourceName, selectors: [{ cel: { expression: 'false' } }] },
  });
  cluster.addPlainPod('p');
  t.match(await cluster.outcome('p'), cannotAllocate);
  cluster.delete(deviceClasses, 'newer');
  t.equal(await cluster.outcome('p'), 'a d0');
});

await t.test('MostAllocated counts the devices behind an extended resource', async (t) => {
  const config = parseConfig(`
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles:
  - pluginConfig:
      - name: NodeResourcesFit
        args: { scoringStrategy: { type: MostAllocated, resources: [{ name: ${extendedResourceName}, weight: 1 }] } }
`);
  await using cluster = new GpuCluster({ config });
  for (const node of ['a', 'b', 'c'])
    cluster.addDevices(
      node,
      times(node === 'b' ? 4 : 2, () => ({})),
    );
  cluster.addPlainPod('large', 3);
  cluster.addPlainPod('small');
  t.equal(await cluster.outcome('small'), 'b d3');
});
