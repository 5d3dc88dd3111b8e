// --container-runtime-endpoint. One machine runs `naru up` on "Docker" and another joins with "CRI-O": both are containerd behind
// a proxy that reproduces their behavior. Machines are network namespaces on one switch; nothing leaves this machine.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import type { Container } from '@naru/api';
import { removeTree, unmountTree } from '@naru/node';
import { eventually, reservePortBase } from '@naru/testkit';
import { importImagesAt } from '../../packages/naru/src/host/containerd/containerd-images.ts';
import { imageArchitecture } from '../../packages/naru/src/host/images/built-in-images.ts';
import { imageArchive } from '../../packages/naru/src/host/images/oci-archive.ts';
import { BUSYBOX_IMAGE as image, writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { Machines } from '../containers/machines.ts';
import { criDockerd, FAILING_NETWORK } from './cri-proxy/cri-dockerd.ts';
import { criO, SIGNED_NAMESPACE } from './cri-proxy/cri-o.ts';
import { CriProxy } from './cri-proxy/cri-proxy.ts';
import { HostContainerd } from './cri-proxy/host-containerd.ts';

/** A pod pulls the first image, and the machine's user pulls the second. Each has its own registry. */
const [podImage, userImage] = ['localhost:5000/pod:1', 'localhost:5001/user:1'] as const;
const registryOf = (name: string): string => name.slice(0, name.indexOf('/'));
const { busybox } = await requireContainerd(t);
const { portBase } = await reservePortBase();

const stack = new AsyncDisposableStack();
t.teardown(async () => await stack.disposeAsync());
const dir = stack.adopt(await mkdtemp(join(tmpdir(), 'naru-cri-')), async (path) => {
  await unmountTree(path);
  await removeTree(path);
});
const machines = stack.use(await Machines.start(dir, ['docker', 'crio']));
const archive = join(dir, 'busybox.tar');
await writeBusyboxImage(archive, { name: image, busybox });

async function startHost(name: string, personality: typeof criO) {
  const registries = [podImage, userImage].map(registryOf);
  const namespace = machines.namespaceOf(name);
  const containerd = stack.use(await HostContainerd.start(join(dir, `${name}-containerd`), namespace, registries));
  await importImagesAt(containerd.socket, archive);
  const path = join(dir, `${name}.sock`);
  const proxy = await CriProxy.start({ path, containerd: containerd.socket }, (forward) =>
    personality(forward, join(dir, `${name}-logs`)),
  );
  const naru = async (...args: readonly string[]): Promise<string> => await machines.naru(name, ...args);
  const flags = [`--container-runtime-endpoint=unix://${path}`, `--cni-conf-dir=${containerd.cniConfDir}`];
  stack.use(proxy);
  stack.defer(async () => {
    await naru('reset');
  });
  return { name, containerd, proxy, naru, flags };
}

/** Starts a program on a machine, sends it the line `attached`, and waits for its first output. */
async function startOn(machine: string, ...command: readonly string[]): Promise<void> {
  const namespace = `--net=/run/netns/${machines.namespaceOf(machine)}`;
  const child = spawn('nsenter', [namespace, ...command], { stdio: ['pipe', 'pipe', 'ignore'] });
  child.stdin.on('error', () => undefined).write('attached\n');
  stack.defer(() => void child.kill());
  await once(child.stdout, 'data', { signal: AbortSignal.timeout(60_000) });
}

async function startRegistry(machine: string, name: string): Promise<void> {
  const layout = await mkdtemp(join(dir, 'registry-'));
  const files = [{ name: 'bin/sleep', data: readFileSync(busybox), mode: 0o755 }];
  const input = await imageArchive({
    name,
    architecture: imageArchitecture(),
    files,
    config: { Env: [`NAME=${name}`] },
  });
  execFileSync('tar', ['-x', '-C', layout], { input });
  const address = registryOf(name).replace('localhost', '127.0.0.1');
  await startOn(
    machine,
    process.execPath,
    join(import.meta.dirname, '..', 'containers', 'small-internet.ts'),
    address,
    layout,
  );
}

const docker = await startHost('docker', criDockerd);
const crio = await startHost('crio', criO);
const nodeOf = { docker: 'node-1', crio: `crio-${portBase}` } as const;
const kubeconfig = `--kubeconfig=${join(dir, 'docker', 'admin.kubeconfig')}`;
const kubectl = async (...args: readonly string[]): Promise<string> =>
  await machines.within('docker', 'kubectl', kubeconfig, ...args);
const field = async (object: string, path: string, ...args: readonly string[]): Promise<string> =>
  await kubectl('get', object, '-o', `jsonpath={${path}}`, ...args);
const until = async (read: () => Promise<string>, pattern: RegExp): Promise<string> =>
  await eventually(
    async () => {
      const text = await read();
      if (!pattern.test(text)) throw new Error(`expected ${pattern}: ${text.slice(0, 500)}`);
      return text;
    },
    { deadlineMs: 60_000 },
  );
const ready = async (...pods: readonly string[]): Promise<string> =>
  await kubectl('wait', '--for=condition=Ready', '--timeout=120s', ...pods.map((name) => `pod/${name}`));
const fetchOn = async (machine: string, url: string): Promise<string> =>
  await machines.within(machine, 'timeout', '5', busybox, 'wget', '-qO-', url);

function pod(name: string, nodeName: string, container: Partial<Container>, metadata: object = {}): object {
  const spec = { nodeName, terminationGracePeriodSeconds: 0, containers: [{ name: 'c', image, ...container }] };
  return { apiVersion: 'v1', kind: 'Pod', metadata: { name, labels: { pod: name }, ...metadata }, spec };
}
const script = (text: string): Partial<Container> => ({ command: ['sh', '-c', text] });
async function create(...items: readonly object[]): Promise<void> {
  writeFileSync(join(dir, 'objects.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  await kubectl('create', '-f', join(dir, 'objects.json'));
}

const stateBefore = { docker: await machines.networkStateOf('docker'), crio: await machines.networkStateOf('crio') };
const up = ['up', '--detach', `--port-base=${portBase}`, '--kv=1', '--apiservers=1'];
let joinCommand: readonly string[] = [];

await t.test('a runtime that cannot be used is refused with the remedy, before anything is created', async (t) => {
  const refused = async (flags: readonly string[], message: RegExp): Promise<unknown> =>
    await t.rejects(docker.naru(...up, ...flags), { message }, message.source);
  const at = (path: string): readonly string[] => [`--container-runtime-endpoint=unix://${path}`];
  const engine = createServer().listen(join(dir, 'engine.sock'));
  t.teardown(() => void engine.close());
  await refused(at(join(dir, 'none.sock')), /none\.sock does not exist; start the container runtime/u);
  await refused(at(archive), /busybox\.tar is not a socket/u);
  await refused(at(join(dir, 'engine.sock')), /does not serve CRI v1 .* For Docker, run cri-dockerd/u);
  const { containerd } = docker;
  await refused([...at(containerd.socket), `--cni-conf-dir=${dir}`], /containerd reads its CNI configuration from/u);

  const network = join(containerd.cniConfDir, '10-calico.conflist');
  mkdirSync(containerd.cniConfDir, { recursive: true });
  writeFileSync(network, 'theirs');
  await refused(docker.flags, /already has a CNI configuration \(10-calico\.conflist\)/u);
  t.equal(readFileSync(network, 'utf8'), 'theirs');
  rmSync(network);

  const foreign = await containerd.runForeignPod('stopped');
  await refused(docker.flags, /docker runs pods of another kubelet \(kube-system\/stopped\)/u);
  await containerd.call('StopPodSandbox', foreign);
  t.notOk(existsSync(join(dir, 'docker')));
});

await t.test('naru up and naru join use the runtimes of their machines', async (t) => {
  const collectsAtOnce = ['image-gc-high-threshold=1', 'image-gc-low-threshold=0', 'minimum-image-ttl-duration=0s'];
  const extra = collectsAtOnce.map((each) => `--extra-config=kubelet.${each}`);
  const banner = await docker.naru(...up, ...docker.flags, ...extra, `--listen=${machines.addressOf('docker')}`);
  t.match(
    banner,
    new RegExp(`Runtime: the host's docker.*\\n.*docker load --input /run/naru-${portBase}/built-in-images\\.tar`, 'u'),
  );
  joinCommand = [...(await docker.naru('token', 'create')).trim().split(' ').slice(1), '--detach'];
  t.match(await crio.naru(...joinCommand, ...crio.flags, `--node-name=${nodeOf.crio}`), /has joined/u);
  t.equal(await field('nodes', '.items[*].status.nodeInfo.containerRuntimeVersion'), 'cri-o://1.34.0 docker://26.1.0');
  await t.rejects(docker.naru('load', archive), { message: /CRI has no import call.*docker load --input FILE/u });
  await t.rejects(crio.naru('load', archive), { message: /podman load --input FILE/u });

  for (const name of [podImage, userImage]) await startRegistry('docker', name);
  await docker.containerd.call('PullImage', { image: { image: userImage } });
  await kubectl('create', 'namespace', SIGNED_NAMESPACE);
  await until(async () => await kubectl('get', 'serviceaccounts', '-n', SIGNED_NAMESPACE), /default/u);
  const serve = 'echo out; mkdir /tmp/www; hostname > /tmp/www/index.html; httpd -p 8080 -h /tmp/www; cat';
  const loud = 'yes $(seq -s, 250) | head -n 13000; echo last; while sleep 1; do echo later; done';
  const slowProbe = { exec: { command: ['sleep', '60'] }, timeoutSeconds: 1, periodSeconds: 10 };
  await create(
    ...Object.entries(nodeOf).flatMap(([name, node]) => [
      pod(name, node, { ...script(serve), stdin: true }),
      pod(`${name}-loud`, node, script(loud)),
      {
        apiVersion: 'v1',
        kind: 'Service',
        metadata: { name: `${name}-web` },
        spec: { type: 'NodePort', selector: { pod: name }, ports: [{ port: 80, targetPort: 8080 }] },
      },
    ]),
    pod('pulled', nodeOf.docker, { image: podImage, command: ['/bin/sleep', '600'] }),
    pod('no-network', nodeOf.docker, {}, { annotations: { [FAILING_NETWORK]: '' } }),
    pod('missing', nodeOf.crio, { command: ['/missing'] }),
    pod('slow-probe', nodeOf.crio, { ...script('sleep 600'), readinessProbe: slowProbe }),
    pod('unsigned', nodeOf.crio, { image: podImage }, { namespace: SIGNED_NAMESPACE }),
  );
  await ready('docker', 'crio', 'pulled');
});

for (const [name, other, localPort] of [
  ['docker', 'crio', 8001],
  ['crio', 'docker', 8002],
] as const)
  await t.test(`${name}: logs, streams and Services work`, async (t) => {
    const logs = async (...args: readonly string[]): Promise<string> => await kubectl('logs', ...args);
    t.match(await until(async () => await logs(name, '--timestamps'), /out/u), /^[\d-]+T[\d:]+\.\d{9}Z out\n$/u);
    const wget = ['exec', name, '--', 'timeout', '5', 'wget', '-qO-'];
    for (const target of [name, other])
      t.equal(await until(async () => await kubectl(...wget, `http://${target}-web/`), /./u), `${target}\n`);
    const nodePort = await field(`service/${other}-web`, '.spec.ports[0].nodePort');
    t.equal(await fetchOn(name, `http://${machines.addressOf(name)}:${nodePort}/`), `${other}\n`);
    await startOn('docker', 'kubectl', kubeconfig, 'port-forward', name, `${localPort}:8080`);
    t.equal(await fetchOn('docker', `http://127.0.0.1:${localPort}/`), `${name}\n`);
    await startOn('docker', 'kubectl', kubeconfig, 'attach', '-i', name);
    await until(async () => await logs(name), /^attached$/mu);
  });

await t.test(
  'CRI-O: pods run in systemd slices, and signature failures, missing programs and probe timeouts are reported',
  async (t) => {
    const uid = (await field('pod/crio', '.metadata.uid')).replaceAll('-', '_');
    const slices = globSync(`/sys/fs/cgroup/{,*/}naru_crio_${portBase}.slice/*/*/*-besteffort-pod${uid}.slice`);
    t.not(slices.length, 0);
    const waiting = '.status.containerStatuses[0].state.waiting';
    await until(async () => await field('pod/unsigned', waiting, '-n', SIGNED_NAMESPACE), /SignatureValidationFailed/u);
    await until(async () => await field('pod/missing', waiting), /not found.*CreateContainerError/u);
    await until(
      async () => await kubectl('events', '--for=pod/slow-probe'),
      /Readiness probe failed: command timed out/u,
    );
  },
);

await t.test('a large log is rotated by the kubelet on CRI-O, and stays readable on Docker', async (t) => {
  const filesOf = (root: string): readonly string[] =>
    globSync('*/default_*-loud_*/c/*', { cwd: join(dir, root) }).map((path) => path.slice(path.lastIndexOf('/') + 1));
  await eventually(() => filesOf('crio/node').length === 2, { deadlineMs: 120_000 });
  for (const name of ['crio', 'docker'])
    await until(async () => await kubectl('logs', `${name}-loud`, '--tail=1'), /^later\n$/u);
  t.same(filesOf('docker/node-1'), ['0.log']);
});

await t.test('Docker: the sandboxes of failed attempts are removed', async (t) => {
  const attempts = async () =>
    (await docker.containerd.sandboxes()).filter(({ metadata }) => metadata.name === 'no-network');
  await eventually(async () => (await attempts()).some(({ metadata }) => metadata.attempt >= 3), {
    deadlineMs: 120_000,
  });
  t.ok((await attempts()).length <= 2);
  await kubectl('delete', 'pod', 'no-network', 'docker-loud', 'crio-loud', 'missing', 'slow-probe');
  await eventually(async () => (await attempts()).length === 0, { deadlineMs: 60_000 });
});

await t.test('Docker: after a restart of the runtime, new pods start and the old ones keep running', async (t) => {
  await docker.proxy.restart();
  await create(pod('after-restart', nodeOf.docker, script('sleep 600')));
  await ready('after-restart');
  t.equal(await field('pod/docker', '.status.containerStatuses[0].restartCount'), '0');
});

await t.test("an upgrade keeps the containers of the host's runtime", async (t) => {
  const container = async (): Promise<string> => await field('pod/pulled', '.status.containerStatuses[0].containerID');
  const before = await container();
  t.match(await docker.naru('upgrade'), /kubelet-1 restarted/u);
  t.equal(await container(), before);
  t.equal(await fetchOn('docker', `http://${await field('service/docker-web', '.spec.clusterIP')}/`), 'docker\n');
});

await t.test('a kubelet does not remove images and pods that it does not own', async (t) => {
  const { containerd } = docker;
  await containerd.runForeignPod('running');
  const before = await containerd.images();
  t.ok(before.includes(podImage) && before.includes(userImage));
  await kubectl('delete', 'pod', 'pulled');
  await eventually(async () => (await containerd.sandboxes()).every(({ metadata }) => metadata.name !== 'pulled'), {
    deadlineMs: 60_000,
  });
  // A starting kubelet collects images and terminates orphaned pods.
  await docker.naru('restart', 'kubelet-1');
  await eventually(async () => !(await containerd.images()).includes(podImage), { deadlineMs: 60_000 });
  t.same(
    await containerd.images(),
    before.filter((each) => each !== podImage),
  );
});

await t.test('a joined node starts again from its saved options, and reset leaves the machine as it was', async (t) => {
  await crio.naru('down');
  t.equal(await machines.networkStateOf('crio'), stateBefore.crio);
  t.match(await crio.naru('join', '--detach'), /Runtime: the host's cri-o/u);
  await until(async () => await kubectl('logs', 'crio', '--previous'), /^attached$/mu);
  t.equal(await crio.naru('reset'), `deleted ${join(dir, 'crio')}\n`);
  t.same(await crio.containerd.sandboxes(), []);
  t.same(readdirSync(crio.containerd.cniConfDir), []);
  t.same(globSync(`/sys/fs/cgroup/{,*/}naru_crio_${portBase}.slice`), []);
  t.equal(await machines.networkStateOf('crio'), stateBefore.crio);
});

await t.test('containerd: the CNI directory is detected, and naru imports images', async (t) => {
  const { containerd } = crio;
  const node = `plain-${portBase}`;
  const hello = 'naru.dev/hello:2';
  await containerd.call('RemoveImage', { image: { image: hello } });
  await crio.naru(...joinCommand, `--container-runtime-endpoint=${containerd.socket}`, `--node-name=${node}`);
  t.match(await crio.naru('load', archive), containing(`${node}: ${image}`));
  await create(pod('hello', node, { image: hello }));
  await ready('hello');
  await crio.naru('reset');
  t.same(await containerd.sandboxes(), []);
});

await t.test('down and reset stop and remove only the pods of the cluster', async (t) => {
  const { containerd } = docker;
  const images = await containerd.images();
  const names = async (state?: string): Promise<readonly string[]> =>
    (await containerd.sandboxes())
      .filter((each) => each.state === (state ?? each.state))
      .map(({ metadata }) => metadata.name)
      .toSorted();
  await docker.naru('down');
  t.same(await names('SANDBOX_READY'), ['running']);
  t.equal(await machines.networkStateOf('docker'), stateBefore.docker);
  await t.rejects(
    docker.naru('up', '--detach'),
    { message: /docker runs pods of another kubelet/u },
    'the socket is saved',
  );
  t.equal(await docker.naru('reset'), `deleted ${join(dir, 'docker')}\n`);
  t.same(await names(), ['running', 'stopped']);
  t.same(await containerd.images(), images);
  t.same(readdirSync(containerd.cniConfDir), []);
  t.equal(await machines.networkStateOf('docker'), stateBefore.docker);
  t.notOk(existsSync(`/run/naru-${portBase}`));
});
