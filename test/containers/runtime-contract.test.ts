// The contract between the kubelet and a runtime, checked on the process runtime and on containerd.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t, { containing, type Test } from '@naru/testkit/tap';
import type { Container, Pod, Stored } from '@naru/api';
import { silentLogger, systemClock } from '@naru/component';
import { removeCgroup } from '@naru/node';
import { eventually } from '@naru/testkit';
import { parseLogEntry } from '../../packages/kubelet/src/log/cri-log.ts';
import { podCgroup } from '../../packages/kubelet/src/plan/linux-resources.ts';
import { handlerSupports } from '../../packages/kubelet/src/plan/runtime-features.ts';
import { LinuxPods } from '../../packages/kubelet/src/pod/linux-pods.ts';
import { PodCgroups } from '../../packages/kubelet/src/pod/pod-cgroups.ts';
import type {
  ContainerConfig,
  ContainerStatus,
  PodSandboxConfig,
  RuntimeFeatures,
  RuntimeService,
} from '../../packages/kubelet/src/runtime-service.ts';
import { openRuntime, type OpenedRuntime } from '../../packages/kubelet/src/runtime/open-runtime.ts';
import { ContainerRuntimes } from '../../packages/naru/src/host/containerd/container-runtimes.ts';
import { importImages } from '../../packages/naru/src/host/containerd/containerd-images.ts';
import { findCniPluginDir } from '../../packages/naru/src/host/requirements.ts';
import { machineLimits } from '../../scripts/machine-limits.ts';
import { ensureContainerd } from '../../scripts/programs.ts';
import { BUSYBOX_IMAGE as IMAGE, writeBusyboxImage } from './busybox-image.ts';
import { enterPrivateNetwork } from './private-namespaces.ts';

const programs = await ensureContainerd();
// The CNI plugins add a bridge, and turn on IP forwarding.
if (programs !== undefined) enterPrivateNetwork();
const dir = mkdtempSync(join(tmpdir(), 'naru-contract-'));
t.teardown(() => rmSync(dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 }));

let pods = 0;

/** A pod's sandbox, and the containers in it, as the kubelet asks for them. */
class TestPod {
  readonly config: PodSandboxConfig;
  readonly runtime: RuntimeService;
  id = '';

  constructor(runtime: RuntimeService, more: Partial<PodSandboxConfig> = {}) {
    this.runtime = runtime;
    const uid = `pod-${process.pid}-${++pods}`;
    this.config = {
      metadata: { name: uid, uid, namespace: 'default', attempt: 0 },
      hostname: uid,
      logDirectory: join(dir, 'logs', uid),
      labels: { 'io.kubernetes.pod.uid': uid },
      annotations: { note: 'kept' },
      hostNetwork: false,
      ...more,
    };
  }

  get filter(): { readonly labelSelector: Record<string, string> } {
    return { labelSelector: { ...this.config.labels } };
  }

  async start(): Promise<this> {
    mkdirSync(this.config.logDirectory, { recursive: true });
    this.id = await this.runtime.runPodSandbox(this.config);
    return this;
  }

  async create(command: readonly string[], name = 'main', more: Partial<ContainerConfig> = {}): Promise<string> {
    const config: ContainerConfig = {
      metadata: { name, attempt: 0 },
      image: IMAGE,
      command,
      args: [],
      workingDir: '',
      envs: [{ key: 'GREETING', value: 'a "b" $C' }],
      mounts: [],
      labels: { ...this.config.labels, 'io.kubernetes.container.name': name },
      annotations: {},
      logPath: `${name}/0.log`,
      ...more,
    };
    return await this.runtime.createContainer(this.id, config, this.config);
  }

  async run(script: string, name?: string, more?: Partial<ContainerConfig>): Promise<string> {
    const id = await this.create(['sh', '-c', script], name, more);
    await this.runtime.startContainer(id);
    return id;
  }

  async exited(id: string): Promise<ContainerStatus> {
    return await eventually(async () => {
      const status = await this.runtime.containerStatus(id);
      if (status.state !== 'CONTAINER_EXITED') throw new Error(status.state);
      return status;
    });
  }

  log(name = 'main'): readonly string[] {
    const lines = readFileSync(join(this.config.logDirectory, name, '0.log'), 'utf8')
      .split('\n')
      .slice(0, -1);
    return lines.map((line) => {
      const entry = parseLogEntry(Buffer.from(line));
      return `${entry?.stream} ${entry?.content.toString().trim()}`;
    });
  }
}

type Cases = Readonly<
  Record<string, (t: Test, runtime: RuntimeService, reopen: () => Promise<RuntimeService>) => Promise<void>>
>;

const cases: Cases = {
  'a sandbox has an address until it is stopped': async (t, runtime) => {
    const pod = await new TestPod(runtime).start();
    const [sandbox, ...more] = await runtime.listPodSandbox(pod.filter);
    t.same(more, []);
    t.match(sandbox, {
      id: pod.id,
      state: 'SANDBOX_READY',
      metadata: pod.config.metadata,
      annotations: { note: 'kept' },
    });
    t.match(sandbox?.ip, /^\d+\.\d+\.\d+\.\d+$/u);
    for (let i = 0; i < 2; i++) await runtime.stopPodSandbox(pod.id);
    t.match(await runtime.listPodSandbox(pod.filter), [{ state: 'SANDBOX_NOTREADY' }]);
    for (let i = 0; i < 2; i++) await runtime.removePodSandbox(pod.id);
    t.same(await runtime.listPodSandbox(pod.filter), []);
  },
  'a container reports its exit code, its log and an event': async (t, runtime) => {
    const seen: string[] = [];
    const pod = await new TestPod(runtime).start();
    const stop = runtime.onContainerEvent(({ podUid, type }) => podUid === pod.config.metadata.uid && seen.push(type));
    const id = await pod.run('echo "$GREETING"; echo bad >&2; exit 3');
    const status = await pod.exited(id);
    t.match(status, { exitCode: 3, reason: 'Error', podSandboxId: pod.id, metadata: { name: 'main', attempt: 0 } });
    // For a container that exits immediately, the runtime may record the start after the exit.
    t.ok(status.startedAt > 0 && status.finishedAt > status.startedAt - 1000);
    t.same(await eventually(() => pod.log().length === 2 && pod.log().toSorted()), ['stderr bad', 'stdout a "b" $C']);
    await eventually(() => seen.includes('CONTAINER_STOPPED_EVENT'));
    stop();
    t.match(await pod.exited(await pod.run('true', 'well')), { exitCode: 0, reason: 'Completed' });
    t.equal((await runtime.listContainers(pod.filter)).length, 2);
  },
  'a stopped container gets SIGTERM, and SIGKILL after the grace period': async (t, runtime) => {
    const pod = await new TestPod(runtime).start();
    const ready = async (name: string): Promise<boolean> => await eventually(() => pod.log(name).length > 0);
    const polite = await pod.run("trap 'exit 5' TERM; echo ready; while :; do sleep 0.1; done", 'polite');
    await ready('polite');
    await runtime.stopContainer(polite, { timeoutSeconds: 30 });
    t.equal((await pod.exited(polite)).exitCode, 5);
    const deaf = await pod.run("trap '' TERM; echo ready; while :; do sleep 0.1; done", 'deaf');
    await ready('deaf');
    await runtime.stopContainer(deaf, { timeoutSeconds: 1 });
    t.equal((await pod.exited(deaf)).exitCode, 137);
    await runtime.stopContainer(deaf, { timeoutSeconds: 1 });
  },
  'exec and stats work in a running container': async (t, runtime) => {
    const pod = await new TestPod(runtime).start();
    const id = await pod.run('exec sleep 600');
    const options = { timeoutSeconds: 30 };
    const done = await runtime.execSync(id, ['sh', '-c', 'echo out; echo err >&2; exit 4'], options);
    t.same([done.exitCode, done.stdout.toString(), done.stderr.toString()], [4, 'out\n', 'err\n']);
    await t.rejects(runtime.execSync(id, ['sleep', '60'], { timeoutSeconds: 1 }), { code: 'deadline-exceeded' });
    const running = await runtime.exec(id, ['sh', '-c', 'cat; exit 7'], { tty: false });
    running.stdin.end('to and fro');
    t.equal(await text(running.stdout), 'to and fro');
    running.stderr.resume();
    t.equal(await running.exited, 7);
    const [stats] = (await runtime.listContainerStats()).filter((each) => each.id === id);
    t.ok((stats?.workingSetBytes ?? 0) > 0, 'the container has memory stats');
    await runtime.stopContainer(id, { timeoutSeconds: 0 });
    await t.rejects(
      runtime.execSync(id, ['true'], options),
      { name: 'RuntimeError', message: /not running|CONTAINER_EXITED/u },
      'exec fails in a stopped container',
    );
  },
  'an unknown container and a missing program are errors': async (t, runtime) => {
    await t.rejects(runtime.containerStatus('0'.repeat(64)), { code: 'not-found' });
    const pod = await new TestPod(runtime).start();
    const id = await pod.create(['/no/such/program']);
    await t.rejects(runtime.startContainer(id), { name: 'RuntimeError', message: containing('/no/such/program') });
    t.not((await pod.exited(id)).exitCode, 0);
    for (let i = 0; i < 2; i++) await runtime.removeContainer(id);
    await t.rejects(runtime.containerStatus(id), { code: 'not-found' });
  },
  'a reopened log continues in a new file': async (t, runtime) => {
    const pod = await new TestPod(runtime).start();
    const id = await pod.run('while :; do echo tick; sleep 0.1; done');
    await eventually(() => pod.log().length > 0);
    const path = join(pod.config.logDirectory, 'main', '0.log');
    renameSync(path, `${path}.old`);
    await runtime.reopenContainerLog(id);
    await eventually(() => pod.log().length > 0);
    await runtime.removeContainer(id);
    t.ok(pod.log().includes('stdout tick'), 'the log remains when the container is removed');
  },
  'a restarted kubelet finds the running sandboxes and containers': async (t, runtime, reopen) => {
    const pod = await new TestPod(runtime).start();
    const id = await pod.run('exec sleep 600');
    const next = await reopen();
    t.match(await next.listPodSandbox(pod.filter), [{ id: pod.id, state: 'SANDBOX_READY' }]);
    t.match(await next.listContainers(pod.filter), [{ id, state: 'CONTAINER_RUNNING' }]);
    await next.stopPodSandbox(pod.id);
    t.equal((await next.containerStatus(id)).state, 'CONTAINER_EXITED', 'the container stops with its sandbox');
  },
};

const MIB = 1024 * 1024;

function linuxPods(cgroupRoot: string): LinuxPods {
  const options = { cgroupRoot, resolvConf: '', seccompProfileRoot: dir, clusterDomain: '', clusterDNS: [] };
  const podsDir = join(dir, 'pods');
  mkdirSync(podsDir, { recursive: true });
  const cgroups = new PodCgroups({
    root: cgroupRoot,
    runtimeDriver: () => undefined,
    pods: () => [],
    logger: silentLogger(),
  });
  return new LinuxPods(options, podsDir, cgroups);
}

/** Whether the runtime is containerd 2.1 or later. CRI does not report support for image volumes. */
const mountsImages = ({ version }: RuntimeService): boolean => /^v?(?:2\.[1-9]|[3-9])/u.test(version.runtimeVersion);

async function imagesAreMounted(t: Test, runtime: RuntimeService): Promise<void> {
  const pod = await new TestPod(runtime).start();
  const image = { image: IMAGE, userSpecifiedImage: IMAGE, runtimeHandler: '', annotations: {} };
  const mount = { hostPath: '', readonly: true, image, containerPath: '/image' };
  const script = 'ls /image/bin/busybox; touch /image/x 2>/dev/null || echo read-only';
  await t.test(
    'the image is mounted read-only',
    { skip: !mountsImages(runtime) && machineLimits.containerd2 },
    async (t) => {
      const id = await pod.run(script, 'main', { mounts: [mount] });
      const { mounts = [] } = await pod.exited(id);
      t.same(pod.log(), ['stdout /image/bin/busybox', 'stdout read-only']);
      t.ok(
        mounts.some((each) => each.image?.image === IMAGE),
        'the container status lists the mounted image',
      );
    },
  );
  if (!mountsImages(runtime))
    await t.rejects(
      pod.run(script, 'main', { mounts: [mount] }),
      /failed to mkdir ""/u,
      'an older containerd fails the container',
    );
  const part = { ...mount, imageSubPath: 'bin' };
  await t.rejects(pod.run(script, 'part', { mounts: [part] }), { message: /^ImageVolumeMountFailed: subPath "bin"/u });
}

async function usersAreOfThePod(t: Test, runtime: RuntimeService, features: RuntimeFeatures): Promise<void> {
  const isSupported = handlerSupports(features, '', 'userNamespaces');
  t.equal(isSupported, mountsImages(runtime), 'the runtime reports its support for user namespaces');
  const skip = !isSupported && machineLimits.containerd2;
  await t.test('user IDs are mapped', { skip }, async (t) => await usersAreMapped(t, runtime));
}

async function usersAreMapped(t: Test, runtime: RuntimeService): Promise<void> {
  const cgroupRoot = `/naru-contract-${process.pid}-users`;
  const limits = linuxPods(cgroupRoot);
  const main: Container = { name: 'main', image: IMAGE };
  const metadata = { name: 'users', namespace: 'default', uid: `users-${process.pid}` };
  const pod: Stored<Pod> = { apiVersion: 'v1', kind: 'Pod', metadata, spec: { hostUsers: false, containers: [main] } };
  const sandbox = await new TestPod(runtime, limits.sandbox(pod)).start();
  const linux = limits.container(pod, main, { image: { id: '' } });
  const { uids = [], gids = [] } = linux.securityContext.namespaceOptions.usernsOptions ?? {};
  const data = join(dir, 'data');
  mkdirSync(data);
  const mounts = [{ hostPath: data, containerPath: '/data', readonly: false, uidMappings: uids, gidMappings: gids }];
  const script = 'cat /proc/self/uid_map; touch /data/x; stat -c %u /data/x /bin/busybox';
  await sandbox.exited(await sandbox.run(script, 'main', { linux, mounts }));
  const [map = '', ...owners] = sandbox.log();
  t.same(map.split(/\s+/u), ['stdout', '0', String(uids[0]?.hostId), '65536']);
  t.same(owners, ['stdout 0', 'stdout 0'], "the pod's root user owns the volume and the image");
  t.equal(statSync(join(data, 'x')).uid, 0, 'the file is owned by root on the host');
  await runtime.stopPodSandbox(sandbox.id);
  await runtime.removePodSandbox(sandbox.id);
  await limits.cgroups.remove(metadata.uid);
  removeCgroup(cgroupRoot);
}

/** Checks the limits in the container's and the pod's cgroup files, for cgroup v1 or v2. */
async function limitsHold(t: Test, runtime: RuntimeService): Promise<void> {
  const cgroupRoot = `/naru-contract-${process.pid}`;
  const limits = linuxPods(cgroupRoot);
  const container = (name: string, memory: string): Container => {
    return { name, image: IMAGE, resources: { requests: { cpu: '100m' }, limits: { cpu: '200m', memory } } };
  };
  const [main, hungry] = [container('main', '32Mi'), container('hungry', '16Mi')];
  const metadata = { name: 'limited', namespace: 'default', uid: `limited-${process.pid}` };
  const pod: Stored<Pod> = { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers: [main, hungry] } };
  await limits.cgroups.limit(pod);
  const sandbox = await new TestPod(runtime, limits.sandbox(pod)).start();
  const image = { id: '' };
  const id = await sandbox.run('exec sleep 600', 'main', { linux: limits.container(pod, main, { image }) });
  const files = 'memory/memory.limit_in_bytes memory.max cpu/cpu.cfs_quota_us cpu.max';
  const read = `cd /sys/fs/cgroup; cat ${files} 2>/dev/null; true`;
  const { stdout } = await runtime.execSync(id, ['sh', '-c', read], { timeoutSeconds: 60 });
  t.match(stdout.toString(), new RegExp(`^${32 * MIB}\\n20000\\b`, 'u'), "the container's cgroup has its limits");
  const group = podCgroup(pod, cgroupRoot);
  const ofPod = ['memory/GROUP/memory.limit_in_bytes', 'GROUP/memory.max']
    .map((each) => join('/sys/fs/cgroup', each.replace('GROUP', group)))
    .filter((path) => existsSync(path));
  t.same(
    ofPod.map((path) => readFileSync(path, 'utf8').trim()),
    [String(48 * MIB)],
    "the pod's cgroup has the sum of the memory limits",
  );
  const linux = limits.container(pod, hungry, { image });
  const eats = await sandbox.run('x=xxxx; while :; do x=$x$x; done', 'hungry', { linux });
  t.match(await sandbox.exited(eats), { exitCode: 137, reason: 'OOMKilled' });
  await runtime.stopPodSandbox(sandbox.id);
  await runtime.removePodSandbox(sandbox.id);
  await limits.cgroups.remove(metadata.uid);
  removeCgroup(cgroupRoot);
}

/** Runs the common cases, and the runtime-specific ones in `more`. `open` may be called repeatedly. */
async function contract(t: Test, open: () => Promise<OpenedRuntime>, more: Cases = {}): Promise<void> {
  let opened = await open();
  const reopen = async (): Promise<RuntimeService> => {
    await opened.runtime[Symbol.asyncDispose]();
    opened = await open();
    return opened.runtime;
  };
  for (const [name, run] of Object.entries({ ...cases, ...more }))
    await t.test(name, async (t) => await run(t, opened.runtime, reopen));
  for (const { id } of await opened.runtime.listPodSandbox()) {
    await opened.runtime.stopPodSandbox(id);
    await opened.runtime.removePodSandbox(id);
  }
  await opened.runtime[Symbol.asyncDispose]();
}

const optionsOf = (name: string, endpoint: string) => ({
  rootDir: join(dir, name),
  nodeName: 'node-1',
  nodeIP: '127.0.0.1',
  path: '/usr/local/bin:/usr/bin:/bin',
  runtimeVersion: '0.0.0',
  containerRuntimeEndpoint: endpoint,
  clock: systemClock,
  logger: silentLogger(),
});

await t.test('the process runtime meets the contract', async (t) => {
  await contract(t, async () => {
    const opened = openRuntime('process', optionsOf('process', ''));
    await opened.start();
    opened.setPodCIDR('127.98.7.0/24');
    return opened;
  });
});

const plugins = findCniPluginDir();
const skip = programs === undefined || plugins === undefined ? 'containerd needs root' : false;
await t.test('containerd meets the contract', { skip }, async (t) => {
  const runFolder = `/run/naru-contract-${process.pid}`;
  const place = { containerdDir: join(dir, 'containerd'), runFolder, bridge: 'cni0' };
  const runtimes = await ContainerRuntimes.prepare([place], { plugins: plugins ?? '', print: console.log });
  const containerd = spawn('containerd', ['--config', join(place.containerdDir, 'config.toml')], { stdio: 'ignore' });
  try {
    const archive = join(dir, 'busybox.tar');
    await writeBusyboxImage(archive, { name: IMAGE, busybox: programs?.busybox ?? '' });
    await eventually(async () => await importImages(runFolder, archive));
    let features: RuntimeFeatures = { handlers: [] };
    const open = async (): Promise<OpenedRuntime> => {
      const opened = openRuntime('remote', optionsOf('remote', `unix://${join(runFolder, 'containerd.sock')}`));
      await opened.start();
      await opened.available;
      opened.setPodCIDR('10.243.7.0/24');
      await eventually(() => opened.notReadyReason() === undefined);
      features = opened.features();
      return opened;
    };
    await contract(t, open, {
      "a container's cgroup has its limits, and the pod's cgroup has their sum": limitsHold,
      'an image is mounted, or the container fails': imagesAreMounted,
      'a pod gets a user namespace if the runtime supports it': async (t, runtime) =>
        await usersAreOfThePod(t, runtime, features),
    });
  } finally {
    await runtimes[Symbol.asyncDispose]();
    containerd.kill();
    await once(containerd, 'exit');
    rmSync(runFolder, { recursive: true, force: true });
  }
});
