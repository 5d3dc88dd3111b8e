import t from '@naru/testkit/tap';
import type { Container, Pod, PodSpec, Stored } from '@naru/api';
import { parseFlags, silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import { cgroupFlags, cgroupOptions, checkHost } from '../src/cgroup-flags.ts';
import { RuntimeError } from '../src/errors.ts';
import { parseThresholds } from '../src/plan/eviction.ts';
import {
  containerResources,
  oomScoreAdjust,
  podCgroup,
  podResources,
  qosCpuShares,
} from '../src/plan/linux-resources.ts';
import { allocatable } from '../src/plan/node-allocatable.ts';
import { PodCgroups, type CgroupDriver, type CgroupPolicy } from '../src/pod/pod-cgroups.ts';
import { cgroupDriverReader, readCgroupDriver } from '../src/runtime/cri/cgroup-driver.ts';
import { withCgroups } from '../src/runtime/cri/cgroup-parts.ts';
import { CriPodSetup } from '../src/runtime/cri/cri-pod-setup.ts';
import type { RuntimeParts } from '../src/runtime/runtime-parts.ts';

const MIB = 1024 * 1024;
const host = { memoryCapacityBytes: 1000 * MIB, version: 2, limitsSwap: true, singleProcessOOMKill: false } as const;
const container = (resources: Container['resources'] = {}, name = 'c'): Container => ({ name, resources });
const podOf = (spec: PodSpec): Stored<Pod> => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'p', uid: 'a-b' },
  spec,
});
const limited = container({ requests: { cpu: '100m', memory: '10Mi' }, limits: { cpu: '290m', memory: '64Mi' } });
const limitedPod = podOf({ containers: [limited] });
const cgroupsOf = (policy: CgroupPolicy, runtimeDriver?: CgroupDriver): PodCgroups =>
  new PodCgroups({ ...policy, root: '/', runtimeDriver: () => runtimeDriver, pods: () => [], logger: silentLogger() });

await t.test('a container gets no swap, and a group OOM kill under cgroup v2', async (t) => {
  const common = {
    cpuShares: 102,
    cpuQuota: 29_000,
    cpuPeriod: 100_000,
    memoryLimitInBytes: 64 * MIB,
    oomScoreAdj: 990,
  };
  const on = (more: object): unknown => containerResources(limitedPod, limited, { ...host, ...more });
  t.same(on({}), { ...common, unified: { 'memory.oom.group': '1', 'memory.swap.max': '0' } });
  t.same(on({ limitsSwap: false, singleProcessOOMKill: true }), { ...common, unified: {} });
  t.same(on({ version: 1 }), { ...common, memorySwapLimitInBytes: 64 * MIB });
  t.same(on({ version: 1, limitsSwap: false }), common);
});

await t.test('only node-critical pods are protected from the OOM killer', async (t) => {
  const scoreOf = (priorityClassName: string, priority: number): number =>
    oomScoreAdjust(podOf({ containers: [limited], priorityClassName, priority }), limited, 1000 * MIB);
  t.equal(scoreOf('system-node-critical', 2_000_001_000), -997);
  t.equal(scoreOf('system-cluster-critical', 2_000_000_000), 990);
});

await t.test("a pod's cgroup includes its overhead, and its sidecars beside an init container", async (t) => {
  const overhead = { cpu: '10m', memory: '16Mi' };
  t.match(podResources(podOf({ containers: [limited], overhead })), { cpuQuota: 30_000, memoryLimitInBytes: 80 * MIB });
  t.same(podResources(podOf({ containers: [container()], overhead })), { cpuShares: 2 });
  t.same(podResources(podOf({ containers: [limited, container({}, 'd')] })), { cpuShares: 102 });
  const initContainers = [{ ...limited, restartPolicy: 'Always' }, container({ limits: { memory: '100Mi' } })];
  t.equal(podResources(podOf({ containers: [limited], initContainers })).memoryLimitInBytes, 164 * MIB);
});

await t.test("the CPU shares of the Burstable cgroup are the sum of its pods' requests", async (t) => {
  const amounts = { cpu: '1', memory: '1Gi' };
  const guaranteed = podOf({ containers: [container({ requests: amounts, limits: amounts })] });
  t.equal(qosCpuShares('Burstable', [limitedPod, limitedPod, guaranteed]), 204);
  t.equal(qosCpuShares('Burstable', []), 2);
  t.equal(qosCpuShares('Burstable', [podOf({ containers: [container({ requests: { cpu: '300' } })] })]), 262_144);
  t.equal(qosCpuShares('BestEffort', [limitedPod]), 2);
});

await t.test('allocatable is the capacity without reserved resources and hard eviction thresholds', async (t) => {
  const capacity = { cpu: '2', memory: '1Gi', 'ephemeral-storage': '1000Ki', pods: '110' };
  const hard = parseThresholds(['memory.available<100Mi', 'nodefs.available<50%', 'imagefs.available<90%']);
  const reserved = { cpu: '2500m', memory: '24Mi', pid: '5' };
  t.same(allocatable(capacity, { reserved, thresholds: hard }), {
    cpu: '0',
    memory: '900Mi',
    'ephemeral-storage': '500Ki',
    pods: '110',
  });
  const soft = parseThresholds(['memory.available<100Mi'], new Map([['memory.available', 1000]]));
  t.same(allocatable(capacity, { thresholds: soft }), capacity);
});

await t.test('the driver comes from RuntimeConfig, then from the flag, then from containerd', async (t) => {
  const unimplemented = new RuntimeError('unimplemented', 'unknown method');
  const read = async (answer: object, flag?: CgroupDriver, config?: string): Promise<CgroupDriver> => {
    const call = async <T>(_service: string, method: string): Promise<T> => {
      if (method === 'Status') return { info: { config } } as T;
      if (answer instanceof Error) throw answer;
      return answer as T;
    };
    return await readCgroupDriver({ call }, flag);
  };
  const config = '{"containerd":{"defaultRuntimeName":"r","runtimes":{"r":{"options":{"SystemdCgroup":true}}}}}';
  t.equal(await read({ linux: { cgroupDriver: 'SYSTEMD' } }, 'cgroupfs'), 'systemd');
  t.equal(await read({ linux: { cgroupDriver: 'CGROUPFS' } }, 'systemd'), 'cgroupfs');
  t.equal(await read({ linux: { cgroupDriver: 'SYSTEMD' } }, 'none'), 'none');
  t.equal(await read({ linux: null }, 'systemd'), 'systemd');
  t.equal(await read(unimplemented, 'cgroupfs', config), 'cgroupfs');
  t.equal(await read(unimplemented, undefined, config), 'systemd');
  for (const other of [undefined, 'null', '{']) t.equal(await read(unimplemented, undefined, other), 'cgroupfs');
  await t.rejects(read(new RuntimeError('deadline-exceeded', 'timed out')), /timed out/u);
});

await t.test("a sandbox's cgroup parent follows the driver", async (t) => {
  t.equal(cgroupsOf({}).parentOf(limitedPod), '/kubepods/burstable/poda-b');
  t.equal(
    cgroupsOf({}, 'systemd').parentOf(limitedPod),
    '/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-poda_b.slice',
  );
  t.equal(cgroupsOf({ perQos: false }).parentOf(limitedPod), '');
  t.equal(cgroupsOf({ perQos: false }).resources(limitedPod, limited).memoryLimitInBytes, 64 * MIB);
});

await t.test('without cgroups, limits cause a warning and no usage is reported', async (t) => {
  const cgroups = cgroupsOf({ driver: 'none' });
  t.equal(cgroups.parentOf(limitedPod), '');
  t.same(Object.keys(cgroups.resources(limitedPod, limited)), ['oomScoreAdj']);
  const reasons: string[] = [];
  const recorder = { event: (_pod: unknown, { reason }: { readonly reason: string }) => reasons.push(reason) };
  const setup = new CriPodSetup({ linux: { cgroups }, recorder } as never);
  const containers = [container()];
  setup.sandboxCreated(podOf({ containers }));
  t.same(reasons, []);
  setup.sandboxCreated(limitedPod);
  setup.sandboxCreated(podOf({ containers, resources: { limits: { cpu: '1' } } }));
  t.same(reasons, ['NotEnforced', 'NotEnforced']);
  const parts = { usage: { sampleContainers: async () => () => ({ workingSetBytes: 1 }) } } as unknown as RuntimeParts;
  const statsOf = await withCgroups(parts, cgroups, new VirtualClock()).usage.sampleContainers();
  t.equal(statsOf('id', limitedPod, undefined), undefined);
});

await t.test('eviction watches the scarcer of machine memory and allocatable memory', async (t) => {
  const observe = async (available: number | undefined): Promise<unknown> => {
    const parts = { eviction: { observe: async () => ({ 'memory.available': { available: 500, capacity: 1000 } }) } };
    const cgroups = { areEnabled: true, observeMemory: () => available && { available, capacity: 700 } };
    const observations = await withCgroups(parts as never, cgroups as never, new VirtualClock()).eviction?.observe();
    return observations?.['memory.available']?.available;
  };
  t.same([await observe(undefined), await observe(600), await observe(50)], [500, 500, 50]);
});

await t.test('the cgroup flags set reserved resources and their enforcement', async (t) => {
  const options = (...argv: readonly string[]) => cgroupOptions(parseFlags(cgroupFlags, argv));
  const reserving = ['--system-reserved=cpu=100m,memory=1Gi', '--kube-reserved=cpu=1,pid=50'];
  const reserved = { cpu: '1100m', memory: '1Gi', pid: '50' };
  t.match(options(...reserving), { reserved, cgroups: { enforcedReserved: reserved } });
  for (const flag of [
    'enforce-node-allocatable=none',
    'enforce-node-allocatable=',
    'cgroups-per-qos=false',
    'cgroup-driver=none',
  ]) {
    const found = options(...reserving, `--${flag}`);
    t.same([found.reserved, found.cgroups.enforcedReserved], [reserved, {}], flag);
  }
  for (const [argv, message] of [
    ['--system-reserved=pods=1', /--system-reserved.*one of cpu, memory/u],
    ['--kube-reserved=cpu=lots', /--kube-reserved.*resource=quantity/u],
    ['--kube-reserved=cpu=-1', /must not be negative/u],
    ['--enforce-node-allocatable=kube-reserved', /must be pods or none/u],
    ['--enforce-node-allocatable=pods,none', /cannot be combined/u],
    ['--enforce-node-allocatable=pods --cgroups-per-qos=false', /needs pod cgroups/u],
    ['--pod-max-pids=10 --cgroup-driver=none', /--pod-max-pids needs pod cgroups/u],
    ['--cgroup-driver=runc', /cgroup-driver/u],
  ] as const)
    t.throws(() => options(...argv.split(' ')), message, argv);
  const values = parseFlags(cgroupFlags, ['--system-reserved=memory=1Ei']);
  t.throws(() => checkHost(values, {}), /reserve 1Ei of memory, but the node's capacity is \d+Ki/u);
  t.doesNotThrow(() => checkHost(values, { memory: '2Ei' }));
});

await t.test('the runtime is asked for its cgroup driver once per connection', async (t) => {
  const answers = ['CGROUPFS', 'SYSTEMD'];
  const client = { connectionCount: 1, call: async <T>() => ({ linux: { cgroupDriver: answers.shift() } }) as T };
  const read = cgroupDriverReader(client, undefined);
  t.same([await read(), await read()], ['cgroupfs', 'cgroupfs']);
  client.connectionCount++;
  t.same([await read(), await read()], ['systemd', 'systemd']);
});

await t.test('a pod stays in the cgroup of the QoS class that it was created with', async (t) => {
  t.equal(podCgroup(limitedPod, '/'), '/kubepods/burstable/poda-b');
  t.equal(podCgroup({ ...limitedPod, status: { qosClass: 'BestEffort' } }, '/'), '/kubepods/besteffort/poda-b');
});
