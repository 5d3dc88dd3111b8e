// The files that the kubelet keeps in its root directory: damaged, and in a directory that was moved or copied.
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { loadKubeconfig } from '@naru/client';
import { isKeyPair, silentLogger } from '@naru/component';
import { eventually, selfSignedCertificate as newCertificate, testEnvironment } from '@naru/testkit';
import { bootstrapIdentity } from '../src/certificate/bootstrap.ts';
import { CertificateStore } from '../src/certificate/certificate-store.ts';
import { DeviceManager } from '../src/devices/device-manager.ts';
import { presentLogPath } from '../src/log/log-path.ts';
import { userNamespaceOf } from '../src/pod/user-namespaces.ts';
import { openRuntime } from '../src/runtime/open-runtime.ts';
import { readStarted } from '../src/runtime/process/container-record.ts';
import { LogPump } from '../src/runtime/process/log-pump.ts';
import { isAlive, signalProcess } from '../src/runtime/process/proc-stat.ts';
import type { PodSandboxConfig, RuntimeService } from '../src/runtime-service.ts';
import { selfSignedCertificate } from '../src/server/serving-certificate.ts';

const scratch = mkdtempSync(join(tmpdir(), 'kubelet-state-'));
t.teardown(() => rmSync(scratch, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 }));
const newDir = (): string => mkdtempSync(join(scratch, 'root-'));
const context = testEnvironment();

const damaged = (text: string): readonly string[] => ['', text.slice(0, text.length / 2), '{}', 'null'];

function copyOf(dir: string): string {
  execFileSync('cp', ['-a', dir, `${dir}-copy`]);
  return `${dir}-copy`;
}

async function openProcessRuntime(rootDir: string): Promise<RuntimeService> {
  const node = { nodeName: 'node-1', nodeIP: '127.0.0.1', runtimeVersion: '', containerRuntimeEndpoint: '' };
  const opened = openRuntime('process', { ...context, ...node, rootDir, path: '/usr/bin:/bin' });
  await opened.start();
  opened.setPodCIDR('127.99.1.0/24');
  return opened.runtime;
}

const sandboxIn = (rootDir: string): PodSandboxConfig => ({
  metadata: { name: 'p', uid: 'u', namespace: 'default', attempt: 0 },
  hostname: 'p',
  logDirectory: join(rootDir, 'pod-logs', 'default_p_u'),
  labels: {},
  annotations: {},
  hostNetwork: false,
});

/** Leaves a container running in a root directory, as a kubelet that has stopped does. */
async function runContainer(rootDir: string) {
  await using runtime = await openProcessRuntime(rootDir);
  const sandbox = sandboxIn(rootDir);
  const mounts = Object.entries({
    '/v': join(rootDir, 'local-volumes', 'v'),
    '/v/inner': join(rootDir, 'local-volumes', 'inner'),
    '/host': `${rootDir}-host`,
    '/host/inner': `${rootDir}-host-inner`,
  }).map(([containerPath, hostPath]) => ({ containerPath, hostPath, readonly: false }));
  for (const { hostPath } of mounts) mkdirSync(hostPath, { recursive: true });
  const sandboxId = await runtime.runPodSandbox(sandbox);
  const config = {
    metadata: { name: 'main', attempt: 0 },
    image: 'host',
    command: ['sh', '-c', 'echo kept >v/file; echo hello; exec sleep 600'],
    args: [],
    workingDir: '',
    envs: [],
    mounts,
    labels: {},
    annotations: {},
    logPath: 'main/0.log',
  };
  const id = await runtime.createContainer(sandboxId, config, sandbox);
  await runtime.startContainer(id);
  const { logPath } = await runtime.containerStatus(id);
  const directory = join(rootDir, 'runtime', 'containers', id);
  // The two streams are spooled independently, and the container's files are complete only when both have started.
  await eventually(() => readFileSync(logPath, 'utf8').includes('hello') && existsSync(join(directory, 'stderr.0')));
  const { identity = { pid: 0, startTicks: 0 } } = readStarted(directory) ?? {};
  return {
    id,
    sandboxId,
    runs: () => isAlive(identity),
    [Symbol.dispose]: () => void signalProcess(identity, 'SIGKILL'),
  };
}

await t.test("a copy of a running node neither adopts, signals nor deletes anything of the original's", async (t) => {
  const original = newDir();
  using container = await runContainer(original);
  const files = readdirSync(original, { recursive: true });
  const copy = copyOf(original);
  for (const start of ['first', 'second']) {
    await using runtime = await openProcessRuntime(copy);
    const { state, logPath } = await runtime.containerStatus(container.id);
    t.strictSame(
      [state, logPath],
      ['CONTAINER_EXITED', join(copy, 'pod-logs/default_p_u/main/0.log')],
      `${start} start`,
    );
    t.match(readFileSync(logPath, 'utf8'), /^\S+ stdout F hello\n$/u);
    t.match(await runtime.listPodSandbox(), [{ state: 'SANDBOX_NOTREADY' }]);
  }
  await using runtime = await openProcessRuntime(copy);
  await runtime.removePodSandbox(container.sandboxId);
  t.ok(container.runs());
  t.strictSame(readdirSync(join(copy, 'local-volumes', 'v')), ['file'], "no link leads to the original's inner volume");
  t.ok(lstatSync(join(`${original}-host`, 'inner')).isSymbolicLink(), "the original's link in a host directory stays");
  t.strictSame(readdirSync(original, { recursive: true }), files);
});

await t.test('a node that was renamed while a container ran ends it, and keeps its log', async (t) => {
  const original = newDir();
  using container = await runContainer(original);
  renameSync(original, `${original}-moved`);
  await using runtime = await openProcessRuntime(`${original}-moved`);
  await eventually(() => !container.runs());
  const { state, logPath } = await runtime.containerStatus(container.id);
  t.equal(state, 'CONTAINER_EXITED');
  t.match(readFileSync(logPath, 'utf8'), / stdout F hello$/mu);
  t.notOk(existsSync(original), 'the old directory does not come back');
});

await t.test(
  'a container whose record or sandbox record is damaged is ended, and its volume stays',
  slow,
  async (t) => {
    for (const kind of ['container', 'sandbox'])
      for (const content of damaged('{"id":"abc"}')) {
        const rootDir = newDir();
        using container = await runContainer(rootDir);
        const file =
          kind === 'sandbox' ? `sandboxes/${container.sandboxId}.json` : `containers/${container.id}/container.json`;
        writeFileSync(join(rootDir, 'runtime', file), content);
        await using runtime = await openProcessRuntime(rootDir);
        await eventually(() => !container.runs());
        const kept = readFileSync(join(rootDir, 'local-volumes/v/file'), 'utf8');
        t.strictSame([await runtime.listContainers(), kept], [[], 'kept\n'], `${kind}: ${content}`);
      }
  },
);

await t.test(
  "a damaged IP allocation is rebuilt, so that a running pod's address is not given out again",
  async (t) => {
    for (const content of ['', 'abc']) {
      const rootDir = newDir();
      await using first = await openProcessRuntime(rootDir);
      await first.runPodSandbox(sandboxIn(rootDir));
      for (const ip of readdirSync(join(rootDir, 'network'))) writeFileSync(join(rootDir, 'network', ip), content);
      await using second = await openProcessRuntime(rootDir);
      await second.runPodSandbox(sandboxIn(rootDir));
      t.equal(new Set((await second.listPodSandbox()).map(({ ip }) => ip)).size, 2);
    }
  },
);

await t.test('a log whose progress record is lost keeps the entries of deleted segments', (t) => {
  const dir = newDir();
  const logPath = join(dir, '0.log');
  const files = { progress: '', '0.log': '2026-01-01T00:00:00Z stdout F old\n', 'stdout.3': 'new\n' };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  const pump = new LogPump({ dir, logPath, logger: silentLogger() });
  pump.pump();
  pump.close();
  t.match(readFileSync(logPath, 'utf8'), /F old\n\S+ stdout F new\n$/u);
  t.end();
});

await t.test('a line that spans two segments is one log entry, also across a restart', (t) => {
  const dir = newDir();
  const logPath = join(dir, '0.log');
  const pumpWith = (files: Record<string, string>): void => {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
    const pump = new LogPump({ dir, logPath, logger: silentLogger() });
    pump.pump();
    pump.close();
  };
  pumpWith({ 'stdout.0': 'one\ntw', 'stdout.1': '' });
  pumpWith({ 'stdout.1': 'o\nthree\nprogress.' });
  pumpWith({ 'stdout.2': '..' });
  pumpWith({ drained: '' });
  t.same(readFileSync(logPath, 'utf8').match(/(?<= stdout ).*/gu), [
    'F one',
    'F two',
    'F three',
    'P progress.',
    'F ..',
  ]);
  t.end();
});

await t.test("the log of a runtime's ended container is in the present root directory", (t) => {
  t.equal(presentLogPath('/old/pod-logs/ns_p_u/c/0.log', '/new/pod-logs'), '/new/pod-logs/ns_p_u/c/0.log');
  for (const other of ['/var/log/pods/ns_p_u/c/0.log', '']) t.equal(presentLogPath(other, '/new/pod-logs'), other);
  t.end();
});

await t.test('a joined node keeps its identity without a token when its kubeconfig is copied or damaged', async (t) => {
  const storeIn = (dir: string): CertificateStore => new CertificateStore(join(dir, 'pki'), 'kubelet-client');
  const configWith = (user: object): string =>
    JSON.stringify({
      clusters: [{ name: 'a', cluster: { server: 'https://127.0.0.1:1' } }],
      users: [{ name: 'a', user }],
      contexts: [{ name: 'a', context: { cluster: 'a', user: 'a' } }],
      'current-context': 'a',
    });
  const original = newDir();
  const { current } = storeIn(original);
  await storeIn(original).write(await newCertificate('system:node:a'), Date.now());
  writeFileSync(join(original, 'bootstrap'), configWith({ token: 'expired' }));
  const text = configWith({ 'client-certificate': current, 'client-key': current });
  const copy = copyOf(original);
  rmSync(original, { recursive: true });
  const files = { kubeconfig: join(copy, 'kubeconfig'), bootstrapKubeconfig: join(copy, 'bootstrap') };
  for (const content of [text, ...damaged(text)]) {
    writeFileSync(files.kubeconfig, content);
    // A request for a new certificate would reject, since the signal has aborted.
    await bootstrapIdentity({ ...context, ...files, store: storeIn(copy), nodeName: 'a', signal: AbortSignal.abort() });
    t.strictSame((await loadKubeconfig(files.kubeconfig)).tls, await storeIn(copy).read());
  }
});

await t.test('a damaged issued certificate counts as none, and a damaged self-signed one is replaced', async (t) => {
  const dir = newDir();
  const store = new CertificateStore(dir, 'kubelet-server');
  await store.write(await newCertificate('a'), Date.now());
  const pem = readFileSync(store.current, 'utf8');
  for (const content of [...damaged(pem), pem.slice(0, -40)]) {
    writeFileSync(store.current, content);
    t.equal(await store.read(), undefined);
  }
  const hosts = { nodeName: 'a', nodeIP: '127.0.0.1' };
  const first = await selfSignedCertificate(dir, hosts);
  t.strictSame(await selfSignedCertificate(dir, hosts), first);
  for (const file of ['kubelet.crt', 'kubelet.key']) {
    writeFileSync(join(dir, file), '');
    t.ok(isKeyPair(await selfSignedCertificate(dir, hosts)), file);
  }
});

await t.test('a damaged user namespace record blocks neither its pod nor another', (t) => {
  for (const content of [...damaged('{"uidMappings":[]}'), '{"uidMappings":[{}],"gidMappings":[{}]}']) {
    const pods = newDir();
    userNamespaceOf(pods, 'a');
    writeFileSync(join(pods, 'a', 'userns'), content);
    for (const uid of ['b', 'a']) t.match(userNamespaceOf(pods, uid).uids, [{ hostId: Number, length: 65_536 }]);
  }
  t.end();
});

await t.test('the device manager starts without its socket if the path is too long', async (t) => {
  const dir = join(newDir(), 'd'.repeat(100));
  await using manager = new DeviceManager({ ...context, dir, activePods: () => new Set(), onChange: () => undefined });
  await manager.start();
  t.strictSame(readdirSync(dir), []);
});

await t.test('a damaged device checkpoint is ignored', async (t) => {
  for (const content of [...damaged('{"resources":[]}'), '{"resources":["a/b"],"allocations":[null]}']) {
    const dir = newDir();
    writeFileSync(join(dir, 'devices.json'), content);
    await using manager = new DeviceManager({
      ...context,
      dir,
      activePods: () => new Set(),
      onChange: () => undefined,
    });
    await manager.start();
    const prepared = await manager.prepare(
      { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p', uid: 'u' } },
      { name: 'c' },
    );
    t.strictSame([prepared, manager.counts], [[], {}]);
  }
});
