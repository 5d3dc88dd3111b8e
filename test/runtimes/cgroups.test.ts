// The cgroups of a kubelet and naru's containerd, as the kernel shows them. test/virtual-machine runs this with systemd and
// cgroup v2. The kubelet and a fake API server run in this process, because an emulated machine is slow to start a cluster.
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { cpus, tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import t, { type Test } from '@naru/testkit/tap';
import { events, nodes, parseQuantity, pods, type Container, type Pod, type PodSpec } from '@naru/api';
import { RestClient } from '@naru/client';
import { parseFlags } from '@naru/component';
import { canLoadAppArmorProfiles, removeCgroupOrSlice, removeTree, unmountTree } from '@naru/node';
import { eventually, FakeApiServer, testEnvironment } from '@naru/testkit';
import { flags, toOptions } from '../../packages/kubelet/src/flags.ts';
import { start } from '../../packages/kubelet/src/server.ts';
import { ContainerRuntimes } from '../../packages/naru/src/host/containerd/container-runtimes.ts';
import { importImages } from '../../packages/naru/src/host/containerd/containerd-images.ts';
import { killStrayContainers } from '../../packages/naru/src/host/containerd/stray-containers.ts';
import { findCniPluginDir } from '../../packages/naru/src/host/requirements.ts';
import { containerdSocket } from '../../packages/naru/src/spec/host-runtime.ts';
import { BUSYBOX_IMAGE as IMAGE, writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd, SLOWNESS } from '../containers/container-cluster.ts';
import { enterPrivateNetwork } from '../containers/private-namespaces.ts';
import { parseSeries, select } from '../containers/scraped-series.ts';

const programs = await requireContainerd(t);
// The CNI plugins add a bridge, and turn on IP forwarding.
enterPrivateNetwork();

const run = promisify(execFile);
const drivers = process.argv.length > 2 ? process.argv.slice(2) : ['cgroupfs'];
const patience = { deadlineMs: 90_000 * SLOWNESS };
const NAME = `naru-cg${process.pid}`;
const namespace = 'default';
const MIB = 1024 * 1024;
const PAGE_BYTES = Number(execFileSync('getconf', ['PAGESIZE'], { encoding: 'utf8' }));
const isV2 = existsSync('/sys/fs/cgroup/cgroup.controllers');
const hasSystemd = existsSync('/run/systemd/system');

const dir = mkdtempSync(join(tmpdir(), 'naru-cgroups-'));
const place = { containerdDir: join(dir, 'containerd'), runFolder: `/run/${NAME}`, bridge: 'cni0' };
const configFile = join(place.containerdDir, 'config.toml');
const stack = new AsyncDisposableStack();
t.teardown(async () => await stack.disposeAsync());
stack.defer(async () => {
  await killStrayContainers({ runFolder: place.runFolder, cgroup: `/${NAME}` });
  await removeCgroupOrSlice(`/${NAME}`);
  for (const each of [dir, place.runFolder]) {
    await unmountTree(each);
    await removeTree(each);
  }
});

/** Starts containerd with this driver, and returns a function that stops it. The kubelet must find out the driver itself. */
function startContainerd(driver = ''): () => Promise<void> {
  const config = readFileSync(configFile, 'utf8');
  writeFileSync(configFile, config.replace(/SystemdCgroup = \w+/u, `SystemdCgroup = ${driver === 'systemd'}`));
  const child = spawn('containerd', ['--config', configFile], { stdio: 'ignore' });
  const exited = once(child, 'exit');
  return async () => {
    child.kill();
    await exited;
  };
}

stack.use(await ContainerRuntimes.prepare([place], { plugins: findCniPluginDir() ?? '', print: console.log }));
let stopContainerd = startContainerd(drivers[0]);
stack.defer(async () => await stopContainerd());
const archive = join(dir, 'busybox.tar');
await writeBusyboxImage(archive, { name: IMAGE, busybox: programs.busybox });
await eventually(
  async () => existsSync(containerdSocket(place.runFolder)) && (await importImages(place.runFolder, archive)),
  patience,
);

const server = stack.use(new FakeApiServer());
server.podsEndGracefully = true;
const api = { server: await server.start(), bearerToken: 'token' };
const client = stack.use(new RestClient(api));
const values = parseFlags(flags, [
  '--kubeconfig=unused',
  '--hostname-override=node-1',
  '--port=0',
  '--healthz-bind-address=',
  `--root-dir=${join(dir, 'kubelet')}`,
  `--container-runtime-endpoint=${containerdSocket(place.runFolder)}`,
  `--cgroup-root=/${NAME}/node-1`,
  '--pod-cidr=10.243.8.0/24',
  '--eviction-hard=memory.available<100Mi',
  '--image-gc-high-threshold=100',
  '--system-reserved=cpu=100m,memory=200Mi',
  '--kube-reserved=memory=100Mi',
  '--pod-max-pids=200',
]);
const kubelet = stack.use(await start({ ...(await toOptions(values)), api }, testEnvironment()));

const container = (script: string, resources: Container['resources'] = {}): Container[] => [
  { name: 'c', image: IMAGE, command: ['sh', '-c', script], resources },
];
const STAY = 'exec sleep 100000';
const podLevelAmounts = { cpu: '500m', memory: '64Mi' };
const specs = {
  burstable: {
    containers: container(STAY, { requests: { cpu: '750m', memory: '32Mi' }, limits: { cpu: '1', memory: '64Mi' } }),
  },
  'best-effort': { containers: container(STAY) },
  'pod-level': { containers: container(STAY), resources: { requests: podLevelAmounts, limits: podLevelAmounts } },
  // Only a child process exceeds the limit.
  hungry: {
    restartPolicy: 'Never',
    containers: container('dd if=/dev/zero of=/dev/null bs=150M count=1; sleep 1; exit 3', {
      requests: { memory: '40Mi' },
      limits: { memory: '40Mi' },
    }),
  },
} as const satisfies Record<string, PodSpec>;

const hierarchy = (controller: string): string => (isV2 ? '/sys/fs/cgroup' : join('/sys/fs/cgroup', controller));
const read = (group: string, file: string, controller = file.split('.')[0] ?? ''): string =>
  readFileSync(join(hierarchy(controller), group, file), 'utf8').trim();

/** A cgroup's settings, the same way for both cgroup versions except for `weight`. */
function settingsOf(group: string) {
  const quota = isV2 ? read(group, 'cpu.max').split(' ')[0] : read(group, 'cpu.cfs_quota_us');
  return {
    weight: Number(read(group, isV2 ? 'cpu.weight' : 'cpu.shares')),
    quota: quota === 'max' ? -1 : Number(quota),
    memory: Number(read(group, isV2 ? 'memory.max' : 'memory.limit_in_bytes')),
    pids: Number(read(group, 'pids.max')),
  };
}
const weightOf = (shares: number): number => (isV2 ? 1 + Math.floor(((shares - 2) * 9999) / 262_142) : shares);

/** The path of `kubepods`, or of a cgroup below it. */
function pathOf(driver: string, ...levels: readonly string[]): string {
  if (driver === 'cgroupfs') return join(`/${NAME}/node-1/kubepods`, ...levels);
  const names = [NAME, 'node-1', 'kubepods', ...levels].map((each) => each.replaceAll('-', '_'));
  return join('/', ...names.map((_, i) => `${names.slice(0, i + 1).join('-')}.slice`));
}

/** Resolves when each pod runs or has failed. Prints events meanwhile, because an emulated machine takes minutes. */
async function startPods(t: Test): Promise<ReadonlyMap<string, Pod>> {
  for (const [name, spec] of Object.entries(specs)) {
    const defaults = { nodeName: 'node-1', restartPolicy: 'Always', terminationGracePeriodSeconds: 1 };
    await client.create(pods, {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name, namespace },
      spec: { ...defaults, ...spec },
    });
  }
  const printed = new Set<string>();
  return await eventually(async () => {
    const { items } = await client.list(pods, { namespace });
    if (items.every(({ metadata, status }) => status?.phase === (metadata.name === 'hungry' ? 'Failed' : 'Running')))
      return new Map(items.map((pod) => [pod.metadata.name, pod]));
    const { items: recorded } = await client.list(events, { namespace });
    for (const line of recorded.map(({ involvedObject, message }) => `${involvedObject.name}: ${message}`)) {
      if (!printed.has(line)) t.comment(line);
      printed.add(line);
    }
    return false;
  }, patience);
}

async function checkMetrics(t: Test, groups: { readonly pod: string; readonly container: string }): Promise<void> {
  const request = get(`https://127.0.0.1:${kubelet.port}/metrics/cadvisor`, {
    rejectUnauthorized: false,
    agent: false,
  });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const series = parseSeries(await text(response));
  for (const [level, id] of Object.entries(groups)) {
    const value = (name: string): number =>
      select(series, `container_${name}`, { id, pod: 'burstable' })[0]?.value ?? -1;
    t.same(['spec_cpu_quota', 'spec_memory_limit_bytes', 'memory_swap'].map(value), [100_000, 64 * MIB, 0]);
    for (const name of ['cpu_usage_seconds_total', 'cpu_cfs_periods_total', 'memory_working_set_bytes', 'threads'])
      t.ok(value(name) > 0, `/metrics/cadvisor has the ${level}'s ${name}`);
  }
  t.equal(select(series, 'container_network_receive_bytes_total', { pod: 'burstable', interface: 'eth0' }).length, 1);
}

async function checkDriver(t: Test, driver: string): Promise<void> {
  if (driver !== drivers[0]) {
    await stopContainerd();
    stopContainerd = startContainerd(driver);
  }
  const started = await startPods(t);
  const statusOf = (name: keyof typeof specs) => started.get(name)?.status?.containerStatuses?.[0];
  const groupsOf = (name: keyof typeof specs, ...qos: readonly string[]) => {
    const pod = pathOf(driver, ...qos, `pod${started.get(name)?.metadata.uid}`);
    const id = statusOf(name)?.containerID?.split('//')[1] ?? '';
    return { pod, container: join(pod, driver === 'systemd' ? `cri-containerd-${id}.scope` : id) };
  };
  const burstable = groupsOf('burstable', 'burstable');
  const bestEffort = groupsOf('best-effort', 'besteffort');
  const podLevel = groupsOf('pod-level');

  if (hasSystemd) await run('systemctl', ['daemon-reload']);
  const allocatable = Math.floor((totalmem() - 300 * MIB) / PAGE_BYTES) * PAGE_BYTES;
  const allShares = Math.floor((cpus().length * 1000 - 100) * 1.024);
  t.match(
    settingsOf(pathOf(driver)),
    { weight: weightOf(allShares), memory: allocatable },
    'kubepods is limited to the allocatable resources',
  );
  t.equal(
    settingsOf(pathOf(driver, 'burstable')).weight,
    weightOf(768),
    'the Burstable cgroup has the CPU weight of its pods',
  );
  t.equal(
    settingsOf(pathOf(driver, 'besteffort')).weight,
    weightOf(2),
    'the BestEffort cgroup has the minimum CPU weight',
  );
  t.same(
    settingsOf(burstable.pod),
    { weight: weightOf(768), quota: 100_000, memory: 64 * MIB, pids: 200 },
    "a Burstable pod's cgroup has its requests and limits",
  );
  t.match(
    settingsOf(bestEffort.pod),
    { weight: weightOf(2), quota: -1, pids: 200 },
    'a BestEffort pod has the minimum weight and no CPU quota',
  );
  t.equal(started.get('pod-level')?.status?.qosClass, 'Guaranteed');
  for (const group of Object.values(podLevel))
    t.match(
      settingsOf(group),
      { quota: 50_000, memory: 64 * MIB },
      'pod-level limits apply to the pod and its container',
    );
  const [swapFile, noSwap] = isV2 ? ['memory.swap.max', 0] : ['memory.memsw.limit_in_bytes', 64 * MIB];
  t.equal(Number(read(burstable.container, swapFile)), noSwap, 'swap is disabled');
  t.equal(statusOf('hungry')?.state?.terminated?.exitCode, isV2 ? 137 : 3, 'only cgroup v2 kills the whole container');

  await checkMetrics(t, burstable);

  if (canLoadAppArmorProfiles()) {
    const profile = readFileSync(`/proc/${read(burstable.container, 'cgroup.procs', 'cpu')}/attr/current`, 'utf8');
    t.equal(profile.trim(), 'cri-containerd.apparmor.d (enforce)', 'AppArmor confines a container');
  }

  const containers = container(STAY, {
    requests: { cpu: '1250m', memory: '32Mi' },
    limits: { cpu: '1500m', memory: '96Mi' },
  });
  await client.patch(pods, 'burstable', 'merge', { spec: { containers } }, { namespace });
  await eventually(() => settingsOf(burstable.container).memory === 96 * MIB, patience);
  t.match(
    settingsOf(burstable.pod),
    { weight: weightOf(1280), quota: 150_000, memory: 96 * MIB },
    "a resize updates the pod's cgroup",
  );
  t.equal(settingsOf(pathOf(driver, 'burstable')).weight, weightOf(1280), 'a resize updates the Burstable cgroup');

  for (const name of started.keys()) await client.delete(pods, name, { namespace });
  await eventually(async () => (await client.list(pods, { namespace })).items.length === 0, patience);
  const left = (): readonly string[] =>
    [burstable, bestEffort, podLevel].map(({ pod }) => pod).filter((pod) => existsSync(join(hierarchy('cpu'), pod)));
  await eventually(() => left().length === 0, patience);
  await eventually(() => settingsOf(pathOf(driver, 'burstable')).weight === weightOf(2), patience);
  t.same(left(), [], 'the cgroups of deleted pods are removed');
}

await t.test('reserved resources and the eviction threshold are not allocatable', async (t) => {
  const { status } = await eventually(async () => {
    const node = await client.get(nodes, 'node-1');
    return node.status?.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True') === true && node;
  }, patience);
  const reserved = (name: string): string =>
    parseQuantity(status?.capacity?.[name] ?? '')
      .sub(parseQuantity(status?.allocatable?.[name] ?? ''))
      .toString();
  t.same([reserved('cpu'), reserved('memory')], ['100m', '400Mi']);
});

for (const driver of drivers)
  await t.test(
    `the ${driver} driver applies requests and limits with cgroup ${isV2 ? 'v2' : 'v1'}`,
    async (t) => await checkDriver(t, driver),
  );

await t.test("the node's cgroups and slices are removed", async (t) => {
  const own = new RegExp(NAME.replaceAll('-', '[-_]'), 'u');
  t.match(readdirSync(hierarchy('cpu')).join(' '), own);
  await stack.disposeAsync();
  t.notMatch(readdirSync(hierarchy('cpu')).join(' '), own);
  if (hasSystemd) t.notMatch((await run('systemctl', ['list-units', '--type=slice'])).stdout, own);
});
