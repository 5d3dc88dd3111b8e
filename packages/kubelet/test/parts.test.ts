import { appendFileSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { createServer as createHttp2Server, constants } from 'node:http2';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Pod, Probe, Stored } from '@naru/api';
import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { parseLogQuery } from '../src/server/log-query.ts';
import { LogManager, removeLogs } from '../src/log/log-manager.ts';
import { readLog, type LogOptions } from '../src/log/log-reader.ts';
import { ImageGCManager } from '../src/node/image-gc-manager.ts';
import { sortRuntimePod, type RuntimePod } from '../src/plan/runtime-pod.ts';
import { readTerminationMessage, terminationMessageMount } from '../src/pod/termination-message.ts';
import { ProbeManager } from '../src/probe/probe-manager.ts';
import { Prober, type Probed } from '../src/probe/prober.ts';
import type { ContainerStatus, RuntimeService, StoredImage } from '../src/runtime-service.ts';
import { GrpcStatusError, RuntimeError } from '../src/errors.ts';

const dir = mkdtempSync(join(tmpdir(), 'kubelet-parts-'));
t.teardown(() => rmSync(dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 }));

function containerStatus(change: Partial<ContainerStatus> = {}): ContainerStatus {
  return {
    id: 'c1',
    podSandboxId: 's',
    metadata: { name: 'main', attempt: 0 },
    state: 'CONTAINER_RUNNING',
    createdAt: 0,
    startedAt: 0,
    finishedAt: 0,
    exitCode: 0,
    image: '',
    imageRef: '',
    reason: '',
    message: '',
    labels: {},
    annotations: {},
    logPath: '',
    ...change,
  };
}

function runtimePod(container: ContainerStatus): RuntimePod {
  const metadata = { name: 'p', uid: 'u', namespace: 'ns', attempt: 0 };
  const sandbox = {
    id: 's',
    metadata,
    state: 'SANDBOX_READY',
    createdAt: 0,
    labels: {},
    annotations: {},
    ip: '127.0.0.1',
  } as const;
  return sortRuntimePod([sandbox], [container]);
}

function podWith(probes: { readonly [key: string]: Probe }, change: Partial<Stored<Pod>> = {}): Stored<Pod> {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', namespace: 'ns', uid: 'u' },
    spec: { containers: [{ name: 'main', ...probes }] },
    ...change,
  };
}

await t.test(
  'probes follow their delays and periods, and liveness and readiness wait for the startup probe',
  async (t) => {
    const clock = new VirtualClock();
    const answers: Record<string, Probed['result']> = { startup: 'failure', liveness: 'success', readiness: 'success' };
    const seen: string[] = [];
    const warnings: string[] = [];
    let changes = 0;
    const manager = new ProbeManager({
      clock,
      probe: async ({ exec }) => {
        const kind = exec?.command?.[0] ?? '';
        seen.push(`${clock.monotonic() / 1000} ${kind}`);
        return { result: answers[kind] ?? 'failure', output: 'out' };
      },
      onChange: () => changes++,
      onWarning: (_target, { reason, message }) => warnings.push(`${reason} ${message}`),
    });
    const probe = (kind: string, change: Partial<Probe>): Probe => ({
      exec: { command: [kind] },
      periodSeconds: 5,
      ...change,
    });
    const pod = podWith({
      startupProbe: probe('startup', { initialDelaySeconds: 2, periodSeconds: 3, failureThreshold: 3 }),
      livenessProbe: probe('liveness', { failureThreshold: 2 }),
      readinessProbe: probe('readiness', {}),
    });
    const runtime = runtimePod(containerStatus({ startedAt: clock.now() }));
    manager.sync(pod, runtime);
    await clock.advance(6000);
    t.same(seen, ['2 startup', '5 startup']);
    t.notOk(manager.results('u').isStarted('c1', 'main'));
    t.notOk(manager.isReady('u', 'c1'));
    answers['startup'] = 'success';
    seen.length = 0;
    await clock.advance(3000);
    t.ok(manager.results('u').isStarted('c1', 'main'));
    t.same(seen, ['8 startup', '8 readiness'], 'readiness is probed as soon as the startup probe succeeds');
    seen.length = 0;
    await clock.advance(2000);
    t.same(seen, ['10 liveness']);
    t.ok(manager.isReady('u', 'c1'));
    answers['liveness'] = 'failure';
    await clock.advance(5000);
    t.equal(manager.results('u').livenessFailed.size, 0, 'one failure is below the failureThreshold');
    await clock.advance(5000);
    t.same([...manager.results('u').livenessFailed], ['c1']);
    seen.length = 0;
    await clock.advance(10_000);
    t.notOk(
      seen.some((each) => each.includes('liveness')),
      'a failed liveness probe is not run again for the same container',
    );
    t.equal(changes, 3);
    t.ok(
      warnings.includes('Unhealthy Liveness probe failed: out') &&
        warnings.includes('Unhealthy Startup probe failed: out'),
    );
    answers['readiness'] = 'error';
    await clock.advance(5000);
    t.ok(manager.isReady('u', 'c1'), 'a probe error does not change the result');
    t.equal(warnings.at(-1), 'Unhealthy Readiness probe errored and resulted in unknown state: out');
    answers['readiness'] = 'warning';
    await clock.advance(20_000);
    t.ok(manager.isReady('u', 'c1'), 'a warning counts as a success');
    t.equal(warnings.at(-1), 'ProbeWarning Readiness probe warning: out');

    const next = runtimePod(containerStatus({ id: 'c2', startedAt: clock.now() }));
    manager.sync(pod, next);
    t.equal(manager.results('u').livenessFailed.size, 0, 'a new container starts without a failed probe');
    manager.sync(pod, runtimePod(containerStatus({ id: 'c2', state: 'CONTAINER_EXITED' })));
    t.equal(clock.pending, 0);
    const known = podWith(
      { readinessProbe: probe('readiness', {}) },
      {
        status: {
          containerStatuses: [
            { name: 'main', image: '', imageID: '', restartCount: 0, ready: true, containerID: 'process://c3' },
          ],
        },
      },
    );
    manager.sync(known, runtimePod(containerStatus({ id: 'c3' })));
    t.ok(manager.isReady('u', 'c3'), 'readiness from before a kubelet restart is kept');
    manager.remove('u');
    t.equal(clock.pending, 0);
    const both = podWith({ livenessProbe: probe('liveness', {}), readinessProbe: probe('readiness', {}) });
    manager.sync(both, runtimePod(containerStatus({ id: 'c4' })));
    t.equal(clock.pending, 2);
    manager.stopLiveness('u');
    t.equal(clock.pending, 1, 'a terminating pod keeps its readiness probe');
    manager.remove('u');
  },
);

const listening = async (server: Server): Promise<number> => {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return (server.address() as AddressInfo).port;
};

await t.test("http, tcp, exec and grpc probes return upstream's results and messages", async (t) => {
  const runtime = {
    execSync: async (_id: string, command: readonly string[]) => {
      if (command[0] === 'slow') throw new RuntimeError('deadline-exceeded', 'x');
      if (command[0] === 'absent') throw new GrpcStatusError(2, 'internal', 'x');
      if (command[0] === 'echo') return { stdout: Buffer.from(command[1] ?? ''), stderr: Buffer.alloc(0), exitCode: 0 };
      return { stdout: Buffer.from('out '), stderr: Buffer.from('err'), exitCode: command[0] === 'true' ? 0 : 1 };
    },
  } as unknown as RuntimeService;
  const prober = new Prober({ runtime, userAgent: 'kube-probe/1.35' });
  t.teardown(async () => await prober[Symbol.asyncDispose]());
  const http = createHttpServer((request, response) => {
    const { url = '', headers } = request;
    if (url === '/moved') response.writeHead(302, { location: '/ok' }).end();
    else if (url === '/away') response.writeHead(302, { location: 'http://127.0.0.2:1/' }).end('moved');
    else if (url === '/loop') response.writeHead(302, { location: '/loop' }).end();
    else if (url === '/port') response.writeHead(302, { location: 'http://127.0.0.1:1/' }).end();
    else if (url === '/hang') request.resume();
    else response.writeHead(url === '/ok' ? 200 : 500).end(`${headers['user-agent']} ${String(headers['x-a'])}`);
  });
  const port = await listening(http);
  t.teardown(() => http.closeAllConnections());
  t.teardown(() => http.close());
  const container = { name: 'main', env: [{ name: 'A', value: 'a' }], ports: [{ name: 'web', containerPort: port }] };
  const target = { pod: podWith({}), container, containerId: 'c1', podIP: '127.0.0.1' };
  const probe = async (probe: Probe): Promise<Probed> => await prober.probe(probe, target, 2000);
  const get = async (path: string): Promise<Probed> =>
    await probe({ httpGet: { path, port: 'web', httpHeaders: [{ name: 'X-A', value: 'b' }] } });
  t.same(await get('/ok'), { result: 'success', output: 'kube-probe/1.35 b' });
  t.match(await get('/moved'), { result: 'success' });
  t.same(await get('/away'), { result: 'warning', output: 'Probe terminated redirects, Response body: moved' });
  t.same(await get('/loop'), { result: 'failure', output: 'Get "/loop": stopped after 10 redirects' });
  t.match(await probe({ httpGet: { port, scheme: 'HTTPS' } }), {
    output: /": http: server gave HTTP response to HTTPS client$/u,
  });
  t.match(await get('/port'), { result: 'failure' }, 'a redirect to another port of the same host is followed');
  t.same(await get('/bad'), { result: 'failure', output: 'HTTP probe failed with statuscode: 500' });
  t.match(await prober.probe({ httpGet: { path: '/hang', port } }, target, 50), {
    result: 'failure',
    output: `Get "http://127.0.0.1:${port}/hang": context deadline exceeded (Client.Timeout exceeded while awaiting headers)`,
  });
  const unused = createServer();
  const free = await listening(unused);
  await new Promise((resolve) => unused.close(resolve));
  t.match(await probe({ httpGet: { path: '/', port: free } }), {
    result: 'failure',
    output: `Get "http://127.0.0.1:${free}/": dial tcp 127.0.0.1:${free}: connect: connection refused`,
  });
  t.match(await probe({ httpGet: { path: '/', port: 'nope' } }), {
    result: 'error',
    output: 'strconv.Atoi: parsing "nope": invalid syntax',
  });
  t.match(await probe({ tcpSocket: { port: 'web' } }), { result: 'success' });
  t.match(await probe({ tcpSocket: { port: free } }), {
    result: 'failure',
    output: `dial tcp 127.0.0.1:${free}: connect: connection refused`,
  });
  t.same(await probe({ exec: { command: ['true'] } }), { result: 'success', output: 'out err' });
  t.match(await probe({ exec: { command: ['false'] } }), { result: 'failure' });
  t.match(await probe({ exec: { command: ['slow'] } }), {
    result: 'failure',
    output: 'command timed out: "slow" timed out after 2s',
  });
  t.same(await probe({ exec: { command: ['absent'] } }), {
    result: 'error',
    output: 'rpc error: code = Unknown desc = x',
  });
  t.equal((await probe({ exec: { command: ['echo', '$(A) $$(A) $(B)'] } })).output, 'a $(A) $(B)');
  t.equal((await probe({ exec: { command: ['echo', 'x'.repeat(20_000)] } })).output.length, 10_240);

  const grpc = createHttp2Server();
  grpc.on('stream', (stream, headers) => {
    const chunks: Buffer[] = [];
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('end', () => {
      const service = Buffer.concat(chunks).subarray(7).toString();
      const isHealth = headers[constants.HTTP2_HEADER_PATH] === '/grpc.health.v1.Health/Check';
      const code = { unknown: '5', slow: '4' }[service] ?? '0';
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
      const message = service === 'unknown' ? { 'grpc-message': 'unknown service' } : {};
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': isHealth ? code : '12', ...message }));
      stream.end(Buffer.from([0, 0, 0, 0, 2, 8, service === 'down' ? 2 : 1]));
    });
  });
  const grpcPort = await listening(grpc);
  t.teardown(() => grpc.close());
  t.match(await probe({ grpc: { port: grpcPort } }), { result: 'success' });
  t.match(await probe({ grpc: { port: grpcPort, service: 'down' } }), {
    result: 'failure',
    output: 'service unhealthy (responded with "NOT_SERVING")',
  });
  t.match(await probe({ grpc: { port: grpcPort, service: 'unknown' } }), {
    output: 'error: health rpc probe failed: rpc error: code = NotFound desc = unknown service',
  });
  t.match(await probe({ grpc: { port: grpcPort, service: 'slow' } }), {
    output: 'timeout: health rpc did not complete within 2s',
  });
  t.match(await probe({ grpc: { port: free } }), { result: 'failure', output: /^timeout: failed to connect service/u });
});

await t.test('removing a log removes its rotated files', (t) => {
  const logs = join(dir, 'removed');
  mkdirSync(logs);
  for (const name of ['0.log', '0.log.20260101-000000', '1.log']) writeFileSync(join(logs, name), '');
  removeLogs(join(logs, '0.log'));
  t.same(readdirSync(logs), ['1.log']);
  t.end();
});

await t.test('the termination message comes from its file, or from the end of the log after an error', async (t) => {
  const podDir = join(dir, 'pod');
  const container = { name: 'main', terminationMessagePolicy: 'FallbackToLogsOnError' };
  const mount = terminationMessageMount(podDir, container, 0);
  t.equal(mount.containerPath, '/dev/termination-log');
  const logPath = join(dir, 'message.log');
  writeFileSync(logPath, '2026-01-01T00:00:00.000000000Z stdout F one\n2026-01-01T00:00:00.000000000Z stderr F two\n');
  const ended = containerStatus({ exitCode: 1, logPath });
  t.equal(readTerminationMessage(podDir, container, ended), 'one\ntwo\n');
  t.equal(readTerminationMessage(podDir, container, containerStatus({ logPath })), undefined);
  t.equal(readTerminationMessage(podDir, { name: 'main' }, ended), undefined);
  writeFileSync(logPath, `2026-01-01T00:00:00.000000000Z stdout F ${'x'.repeat(6000)}\n`);
  t.equal(readTerminationMessage(podDir, container, ended), `${'x'.repeat(2047)}\n`, 'a long line is cut to its end');
  writeFileSync(mount.hostPath, 'bye');
  t.equal(readTerminationMessage(podDir, container, ended), 'bye');
});

await t.test('logs are rotated at their size limit, and only maxFiles are kept', async (t) => {
  const logs = join(dir, 'logs');
  mkdirSync(logs);
  const logPath = join(logs, '0.log');
  const entry = (text: string, second: number): string => `2026-01-01T00:00:0${second}.000000000Z stdout F ${text}\n`;
  const clock = new VirtualClock();
  const reopened: string[] = [];
  const runtime = {
    listContainers: async () => [containerStatus({ logPath })],
    reopenContainerLog: async (id: string) => {
      reopened.push(id);
      writeFileSync(logPath, '');
    },
  } as unknown as RuntimeService;
  const manager = new LogManager({
    runtime,
    clock,
    logger: silentLogger(),
    signal: new AbortController().signal,
    maxBytes: 100,
    maxFiles: 3,
  });
  writeFileSync(logPath, entry('short', 0));
  await manager.rotateAll();
  t.same(readdirSync(logs), ['0.log']);
  for (let i = 0; i < 4; i++) {
    writeFileSync(logPath, entry(`line ${i} ${'x'.repeat(100)}`, i));
    await clock.advance(1000);
    await manager.rotateAll();
  }
  t.equal(reopened.length, 4);
  t.same(readdirSync(logs), ['0.log', '0.log.20260101-000003', '0.log.20260101-000004']);

  const follows = (query: string): unknown => parseLogQuery(new URLSearchParams(query), 0);
  t.match(follows('follow=False'), { follow: false }, 'booleans may be capitalized, as Python clients send them');
  t.match(follows('follow=True&tailLines=2'), { follow: true, tailLines: 2 });
  const read = async (options: Partial<LogOptions>): Promise<string> => {
    const chunks: Buffer[] = [];
    const all = {
      follow: false,
      timestamps: false,
      isRunning: async () => false,
      signal: new AbortController().signal,
    };
    for await (const chunk of readLog(logPath, { ...all, ...options })) chunks.push(chunk);
    return Buffer.concat(chunks).toString();
  };
  writeFileSync(
    logPath,
    `${entry('a', 1)}${entry('b', 2)}2026-01-01T00:00:03.000000000Z stdout P c\n${entry('d', 4)}broken\n`,
  );
  t.equal(await read({}), 'a\nb\ncd\n');
  t.equal(await read({ tailLines: 0 }), '');
  t.equal(await read({ sinceMs: Date.UTC(2026, 0, 1, 0, 0, 2) }), 'b\ncd\n');
  t.equal(await read({ limitBytes: 3 }), 'a\nb');
  t.equal(await read({ timestamps: true, limitBytes: 33 }), '2026-01-01T00:00:01.000000000Z a\n');

  writeFileSync(logPath, `${entry('a', 1)}${entry('b', 2)}`);
  const onOpen = (): void => appendFileSync(logPath, entry('later', 3));
  t.equal(await read({ tailLines: 1, onOpen }), 'b\n', 'a line written during the request does not lengthen the tail');
  writeFileSync(logPath, `${entry('a', 1)}${entry('b', 2)}${entry('c', 3).slice(0, 10)}`);
  t.equal(await read({ tailLines: 1 }), 'b\n', 'a half-written line does not count');
  writeFileSync(logPath, entry('a', 1));

  let running = true;
  const followed: string[] = [];
  const follow = { follow: true, timestamps: false, tailLines: 0, signal: new AbortController().signal };
  const writing = [
    () => appendFileSync(logPath, entry('first', 5)),
    () => {
      appendFileSync(logPath, entry('last of the old file', 6));
      renameSync(logPath, `${logPath}.old`);
      writeFileSync(logPath, entry('new file', 7));
      running = false;
    },
  ];
  const isRunning = async (): Promise<boolean> => {
    const was = running;
    writing.shift()?.();
    return was;
  };
  for await (const chunk of readLog(logPath, { ...follow, isRunning })) followed.push(chunk.toString());
  t.same(followed, ['first\n', 'last of the old file\n', 'new file\n']);
});

await t.test(
  'image GC removes the least recently used images, from the high threshold down to the low one',
  async (t) => {
    const clock = new VirtualClock();
    const logger = silentLogger();
    const image = (id: string, names: readonly string[] = [], isPinned = false): StoredImage => ({
      id,
      names,
      sizeBytes: 10,
      isPinned,
    });
    let images = [
      image('a', ['a:1']),
      image('b', ['b:1', 'b@sha256:1']),
      image('c'),
      image('d'),
      image('pause', ['pause:3']),
      image('pinned', [], true),
    ];
    let used: readonly string[] = ['a:1', 'b@sha256:1', 'c'];
    let mounted: readonly string[] = [];
    const rest = (): string => images.map(({ id }) => id).join(' ');
    let otherBytes = 0;
    const warnings: string[] = [];
    const manager = new ImageGCManager({
      store: {
        listImages: async () => images,
        removeImage: async (id) => {
          if (id === 'stuck') throw new Error('in use by a snapshot');
          images = images.filter((each) => each.id !== id);
        },
        imageFolder: async () => '/images',
      },
      runtime: {
        listContainers: async () => [
          ...used.map((each) => containerStatus({ image: each })),
          containerStatus({ mounts: mounted.map((each) => ({ image: { image: each } })) }),
        ],
      },
      policy: { highThresholdPercent: 85, lowThresholdPercent: 80, minAgeMs: 120_000 },
      sandboxImage: 'pause:3',
      warn: (reason) => warnings.push(reason),
      clock,
      logger,
      signal: new AbortController().signal,
      diskOf: () => ({ capacityBytes: 100, availableBytes: 100 - otherBytes - 10 * images.length }),
    });
    otherBytes = 24;
    mounted = ['d'];
    await manager.deleteUnusedImages();
    t.equal(rest(), 'a b c d pause pinned', 'an image that is mounted as a volume is in use');
    mounted = [];
    await manager.collect();
    t.equal(rest(), 'a b c d pause pinned', 'nothing is removed below the high threshold');
    otherBytes = 25;
    await manager.collect();
    t.equal(rest(), 'a b c pause pinned');
    await clock.advance(1000);
    used = ['a:1', 'c'];
    await manager.collect();
    await clock.advance(1000);
    used = ['c'];
    images = [...images, image('new'), image('stuck')];
    otherBytes = 20;
    await manager.collect();
    t.equal(rest(), 'a c pause pinned new stuck', 'the least recently used image is removed first');
    await clock.advance(200_000);
    otherBytes = 35;
    await manager.collect();
    t.equal(rest(), 'c pause pinned stuck', 'a failed removal does not stop the others');
    t.same(warnings, []);
    otherBytes = 50;
    await t.rejects(manager.collect(), /free 10 bytes, but only found 0 bytes/u);
    t.same(warnings, ['FreeDiskSpaceFailed']);
  },
);

await t.test('with keepsImported, disk pressure removes only pulled and superseded images', async (t) => {
  const stored = {
    imported: ['registry:5000/app:1'],
    'imported-and-pulled': ['docker.io/library/base@sha256:1', 'docker.io/library/base:1', 'docker.io/library/mine:1'],
    pulled: ['registry:5000/web@sha256:2', 'registry:5000/web:1'],
    'pulled-by-digest': ['registry:5000/web@sha256:3'],
    superseded: [],
  };
  const removed: string[] = [];
  await new ImageGCManager({
    store: {
      listImages: async () =>
        Object.entries(stored).map(([id, names]) => ({ id, names, sizeBytes: 1, isPinned: false })),
      removeImage: async (id) => void removed.push(id),
      imageFolder: async () => '/images',
    },
    runtime: { listContainers: async () => [] },
    policy: { highThresholdPercent: 100, lowThresholdPercent: 80, minAgeMs: 0, keepsImported: true },
    sandboxImage: 'pause:3',
    warn: () => undefined,
    clock: new VirtualClock(),
    logger: silentLogger(),
    signal: new AbortController().signal,
  }).deleteUnusedImages();
  t.same(removed, ['pulled', 'pulled-by-digest', 'superseded']);
});
