// `naru up --egress --listen`: container nodes pull images and reach the world, and it reaches the API. Machine and world are network
// namespaces: nothing leaves this machine. On the same cluster: image GC, `down` and `reset` remove only what is theirs.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, open, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { containing, type Test } from '@naru/testkit/tap';
import { unmountBelow } from '@naru/node';
import { eventually, reservePortBase } from '@naru/testkit';
import { imageArchitecture } from '../../packages/naru/src/host/images/built-in-images.ts';
import { imageArchive } from '../../packages/naru/src/host/images/oci-archive.ts';
import { containerNetwork } from '../../packages/naru/src/spec/container-network.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';

const run = promisify(execFile);
const root = join(import.meta.dirname, '..', '..');
const [world, machine] = ['198.51.100.1', '198.51.100.2'] as const;
const programs = await requireContainerd(t);
const { portBase } = await reservePortBase();

const scratch = await mkdtemp(join(tmpdir(), 'naru-egress-'));
const dataDir = join(scratch, 'data');
const name = (what: string): string => `naru-test-${process.pid}-${what}`;
const ip = async (...args: readonly string[]): Promise<unknown> => await run('ip', args);
const within = async (what: string, program: string, ...args: readonly string[]): Promise<string> =>
  (await run('nsenter', [`--net=/run/netns/${name(what)}`, program, ...args], { cwd: scratch })).stdout;
const naruIn = async (dir: string, ...args: readonly string[]): Promise<string> => {
  const main = join(root, 'packages', 'naru', 'src', 'main.ts');
  return await within('machine', process.execPath, main, ...args, `--data-dir=${dir}`);
};
const naru = async (...args: readonly string[]): Promise<string> => await naruIn(dataDir, ...args);
const kubectl = async (...args: readonly string[]): Promise<string> =>
  await within('machine', 'kubectl', `--kubeconfig=${join(dataDir, 'admin.kubeconfig')}`, ...args);
const moved = join(scratch, 'moved');
const forwarding = await readFile('/proc/sys/net/ipv4/ip_forward', 'utf8');

for (const what of ['world', 'machine']) {
  await ip('netns', 'add', name(what));
  await ip('-n', name(what), 'link', 'set', 'lo', 'up');
}
t.teardown(async () => {
  for (const dir of [dataDir, moved]) await naruIn(dir, 'reset').catch(() => undefined);
  unmountBelow(scratch);
  internet.kill();
  for (const what of ['world', 'machine']) await ip('netns', 'del', name(what));
  await rm(scratch, { recursive: true, force: true });
});
await ip('-n', name('world'), 'link', 'add', 'eth0', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name('machine'));
for (const [what, address] of [['world', world] as const, ['machine', machine] as const]) {
  await ip('-n', name(what), 'addr', 'add', `${address}/24`, 'dev', 'eth0');
  await ip('-n', name(what), 'link', 'set', 'eth0', 'up');
}
await ip('-n', name('machine'), 'route', 'add', 'default', 'via', world);
// All other addresses are there; by UDP, an answer must come from the one that was asked.
await ip('-n', name('world'), 'route', 'add', 'local', '0.0.0.0/0', 'dev', 'lo');
const toResolver = ['-p', 'udp', '--dport', '53', '-j', 'DNAT', '--to-destination', world];
await within('world', 'iptables', '-t', 'nat', '-A', 'PREROUTING', ...toResolver);

const image = 'registry.example/busybox:1';
const layout = join(scratch, 'layout');
await mkdir(layout);
await writeBusyboxImage(join(scratch, 'image.tar'), { name: image, busybox: programs.busybox });
await run('tar', ['-xf', join(scratch, 'image.tar'), '-C', layout]);
const internet = spawn(
  'nsenter',
  [
    `--net=/run/netns/${name('world')}`,
    process.execPath,
    join(import.meta.dirname, '..', 'containers', 'small-internet.ts'),
    world,
    layout,
  ],
  { stdio: ['ignore', 'pipe', 'inherit'] },
);
await once(internet.stdout, 'data');

// Registries speak TLS; this one does not.
const registry = join(dataDir, 'containerd-1', 'certs.d', 'registry.example');
await mkdir(registry, { recursive: true });
await writeFile(
  join(registry, 'hosts.toml'),
  'server = "http://registry.example"\n[host."http://registry.example"]\ncapabilities = ["pull", "resolve"]\n',
);

// Other programs' routes, in and to the cluster's ranges.
const network = containerNetwork({ portBase, nodes: 1 });
const inPodRange = (third: number): string => network.podCidr.replace('.0.0/16', `.${third}.0/24`);
const onMachine = async (command: string): Promise<string> => await within('machine', 'ip', ...command.split(' '));
await onMachine(`route add ${inPodRange(200)} dev eth0`);
await onMachine(`route add ${inPodRange(0)} dev eth0 proto static`);
await onMachine(`route add local ${network.loadBalancerCidr} dev lo proto static`);
const routes = async (): Promise<string> => await onMachine('-4 route show table all');
const routesBefore = await routes();

await t.test('with --egress, a node pulls an image and its pod reaches an external host by name', async (t) => {
  const flags = ['--kv=1', '--apiservers=1', '--nodes=1', '--runtime=containerd', '--egress', '--listen=0.0.0.0'];
  // These thresholds stand for a full disk.
  const fullDisk = '--extra-config=kubelet.image-gc-high-threshold=1,kubelet.image-gc-low-threshold=0';
  // Default ranges would move away from the other programs' routes.
  const ranges = [`--cluster-cidr=${network.podCidr}`, `--load-balancer-cidr=${network.loadBalancerCidr}`];
  await naru('up', '--detach', `--port-base=${portBase}`, ...flags, ...ranges, fullDisk);
  const script = 'until wget -qO /tmp/a http://site.example/; do sleep 0.1; done; cat /tmp/a';
  await kubectl('run', 'pod', `--image=${image}`, '--restart=Never', '--', 'sh', '-c', script);
  await eventually(
    async () => {
      const log = await kubectl('logs', 'pod').catch((error: unknown) => String(error));
      if (log.trim() !== `::ffff:${machine}` && log.trim() !== machine)
        throw new Error(`${log}\n${await kubectl('describe', 'pod', 'pod')}`);
    },
    { deadlineMs: 60_000 },
  );
  t.pass("the pod's traffic is masqueraded");

  const pem = join(dataDir, 'admin.pem');
  const url = `https://${machine}:${portBase + 3}/api/v1/nodes/node-1`;
  t.match(await within('world', 'curl', '-s', '--cacert', pem, '--cert', pem, url), /"kind": ?"Node"/u);
});

await t.test('with --egress, cluster-dns answers its own host', async (t) => {
  const query = `dns.setServers(['${network.dnsServiceIp}']);
    dns.promises.resolve4('kubernetes.default.svc.cluster.local').then(([address]) => console.log(address));`;
  const answer = async (): Promise<string> => (await within('machine', process.execPath, '--eval', query)).trim();
  t.equal(await answer(), network.kubernetesServiceIp);
  const rules = async (): Promise<string> => await within('machine', 'iptables', '-t', 'nat', '-S', 'POSTROUTING');
  const before = await rules();
  const [rule = ''] = before.split('\n').filter((each) => each.includes(`-s ${network.nodeCidr} ! `));
  await within('machine', 'iptables', '-t', 'nat', '-D', ...rule.split(' ').slice(1));
  await naru('status');
  t.equal(await rules(), before, 'a deleted rule is restored in its place');
  t.equal(await answer(), network.kubernetesServiceIp);
});

const containerd = [`--address=${network.runFolder}/node-1/containerd.sock`, '--namespace=k8s.io'];
const ctr = async (...args: readonly string[]): Promise<string> => (await run('ctr', [...containerd, ...args])).stdout;

await t.test('on a full disk a pulled image is removed, and loaded and built-in ones stay', async (t) => {
  const byDigest = `naru.test/by-digest@sha256:${'1'.repeat(64)}`;
  const loaded = ['naru.test/loaded:1', byDigest];
  const architecture = imageArchitecture();
  const sources = loaded.map((name, i) => ({ name, architecture, config: {}, files: [{ name: `file-${i}` }] }));
  await writeFile(join(scratch, 'loaded.tar'), await imageArchive(...sources));
  await naru('load', join(scratch, 'loaded.tar'));
  await kubectl('delete', 'pod', 'pod');
  await eventually(async () => (await ctr('containers', 'list', '--quiet')) === '', { deadlineMs: 60_000 });
  const log = async (): Promise<string> => await readFile(join(dataDir, 'logs', 'kubelet-1.log'), 'utf8');
  const { length } = await log();
  await naru('restart', 'kubelet-1');
  // A collection that has removed all it may ends with this warning.
  await eventually(async () => (await log()).includes('Failed to free sufficient space', length), {
    deadlineMs: 60_000,
  });
  const images = (await ctr('images', 'list', '--quiet')).split('\n');
  t.notOk(images.includes(image));
  for (const each of [...loaded, 'naru.dev/hello:1', 'naru.dev/pause:1']) t.ok(images.includes(each), each);
});

/** The cluster's resources on the machine. */
const footprint = async (): Promise<readonly string[]> => [
  await routes(),
  ...(await within('machine', 'iptables-save')).split('\n').filter((line) => line.includes('naru-')),
  ...(await readdir('/run/netns')).filter((each) => each.startsWith(`naru-${portBase}-`)),
  ...(await run('pgrep', ['-f', `${network.runFolder}/`]).catch(() => ({ stdout: '' }))).stdout
    .split('\n')
    .filter(Boolean),
];

const leftByReset = async (dir: string): Promise<readonly string[]> =>
  (await naruIn(dir, 'reset')).trim().split(/\n */u).slice(1);

/** Runs `up`, `down` and `reset` on a copy of the data directory. */
async function useCopy(t: Test): Promise<void> {
  const copy = join(scratch, 'copy');
  const before = await footprint();
  await run('cp', ['-a', '--one-file-system', dataDir, copy]).catch(() => 'a file of the running cluster has vanished');
  await t.rejects(naruIn(copy, 'up', '--detach'), { message: containing(`in use by the cluster in ${dataDir}`) });
  await t.rejects(naruIn(copy, 'down'), { message: /no cluster is running/u });
  t.strictSame(
    await leftByReset(copy),
    ['containerd-1/certs.d/'],
    'reset recognizes every file of a cluster that has run',
  );
  await rm(copy, { recursive: true });
  t.strictSame(await footprint(), before);
}

const runPod = async (): Promise<void> => {
  await kubectl('run', 'hello', '--image=naru.dev/hello:1');
  await kubectl('wait', '--for=condition=Ready', 'pod/hello', '--timeout=120s');
};

await t.test('a copy of the data directory leaves the running cluster alone', async (t) => {
  await runPod();
  await useCopy(t);
  await kubectl('delete', 'pod', 'hello', '--now');
});

await t.test("down removes its own rules and routes, and no other program's", async (t) => {
  await naru('down');
  t.strictSame(await footprint(), [routesBefore]);
  t.equal(await readFile('/proc/sys/net/ipv4/ip_forward', 'utf8'), forwarding);
});

await t.test('a cluster that was killed is reset from its moved directory, and not from a copy', async (t) => {
  await naru('up', '--detach');
  await runPod();
  const podNamespace = /cni-[\w-]+/u.exec(await within('machine', 'ip', '-n', `naru-${portBase}-node-1`, 'link'))?.[0];
  const { supervisorPid, processes } = await new ControlClient(dataDir).status();
  for (const pid of [supervisorPid, ...processes.flatMap((each) => each.pid ?? [])]) process.kill(pid, 'SIGKILL');
  await eventually(
    async () => !(await footprint()).includes(String(processes.findLast(({ role }) => role === 'kubelet')?.pid)),
  );
  await useCopy(t);
  await rename(dataDir, moved);

  const disk = join(scratch, 'disk');
  await mkdir(disk);
  await writeFile(join(disk, 'file'), 'x');
  const mounts = ['kv-2', 'node-1/local-volumes/own', 'node-1/pods/uid/volumes/csi/mount', 'own'];
  for (const path of mounts) {
    await mkdir(join(moved, path), { recursive: true });
    await run('mount', ['--bind', disk, join(moved, path)]);
  }
  {
    await using _busy = await open(join(moved, 'node-1/pods/uid/volumes/csi/mount/file'));
    await t.rejects(naruIn(moved, 'reset'), { code: 1, stderr: /^(?!.*\n +at ).*naru: reset is incomplete: /su });
  }
  t.strictSame(await leftByReset(moved), ['containerd-1/', 'kv-2/', 'node-1/local-volumes/', 'own/ (mount point)']);
  for (const path of [disk, join(moved, 'own')]) t.strictSame(await readdir(path), ['file']);
  t.ok(podNamespace !== undefined && !(await readdir('/run/netns')).includes(podNamespace));
  t.strictSame(await footprint(), [routesBefore]);
});
