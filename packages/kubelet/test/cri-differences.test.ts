// Differences of cri-dockerd and CRI-O from containerd, and restarts of a runtime.
import { appendFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { silentLogger, systemClock, type Clock } from '@naru/component';
import { eventually, FastForwardClock } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { GrpcStatusError } from '../src/errors.ts';
import { GrpcServer } from '../src/grpc/grpc-server.ts';
import { LogManager } from '../src/log/log-manager.ts';
import { readLog, type LogOptions } from '../src/log/log-reader.ts';
import { CriClient } from '../src/runtime/cri/cri-client.ts';
import { CriImages } from '../src/runtime/cri/cri-images.ts';
import { openRuntime, type OpenedRuntime } from '../src/runtime/open-runtime.ts';
import type { PodSandboxConfig, RuntimeService } from '../src/runtime-service.ts';

const dir = mkdtempSync(join(tmpdir(), 'kubelet-cri-'));
t.teardown(() => rmSync(dir, { recursive: true, force: true }));

const socket = join(dir, 'cri.sock');
const service = { proto: 'cri-v1.proto', package: 'runtime.v1', name: 'RuntimeService' };
type Handlers = Parameters<typeof GrpcServer.listen>[2];

async function serve(handlers: Handlers): Promise<GrpcServer> {
  const conditions = ['RuntimeReady', 'NetworkReady'].map((type) => ({ type, status: true }));
  return await GrpcServer.listen(socket, service, {
    Version: () => ({ runtimeName: 'docker', runtimeVersion: '1' }),
    Status: () => ({ status: { conditions } }),
    ListContainers: () => ({}),
    ...handlers,
  });
}

/** Sleeps end only while the gate is open. */
class GatedClock extends FastForwardClock {
  #gate: PromiseWithResolvers<void> | undefined;
  held = 0;

  close(): Disposable {
    const gate = Promise.withResolvers<void>();
    this.#gate = gate;
    return { [Symbol.dispose]: () => gate.resolve() };
  }

  override async sleep(...args: Parameters<Clock['sleep']>): Promise<void> {
    await super.sleep(...args);
    if (this.#gate !== undefined) this.held++;
    await this.#gate?.promise;
  }
}

async function open(t: Test, clock = new FastForwardClock()): Promise<OpenedRuntime> {
  const opened = openRuntime('remote', {
    rootDir: dir,
    nodeName: 'n',
    nodeIP: '192.0.2.1',
    path: '',
    runtimeVersion: '',
    containerRuntimeEndpoint: `unix://${socket}`,
    clock,
    logger: silentLogger(),
  });
  t.teardown(async () => await opened.runtime[Symbol.asyncDispose]());
  await opened.start();
  await opened.available;
  return opened;
}

async function read(lines: readonly string[], options: Partial<LogOptions> = {}): Promise<string> {
  const path = join(dir, 'read.log');
  writeFileSync(path, `${lines.join('\n')}\n`);
  const { signal } = new AbortController();
  return await text(
    readLog(path, { follow: false, timestamps: false, isRunning: async () => false, signal, ...options }),
  );
}

await t.test('a container with CDI devices is refused if containerd would ignore them', async (t) => {
  const CDIDevices = [{ name: 'example.com/gpu=0' }];
  const empty = { command: [], args: [], workingDir: '', envs: [], mounts: [], labels: {}, annotations: {} };
  const config = { ...empty, metadata: { name: 'c', attempt: 0 }, image: 'i', logPath: 'c/0.log', CDIDevices };
  const metadata = { name: 'p', namespace: 'default', uid: 'u', attempt: 0 };
  const sandbox = { metadata, hostname: 'p', logDirectory: dir, labels: {}, annotations: {}, hostNetwork: false };
  for (const [runtimeName, runtimeVersion, settings, needs] of [
    ['containerd', '1.6.20~ds1', {}, 'containerd 1.7.2 or later; this node has 1.6.20~ds1'],
    ['containerd', 'v1.7.1', { enableCDI: true }, 'containerd 1.7.2 or later; this node has v1.7.1'],
    ['containerd', 'v1.7.24', { enableCDI: false }, "enable_cdi = true in containerd's configuration"],
    ['containerd', 'v1.7.24', { enableCDI: true }],
    ['containerd', '2.1.0', {}],
    ['cri-o', '1.0.0', {}],
  ] as const) {
    await using _ = await serve({
      Version: () => ({ runtimeName, runtimeVersion }),
      Status: () => ({ status: {}, info: { config: JSON.stringify(settings) } }),
      CreateContainer: (request) => ({ containerId: (request['config'] as typeof config).CDIDevices[0]?.name }),
    });
    await using runtime = (await open(t)).runtime;
    const created = runtime.createContainer('s', config, sandbox);
    if (needs === undefined) t.equal(await created, 'example.com/gpu=0');
    else await t.rejects(created, { message: `CDI device example.com/gpu=0 needs ${needs}` });
  }
});

await t.test('logs in Docker’s format are read, and damaged lines are skipped', async (t) => {
  const lines = [
    String.raw`{"log":"\u003cout\u003e ü\n","stream":"stdout","time":"2026-01-01T00:00:01.5Z"}`,
    '{"log":"cut off',
    '{"log":1,"stream":"stdout","time":"2026-01-01T00:00:01Z"}',
    '{"log":"long ","stream":"stderr","time":"2026-01-01T00:00:02Z"}',
    String.raw`{"log":"line\r\n","stream":"stderr","attrs":{"tag":"x"},"time":"2026-01-01T00:00:03Z"}`,
  ];
  t.equal(await read(lines), '<out> ü\nlong line\r\n');
  t.equal(await read(lines, { stream: 'stderr' }), 'long line\r\n');
  t.equal(await read(lines, { sinceMs: Date.parse('2026-01-01T00:00:03Z') }), 'line\r\n');
  t.equal(
    await read(lines, { timestamps: true }),
    '2026-01-01T00:00:01.500000000Z <out> ü\n2026-01-01T00:00:02.000000000Z long line\r\n',
  );
});

await t.test('timestamps have nine digits and Z for UTC, whatever the runtime wrote', async (t) => {
  const lines = ['2026-01-01T00:00:01.123456789+00:00 stdout F a', '2026-01-01T09:00:02.25+09:00 stdout F b'];
  t.equal(
    await read(lines, { timestamps: true }),
    '2026-01-01T00:00:01.123456789Z a\n2026-01-01T09:00:02.250000000+09:00 b\n',
  );
});

await t.test('a log that cannot be reopened keeps its name, and the other logs are rotated', async (t) => {
  const logs = join(dir, 'logs');
  mkdirSync(logs);
  for (const name of ['failing', 'docker-file', 'working', 'interrupted.1']) writeFileSync(join(logs, name), 'large');
  symlinkSync(join(logs, 'docker-file'), join(logs, 'link'));
  const reopened: string[] = [];
  const runtime = {
    listContainers: async () =>
      ['failing', 'link', 'working', 'interrupted'].map((id) => ({
        id,
        state: 'CONTAINER_RUNNING',
        logPath: join(logs, id),
      })),
    async reopenContainerLog(id: string) {
      reopened.push(id);
      if (id === 'failing') throw new Error('not supported');
      appendFileSync(join(logs, id), '');
    },
  } as unknown as RuntimeService;
  const { signal } = new AbortController();
  await new LogManager({ runtime, clock: systemClock, logger: silentLogger(), signal, maxBytes: 1 }).rotateAll();
  t.same(reopened, ['failing', 'working', 'interrupted']);
  t.same(
    readdirSync(logs)
      .map((name) => name.replace(/\d{8}-\d{6}/u, 'TIME'))
      .toSorted(),
    ['docker-file', 'failing', 'interrupted', 'interrupted.1', 'link', 'working', 'working.TIME'],
  );
  t.equal(readFileSync(join(logs, 'failing'), 'utf8'), 'large');
});

await t.test('"No such container" means that a container or sandbox is gone', async (t) => {
  const gone = (): never => {
    throw new Error('Error response from daemon: No such container: gone');
  };
  const goZeroTime = '-6795364578871345152';
  await using _server = await serve({
    ListContainers: () => ({ containers: [{ id: 'gone' }, { id: 'new' }] }),
    ContainerStatus: ({ containerId: id }) =>
      id === 'gone' ? gone() : { status: { id, startedAt: goZeroTime, finishedAt: goZeroTime } },
    ListPodSandbox: () => ({ items: [{ id: 'gone', state: 'SANDBOX_READY' }] }),
    PodSandboxStatus: gone,
    StopContainer: gone,
    RemoveContainer: gone,
    StopPodSandbox: gone,
    RemovePodSandbox: gone,
    StartContainer: () => {
      throw new Error('Cannot connect to the Docker daemon');
    },
  });
  const { runtime } = await open(t);
  t.same(
    (await runtime.listContainers()).map(({ id, startedAt, finishedAt }) => ({ id, startedAt, finishedAt })),
    [{ id: 'new', startedAt: 0, finishedAt: 0 }],
  );
  t.same(await runtime.listPodSandbox(), []);
  await t.resolves(runtime.stopContainer('gone', { timeoutSeconds: 0 }));
  await t.resolves(runtime.removeContainer('gone'));
  await t.resolves(runtime.removePodSandbox('gone'));
  await t.rejects(runtime.containerStatus('gone'), { code: 'not-found' });
  await t.rejects(runtime.startContainer('new'), { code: 'internal' });
});

await t.test('a sandbox that is listed before it has an IP does not get the node’s', async (t) => {
  let ip = '';
  await using _server = await serve({
    ListPodSandbox: () => ({ items: ['POD', 'NODE'].map((id) => ({ id, state: 'SANDBOX_READY' })) }),
    PodSandboxStatus: ({ podSandboxId: network }) => ({
      status: { network: { ip: network === 'POD' ? ip : '' }, linux: { namespaces: { options: { network } } } },
    }),
  });
  const { runtime } = await open(t);
  const addresses = async (): Promise<readonly string[]> => (await runtime.listPodSandbox()).map((each) => each.ip);
  t.same(await addresses(), ['', '192.0.2.1']);
  ip = '10.0.0.2';
  t.same(await addresses(), ['10.0.0.2', '192.0.2.1']);
});

await t.test('a runtime that restarts between two status checks gets the pod CIDR again', async (t) => {
  const received: unknown[] = [];
  const UpdateRuntimeConfig = ({ runtimeConfig }: Record<string, unknown>): object => {
    received.push(runtimeConfig);
    return {};
  };
  const first = await serve({ UpdateRuntimeConfig });
  const clock = new GatedClock();
  const opened = await open(t, clock);
  opened.setPodCIDR('10.0.0.0/24');
  await eventually(() => received.length === 1);
  using gate = clock.close();
  // The status poll and the container relist.
  await eventually(() => clock.held === 2);
  await first[Symbol.asyncDispose]();
  await using _second = await serve({ UpdateRuntimeConfig, Version: () => ({ runtimeVersion: '2' }) });
  gate[Symbol.dispose]();
  await eventually(() => received.length === 2);
  t.same(received[1], { networkConfig: { podCidr: '10.0.0.0/24' } });
  t.equal(opened.runtime.version.runtimeVersion, '2');
});

await t.test('a pull names the pod’s sandbox', async (t) => {
  const requests: unknown[] = [];
  const PullImage = (request: object): object => {
    requests.push(request);
    return {};
  };
  await using _server = await GrpcServer.listen(socket, { ...service, name: 'ImageService' }, { PullImage });
  using client = new CriClient(socket);
  const sandbox = { metadata: { namespace: 'signed' } } as PodSandboxConfig;
  await new CriImages(client).pullImage('app:1', undefined, sandbox);
  t.match(requests, [{ image: { image: 'app:1' }, sandboxConfig: { metadata: { namespace: 'signed' } } }]);
});

await t.test('the error of a pull has the gRPC status code, unless that is Unknown', async (t) => {
  const statuses = [5, 2];
  const PullImage = (): never => {
    throw new GrpcStatusError(statuses.shift() ?? 0, 'internal', 'no image');
  };
  await using _server = await GrpcServer.listen(socket, { ...service, name: 'ImageService' }, { PullImage });
  using client = new CriClient(socket);
  for (const message of ['rpc error: code = NotFound desc = no image', 'no image'])
    await t.rejects(new CriImages(client).pullImage('app:1'), { message });
});
