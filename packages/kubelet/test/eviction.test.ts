import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import type { Pod, Stored } from '@naru/api';
import { silentLogger, systemClock } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import { Registry } from 'prom-client';
import { KubeletMetrics } from '../src/kubelet-metrics.ts';
import { EvictionManager, type EvictionManagerOptions } from '../src/node/eviction-manager.ts';
import { observeMachine } from '../src/node/machine.ts';
import { readStorageUsage } from '../src/node/storage-usage.ts';
import { isMet, parseThresholds, rankForEviction, type Candidate, type Observations } from '../src/plan/eviction.ts';
import type { PodUsage } from '../src/plan/usage.ts';
import { TestNode } from './support/test-node.ts';
import { VolumeAccess } from '../src/volume/access/volume-access.ts';

const MI = 2 ** 20;

const pod = (name: string, { priority = 0, request = '0' } = {}): Stored<Pod> => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, uid: name },
  spec: { priority, containers: [{ name: 'c', resources: { requests: { memory: request } } }] },
});

const usage = (name: string, megabytes: number): PodUsage => ({
  namespace: '',
  name,
  uid: name,
  startedAt: 0,
  containers: [
    {
      name: 'c',
      image: '',
      startedAt: 0,
      timestamp: 0,
      cpuSeconds: 0,
      workingSetBytes: megabytes * MI,
      writableLayerBytes: MI,
    },
  ],
});

await t.test('eviction thresholds are quantities or percentages', (t) => {
  const [memory, disk] = parseThresholds(['memory.available<100Mi', 'nodefs.available<10%', '']);
  if (memory === undefined || disk === undefined) throw new Error('there are two');
  const left = (available: number): Observations => ({
    'memory.available': { available: available * MI, capacity: 1000 * MI },
    'nodefs.available': { available: available * MI, capacity: 2000 * MI },
  });
  t.equal(isMet(memory, left(99)), true);
  t.equal(isMet(memory, left(100)), false);
  t.equal(isMet(disk, left(199)), true);
  t.equal(isMet(disk, left(200)), false);
  t.equal(isMet(disk, {}), false, 'a signal without an observation meets no threshold');
  for (const wrong of ['memory<100Mi', 'memory.available<much', 'memory.available>1Gi'])
    t.throws(() => parseThresholds([wrong]), { message: new RegExp(wrong) }, wrong);
  const amounts = { available: Number, capacity: Number };
  t.match(observeMachine('/', '/'), { 'memory.available': amounts, 'nodefs.available': amounts });
  t.end();
});

await t.test('pods within their requests are evicted last, and critical and static pods never', (t) => {
  const candidates: readonly Candidate[] = [
    { pod: pod('modest', { request: '100Mi' }), usage: usage('modest', 90) },
    { pod: pod('greedy'), usage: usage('greedy', 50), diskUsage: MI },
    { pod: pod('greedier'), usage: usage('greedier', 60) },
    { pod: pod('important', { priority: 10 }), usage: usage('important', 500) },
    { pod: pod('critical', { priority: 2_000_000_000 }), usage: usage('critical', 900) },
    {
      pod: { ...pod('static'), metadata: { annotations: { 'kubernetes.io/config.source': 'file' } } },
      usage: usage('static', 900),
    },
  ];
  const ranked = (signal: 'memory.available' | 'nodefs.available'): unknown =>
    rankForEviction(candidates, signal).map((each) => each.pod.metadata.name);
  t.same(ranked('memory.available'), ['greedier', 'greedy', 'important', 'modest']);
  t.same(ranked('nodefs.available'), ['greedy', 'modest', 'greedier', 'important']);
  t.end();
});

await t.test('pods are evicted one at a time until no threshold is met', async (t) => {
  const clock = new VirtualClock();
  let available = 1000;
  const evicted: string[] = [];
  const gone = new Set<string>();
  let pressures = 0;
  const options: EvictionManagerOptions = {
    policy: {
      thresholds: [
        ...parseThresholds(['memory.available<100Mi']),
        ...parseThresholds(['memory.available<200Mi'], new Map([['memory.available', 60_000]])),
      ],
      transitionMs: 300_000,
      maxPodGraceSeconds: 7,
    },
    observe: async () => ({ 'memory.available': { available: available * MI, capacity: 2000 * MI } }),
    pods: () =>
      ['small', 'large'].map((name) => ({
        pod: pod(name),
        get isActive() {
          return !gone.has(name);
        },
        evict: ({ message }, grace) => evicted.push(`${name} ${grace} ${message}`),
      })),
    usage: async () => ({
      node: { name: 'n', startedAt: 0, timestamp: 0, cpuSeconds: 0, workingSetBytes: 0, availableBytes: 0 },
      pods: [usage('small', 10), usage('large', 20)],
    }),
    storage: async () => ({ emptyDirs: new Map(), containers: new Map() }),
    reclaimDisk: async () => {},
    warn: () => {},
    onPressure: () => pressures++,
    clock,
    logger: silentLogger(),
    signal: new AbortController().signal,
  };
  const registry = new Registry();
  const manager = new EvictionManager({ ...options, metrics: new KubeletMetrics(registry, clock) });
  manager.start();
  await clock.advance(10_000);
  t.same(evicted, []);
  available = 50;
  await clock.advance(20_000);
  t.same(evicted, [
    'large 0 The node was low on resource: memory. Threshold quantity: 100Mi, available: 51200Ki. Container c was using 20480Ki, request is 0, has larger consumption of memory. ',
  ]);
  t.match(await registry.metrics(), /^kubelet_evictions\{eviction_signal="memory.available"\} 1$/mu);
  t.match(manager.pressure, { memory: true, disk: false });
  t.match(manager.refusal(pod('new')), /MemoryPressure/u);
  t.equal(manager.refusal(pod('modest', { request: '1Mi' })), undefined);
  gone.add('large');
  available = 150;
  await clock.advance(20_000);
  t.equal(evicted.length, 1, 'the soft threshold has a grace period of one minute');
  await clock.advance(40_000);
  t.match(evicted[1], /^small 7 The node/u);
  available = 1000;
  await clock.advance(200_000);
  t.equal(manager.pressure.memory, true, 'the pressure condition lasts for the transition period');
  await clock.advance(120_000);
  t.equal(manager.pressure.memory, false);
  t.equal(pressures, 2);
});

await t.test('an evicted pod is Failed, with the reason Evicted', async (t) => {
  await using node = new TestNode();
  await node.start();
  const { metadata } = node.create('p', {});
  await node.clock.advance(1000);
  const worker = [...node.workers.workers].find(({ uid }) => uid === metadata.uid);
  worker?.evict({ message: 'The node was low on resource: memory. ', isDisruption: true }, 0);
  await node.clock.advance(5000);
  t.match(node.status('p'), { phase: 'Failed', reason: 'Evicted', message: /low on resource: memory/u });
  t.ok(node.events.includes('Evicted'));
  t.match(
    node.status('p').conditions?.find(({ type }) => type === 'DisruptionTarget'),
    { reason: 'TerminationByKubelet' },
  );
  t.equal(worker?.isActive, false);
  t.same(await node.runtime.listContainers(), [], 'its containers are removed, which frees their disk space');
  worker?.wake();
  await node.clock.advance(5000);
  t.match(node.status('p'), {
    reason: 'Evicted',
    containerStatuses: [{ state: { terminated: { exitCode: Number } } }],
  });
});

await t.test('under disk pressure, a finished pod loses its containers and keeps its status', async (t) => {
  await using node = new TestNode();
  await node.start();
  for (const name of ['done', 'running']) node.create(name, { restartPolicy: 'Never' });
  await node.clock.advance(1000);
  const [done, running] = await node.runtime.listContainers();
  node.runtime.end(done?.id ?? '', 0);
  await node.clock.advance(5000);
  const before = node.status('done');
  t.equal(before.phase, 'Succeeded');
  for (const worker of node.workers.workers) void worker.discardIfFinished();
  await node.clock.advance(5000);
  t.same(await node.runtime.listContainers(), [running]);
  for (const worker of node.workers.workers) worker.wake();
  await node.clock.advance(5000);
  t.same(node.status('done'), before);
});

await t.test('on a shared disk, only large pods are evicted, and the reserve is released after them', async (t) => {
  const clock = new VirtualClock();
  const steps: string[] = [];
  const active = new Set(['small', 'crashed']);
  let available = 0;
  const manager = new EvictionManager({
    policy: {
      thresholds: parseThresholds(['nodefs.available<100Mi']),
      transitionMs: 0,
      maxPodGraceSeconds: 0,
      sparesSmallPods: true,
    },
    observe: async () => ({ 'nodefs.available': { available, capacity: 1000 * MI } }),
    pods: () =>
      Array.from(active, (name) => ({
        pod: pod(name),
        get isActive() {
          return active.has(name);
        },
        evict: () => active.delete(name) && steps.push(`evict ${name}`),
      })),
    usage: async () => ({
      node: { name: 'n', startedAt: 0, timestamp: 0, cpuSeconds: 0, workingSetBytes: 0, availableBytes: 0 },
      pods: [],
    }),
    storage: async () => ({ emptyDirs: new Map([['cache', 9 * MI]]), containers: new Map() }),
    exitedUsage: async ({ metadata }) => (metadata.name === 'crashed' ? 900 * MI : 0),
    reserve: { create: async () => void steps.push('create'), release: async () => void steps.push('release') },
    reclaimDisk: async () => {},
    warn: () => {},
    onPressure: () => {},
    clock,
    logger: silentLogger(),
    signal: new AbortController().signal,
  });
  await manager.synchronize();
  t.same(steps, ['evict crashed']);
  await manager.synchronize();
  available = 200 * MI;
  await manager.synchronize();
  t.same(steps, ['evict crashed', 'release', 'create']);
});

await t.test(
  'when inodes run out, the pods that use the most are evicted, and small ones are spared',
  slow,
  async (t) => {
    const filesOf = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, i) => [i, '']));
    const dir = t.testdir({ small: filesOf(1), volume: filesOf(30), layer: {}, crashed: {} });
    const active = new Set(['small', 'layer', 'volume', 'crashed']);
    const evicted: string[] = [];
    const layer = usage('layer', 0);
    const clock = new VirtualClock();
    const manager = new EvictionManager({
      policy: {
        thresholds: parseThresholds(['nodefs.inodesFree<5%']),
        transitionMs: 0,
        maxPodGraceSeconds: 0,
        sparesSmallPods: true,
      },
      observe: async () => ({ 'nodefs.inodesFree': { available: 0, capacity: 2000 } }),
      pods: () =>
        Array.from(active, (name) => ({
          pod: { ...pod(name), spec: { containers: [{ name: 'c' }], volumes: [{ name, emptyDir: {} }] } },
          get isActive() {
            return active.has(name);
          },
          evict: () => active.delete(name) && evicted.push(name),
        })),
      usage: async () => ({
        node: { name: 'n', startedAt: 0, timestamp: 0, cpuSeconds: 0, workingSetBytes: 0, availableBytes: 0 },
        pods: [{ ...layer, containers: layer.containers.map((each) => ({ ...each, writableLayerInodes: 20 })) }],
      }),
      storage: async (pod, used, unit) => {
        const access = new VolumeAccess({ rootDir: dir, clock });
        return await readStorageUsage(pod, used, { access, emptyDir: (name) => join(dir, name), logs: dir }, unit);
      },
      exitedUsage: async ({ metadata }, unit) => (metadata.name === 'crashed' && unit === 'inodes' ? 40 : 0),
      reclaimDisk: async () => {},
      warn: () => {},
      onPressure: () => {},
      clock,
      logger: silentLogger(),
      signal: new AbortController().signal,
    });
    for (let i = 0; i < 4; i++) await manager.synchronize();
    t.same(evicted, ['crashed', 'volume', 'layer']);
    t.equal(manager.pressure.disk, true);
  },
);

/** Bytes that take their full size on a file system with compression. */
const incompressible = (outputLength: number): Buffer => createHash('shake128', { outputLength }).digest();

await t.test('pods that exceed their ephemeral storage limits are evicted', async (t) => {
  // 2 MiB in the emptyDir, 1 MiB of logs, and a writable layer of 1 MiB.
  const dir = t.testdir({
    data: { file: incompressible(2 * MI), link: t.fixture('symlink', '../logs') },
    logs: { c: { '0.log': incompressible(MI) } },
  });
  const limited = (name: string, sizeLimit: string, own: string, others = '0'): Stored<Pod> => ({
    ...pod(name),
    spec: {
      volumes: [{ name: 'data', emptyDir: { sizeLimit } }],
      containers: Object.entries({ c: own, d: others }).map(([name, limit]) => ({
        name,
        resources: { limits: { 'ephemeral-storage': limit } },
      })),
    },
  });
  const pods = [
    limited('within', '3Mi', '5Mi'),
    limited('unlimited', '0', '0'),
    limited('volume', '1Mi', '0'),
    limited('total', '0', '4000Ki'),
    limited('container', '0', '1500Ki', '1Gi'),
  ];
  const evicted: unknown[] = [];
  const thirdEviction = Promise.withResolvers<void>();
  const evict = (name: string, cause: unknown): void => {
    if (evicted.push([name, cause]) === 3) thirdEviction.resolve();
  };
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const registry = new Registry();
  new EvictionManager({
    metrics: new KubeletMetrics(registry, systemClock),
    policy: { thresholds: [], transitionMs: 0, maxPodGraceSeconds: 0 },
    observe: async () => ({}),
    pods: () => pods.map((pod) => ({ pod, isActive: true, evict: (cause) => evict(pod.metadata.name, cause) })),
    usage: async () => ({
      node: { name: 'n', startedAt: 0, timestamp: 0, cpuSeconds: 0, workingSetBytes: 0, availableBytes: 0 },
      pods: pods.map(({ metadata }) => usage(metadata.name ?? '', 1)),
    }),
    storage: async (pod, used, unit) =>
      await readStorageUsage(
        pod,
        used,
        {
          access: new VolumeAccess({ rootDir: dir, clock: systemClock }),
          emptyDir: (name) => join(dir, name),
          logs: join(dir, 'logs'),
        },
        unit,
      ),
    reclaimDisk: async () => {},
    warn: () => {},
    onPressure: () => {},
    clock: systemClock,
    logger: silentLogger(),
    signal: stop.signal,
  }).start();
  await thirdEviction.promise;
  t.same((await registry.metrics()).match(/\w+(?=\.limit"\} 1)/gu), [
    'emptydirfs',
    'ephemeralpodfs',
    'ephemeralcontainerfs',
  ]);
  t.strictSame(evicted, [
    ['volume', { message: 'Usage of EmptyDir volume "data" exceeds the limit "1Mi". ' }],
    ['total', { message: 'Pod ephemeral local storage usage exceeds the total limit of containers 4000Ki. ' }],
    ['container', { message: 'Container c exceeded its local ephemeral storage limit "1500Ki". ' }],
  ]);
});
