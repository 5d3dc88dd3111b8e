// The cgroups of a container node, as the kernel shows them. `npm run test:systemd` runs this with systemd and cgroup v2.
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { cpus, totalmem } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { parseQuantity, type Container, type KubeList, type Node, type Pod, type PodSpec } from '@naru/api';
import { eventually, ProcessCluster } from '@naru/testkit';
import { ensureContainerd } from '../../scripts/programs.ts';
import { writeBusyboxImage } from './busybox-image.ts';

const programs = await ensureContainerd();
if (programs === undefined) {
  t.plan(0, 'container nodes need root and containerd');
  process.exit(0);
}

const run = promisify(execFile);
const drivers = process.argv.length > 2 ? process.argv.slice(2) : ['cgroupfs'];
const SLOWNESS = Number(process.env['SLOWNESS'] ?? 1);
const patience = { deadlineMs: 90_000 * SLOWNESS };
const timeout = `--timeout=${90 * SLOWNESS}s`;
const PORT_BASE = 17_400;
const IMAGE = 'naru.test/busybox:1';
const MIB = 1024 * 1024;
const PAGE_BYTES = 4096;
const isV2 = existsSync('/sys/fs/cgroup/cgroup.controllers');
const hasSystemd = existsSync('/run/systemd/system');

const cluster = await ProcessCluster.start({
  root: join(import.meta.dirname, '..', '..'),
  portBase: PORT_BASE,
  commandTimeoutMs: 240_000 * SLOWNESS,
  flags: [
    '--kv=1',
    '--apiservers=1',
    '--nodes=1',
    '--runtime=containerd',
    '--extra-config=kubelet.system-reserved=cpu=100m',
    '--extra-config=kubelet.system-reserved=memory=200Mi',
    '--extra-config=kubelet.kube-reserved=memory=100Mi',
    '--extra-config=kubelet.pod-max-pids=200',
    // An emulated machine may be too slow for the deadlines of Leases.
    '--extra-config=controller-manager.leader-elect=false',
    '--extra-config=scheduler.leader-elect=false',
    `--extra-config=controller-manager.node-monitor-grace-period=${50 * SLOWNESS}s`,
    `--timeout=${120 * SLOWNESS}s`,
  ],
});
t.teardown(async () => await cluster[Symbol.asyncDispose]());
const archive = join(cluster.dataDir, 'busybox.tar');
await writeBusyboxImage(archive, { name: IMAGE, busybox: programs.busybox });
await cluster.naru('load', archive);

const container = (script: string, resources: Container['resources'] = {}): Container[] => [
  { name: 'c', image: IMAGE, command: ['sh', '-c', script], resources },
];
const STAY = 'exec sleep 100000';
const specs = {
  burstable: {
    containers: container(STAY, { requests: { cpu: '750m', memory: '32Mi' }, limits: { cpu: '1', memory: '64Mi' } }),
  },
  'best-effort': { containers: container(STAY) },
  'pod-level': { containers: container(STAY), resources: { limits: { cpu: '500m', memory: '64Mi' } } },
  // Only a child process exceeds the limit.
  hungry: {
    restartPolicy: 'Never',
    containers: container('dd if=/dev/zero of=/dev/null bs=150M count=1; sleep 1; exit 3', { limits: { memory: '40Mi' } }),
  },
} as const satisfies Record<string, PodSpec>;

const hierarchy = (controller: string): string => (isV2 ? '/sys/fs/cgroup' : join('/sys/fs/cgroup', controller));
const read = (group: string, file: string): string =>
  readFileSync(join(hierarchy(file.split('.')[0] ?? ''), group, file), 'utf8').trim();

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
  if (driver === 'cgroupfs') return join(`/naru-${PORT_BASE}/node-1/kubepods`, ...levels);
  const names = [`naru_${PORT_BASE}`, 'node_1', 'kubepods', ...levels.map((each) => each.replaceAll('-', '_'))];
  return join('/', ...names.map((_, i) => `${names.slice(0, i + 1).join('-')}.slice`));
}

/** Edits containerd's configuration. The kubelet has no flag for the driver, and must find it out. */
async function selectDriver(driver: string): Promise<void> {
  const file = join(cluster.dataDir, 'containerd-1', 'config.toml');
  const before = readFileSync(file, 'utf8');
  const after = before.replace(/SystemdCgroup = \w+/u, `SystemdCgroup = ${driver === 'systemd'}`);
  if (after === before) return;
  writeFileSync(file, after);
  await cluster.naru('restart', 'containerd-1');
}

async function startPods(): Promise<ReadonlyMap<string, Pod>> {
  const items = Object.entries(specs).map(([name, spec]) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: { ...spec, nodeName: 'node-1', terminationGracePeriodSeconds: 1 },
  }));
  await cluster.kubectlResult(['create', '-f', '-'], { input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }) });
  try {
    await cluster.kubectl('wait', '--for=condition=Ready', 'pod/burstable', 'pod/best-effort', 'pod/pod-level', timeout);
    await cluster.kubectl('wait', '--for=jsonpath={.status.phase}=Failed', 'pod/hungry', timeout);
  } catch (error) {
    throw new Error(await cluster.kubectl('get', 'events'), { cause: error });
  }
  const { items: pods } = JSON.parse(await cluster.kubectl('get', 'pods', '-o=json')) as KubeList<Pod>;
  return new Map(pods.map((pod) => [pod.metadata.name ?? '', pod]));
}

async function checkDriver(t: Test, driver: string): Promise<void> {
  await selectDriver(driver);
  const pods = await startPods();
  const statusOf = (name: keyof typeof specs) => pods.get(name)?.status?.containerStatuses?.[0];
  const groupsOf = (name: keyof typeof specs, ...qos: readonly string[]) => {
    const pod = pathOf(driver, ...qos, `pod${pods.get(name)?.metadata.uid}`);
    const id = statusOf(name)?.containerID?.split('//')[1] ?? '';
    return { pod, container: join(pod, driver === 'systemd' ? `cri-containerd-${id}.scope` : id) };
  };
  const burstable = groupsOf('burstable', 'burstable');
  const bestEffort = groupsOf('best-effort', 'besteffort');
  const podLevel = groupsOf('pod-level');

  if (hasSystemd) await run('systemctl', ['daemon-reload']);
  const allocatable = Math.floor((totalmem() - 300 * MIB) / PAGE_BYTES) * PAGE_BYTES;
  const allShares = Math.floor((cpus().length * 1000 - 100) * 1.024);
  t.has(settingsOf(pathOf(driver)), { weight: weightOf(allShares), memory: allocatable }, 'kubepods');
  t.equal(settingsOf(pathOf(driver, 'burstable')).weight, weightOf(768), 'the Burstable class');
  t.equal(settingsOf(pathOf(driver, 'besteffort')).weight, weightOf(2), 'the BestEffort class');
  t.same(settingsOf(burstable.pod), { weight: weightOf(768), quota: 100_000, memory: 64 * MIB, pids: 200 }, 'a pod');
  t.has(settingsOf(bestEffort.pod), { weight: weightOf(2), quota: -1, pids: 200 }, 'a BestEffort pod');
  t.equal(pods.get('pod-level')?.status?.qosClass, 'Guaranteed');
  for (const group of Object.values(podLevel))
    t.has(settingsOf(group), { quota: 50_000, memory: 64 * MIB }, 'pod-level limits');
  const [swapFile, noSwap] = isV2 ? ['memory.swap.max', 0] : ['memory.memsw.limit_in_bytes', 64 * MIB];
  t.equal(Number(read(burstable.container, swapFile)), noSwap, 'no swap');
  t.equal(statusOf('hungry')?.state?.terminated?.exitCode, isV2 ? 137 : 3, 'only cgroup v2 kills the whole container');

  const resources = { requests: { cpu: '1250m' }, limits: { cpu: '1500m', memory: '96Mi' } };
  const patch = JSON.stringify({ spec: { containers: [{ name: 'c', resources }] } });
  await cluster.kubectl('patch', 'pod', 'burstable', '--subresource=resize', `--patch=${patch}`);
  await eventually(() => settingsOf(burstable.container).memory === 96 * MIB, patience);
  t.has(settingsOf(burstable.pod), { weight: weightOf(1280), quota: 150_000, memory: 96 * MIB }, 'a resized pod');
  t.equal(settingsOf(pathOf(driver, 'burstable')).weight, weightOf(1280), 'its class');

  await cluster.kubectl('delete', 'pods', '--all', timeout);
  const left = (): readonly string[] =>
    [burstable, bestEffort, podLevel].map(({ pod }) => pod).filter((pod) => existsSync(join(hierarchy('cpu'), pod)));
  await eventually(() => left().length === 0, patience);
  await eventually(() => settingsOf(pathOf(driver, 'burstable')).weight === weightOf(2), patience);
  t.same(left(), [], 'the cgroups of deleted pods are removed');
}

await t.test('reserved resources and the eviction threshold are not allocatable', async (t) => {
  const { status } = JSON.parse(await cluster.kubectl('get', 'node', 'node-1', '-o=json')) as Node;
  const reserved = (name: string): string =>
    parseQuantity(status?.capacity?.[name] ?? '').sub(parseQuantity(status?.allocatable?.[name] ?? '')).toString();
  t.same([reserved('cpu'), reserved('memory')], ['100m', '400Mi']);
});

for (const driver of drivers)
  await t.test(`the ${driver} driver with cgroup ${isV2 ? 'v2' : 'v1'}`, async (t) => await checkDriver(t, driver));

await t.test('naru down removes the cgroups and slices', async (t) => {
  await cluster.naru('down');
  t.same(readdirSync(hierarchy('cpu')).filter((name) => name.includes(String(PORT_BASE))), []);
  if (hasSystemd) t.notMatch((await run('systemctl', ['list-units', '--type=slice'])).stdout, String(PORT_BASE));
});
