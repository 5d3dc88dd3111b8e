// Exec, attach and port-forward through the kubelet API, with real processes.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { deflateSync } from 'node:zlib';
import { silentLogger, systemClock } from '@naru/component';
import { eventually, VirtualClock } from '@naru/testkit';
import { fastify } from 'fastify';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { WebSocket } from 'ws';
import { LoopbackNetwork } from '../src/runtime/process/loopback-network.ts';
import { ProcessRuntime } from '../src/runtime/process/process-runtime.ts';
import { TerminalResizer } from '../src/runtime/process/terminal-size.ts';
import { READ_AHEAD_MS } from '../src/streaming/input-queue.ts';
import { portForwardTunnel, portsAt, startForwarding } from '../src/streaming/port-forward.ts';
import { parseSize } from '../src/streaming/remote-command.ts';
import { selfSignedCertificate } from '../src/server/serving-certificate.ts';
import { spdyDictionary } from '../src/streaming/spdy-headers.ts';
import { SpdySession } from '../src/streaming/spdy-session.ts';
import { StreamTargets } from '../src/streaming/stream-targets.ts';
import { serveStreams } from '../src/streaming/streaming.ts';
import { SpdyClient, SpdyFrames } from './support/spdy-client.ts';
import { HollowStreamTargets } from '../src/runtime/hollow/hollow-parts.ts';
import { VolumeAccess } from '../src/volume/access/volume-access.ts';

const dir = mkdtempSync(join(tmpdir(), 'kubelet-streaming-'));
const network = new LoopbackNetwork({ dir: join(dir, 'network') });
network.setPodCIDR('127.99.2.0/24');
const runtime = new ProcessRuntime({
  access: new VolumeAccess({ rootDir: dir, clock: systemClock }),
  dir: join(dir, 'runtime'),
  network,
  runtimeVersion: '0.0.0',
  nodeName: 'node-1',
  nodeIP: '127.0.0.1',
  path: '/usr/local/bin:/usr/bin:/bin',
  clock: systemClock,
  logger: silentLogger(),
});
await runtime.start();
const stop = new AbortController();
const clock = new VirtualClock();
const app = fastify({ https: await selfSignedCertificate(dir, { nodeName: 'node-1', nodeIP: '127.0.0.1' }) });
const find = (namespace: string, name: string) =>
  namespace === 'default' && name === 'pod' ? { uid: 'uid' } : undefined;
serveStreams(app, { targets: () => new StreamTargets({ runtime, find }), clock, stop: stop.signal });
await app.listen({ host: '127.0.0.1', port: 0 });
const { port } = app.addresses()[0] as { port: number };

const sandbox = {
  metadata: { name: 'pod', uid: 'uid', namespace: 'default', attempt: 0 },
  hostname: 'pod',
  logDirectory: join(dir, 'logs'),
  labels: { 'io.kubernetes.pod.uid': 'uid' },
  annotations: {},
  hostNetwork: false,
};
const sandboxId = await runtime.runPodSandbox(sandbox);

async function runContainer(name: string, script: string, changes: object = {}): Promise<string> {
  const id = await runtime.createContainer(
    sandboxId,
    {
      metadata: { name, attempt: 0 },
      image: 'host',
      command: ['sh', '-c', script],
      args: [],
      workingDir: '',
      envs: [{ key: 'GREETING', value: 'hello' }],
      mounts: [],
      labels: { 'io.kubernetes.pod.uid': 'uid' },
      annotations: {},
      logPath: `${name}/0.log`,
      ...changes,
    },
    sandbox,
  );
  await runtime.startContainer(id);
  return id;
}

await runContainer('main', 'exec sleep 1000');
t.teardown(async () => {
  stop.abort();
  await app.close();
  await runtime.removePodSandbox(sandboxId);
  await runtime[Symbol.asyncDispose]();
  // The shims of killed containers may still write their last files.
  rmSync(dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
});

interface Client {
  readonly socket: WebSocket;
  /** The data received on a channel so far. */
  readonly text: (channel: number) => string;
  readonly closed: Promise<unknown>;
}

async function open(path: string, protocols: readonly string[] = ['v5.channel.k8s.io']): Promise<Client> {
  const socket = new WebSocket(`wss://127.0.0.1:${port}${path}`, [...protocols], { rejectUnauthorized: false });
  const received: Buffer[][] = [[], [], [], []];
  socket.on('message', (data: Buffer) => received[data[0] ?? 0]?.push(data.subarray(1)));
  const closed = once(socket, 'close');
  await once(socket, 'open');
  return { socket, text: (channel) => Buffer.concat(received[channel] ?? []).toString(), closed };
}

function execPath(command: readonly string[], options = 'output=1&error=1', container = 'main'): string {
  const words = command.map((word) => `&command=${encodeURIComponent(word)}`).join('');
  return `/exec/default/pod/${container}?${options}${words}`;
}

function statusOf(client: Client): Record<string, unknown> {
  return JSON.parse(client.text(3)) as Record<string, unknown>;
}

/** Pids of processes that have `entry` in their environment. */
function processesWith(entry: string): readonly string[] {
  return readdirSync('/proc').filter((pid) => {
    try {
      return /^\d+$/u.test(pid) && readFileSync(`/proc/${pid}/environ`, 'latin1').split('\0').includes(entry);
    } catch {
      return false;
    }
  });
}

/** The answer to a request for an upgrade that is refused. */
async function refusal(
  path: string,
  headers: Readonly<Record<string, string>>,
  method = 'GET',
): Promise<{ status: number; text: string }> {
  const call = request({ host: '127.0.0.1', port, path, method, headers, rejectUnauthorized: false });
  call.end();
  const [message] = (await once(call, 'response')) as [AsyncIterable<Buffer> & { statusCode: number }];
  let text = '';
  for await (const chunk of message) text += chunk.toString();
  return { status: message.statusCode, text };
}

const webSocketHeaders = {
  connection: 'Upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': 'AAAAAAAAAAAAAAAAAAAAAA==',
  'sec-websocket-protocol': 'v5.channel.k8s.io',
};

await t.test('exec: streams, environment, working directory and exit code', async (t) => {
  const client = await open(
    execPath(['sh', '-c', 'echo $GREETING $POD_IP; [ "$PWD" = "$NARU_ROOT" ]; echo $? >&2; exit 42']),
  );
  await client.closed;
  t.match(client.text(1), /^hello 127\.99\.2\.\d+\n$/u);
  t.equal(client.text(2), '0\n');
  t.match(statusOf(client), {
    status: 'Failure',
    reason: 'NonZeroExitCode',
    details: { causes: [{ reason: 'ExitCode', message: '42' }] },
  });
  const fine = await open(execPath(['true']), ['v4.channel.k8s.io', 'v3.channel.k8s.io']);
  await fine.closed;
  t.equal(fine.socket.protocol, 'v4.channel.k8s.io', "the client's first choice");
  t.equal(fine.text(3), '{"metadata":{},"status":"Success"}');
  const missing = await open(execPath(['no-such-program']));
  await missing.closed;
  t.match(statusOf(missing), { status: 'Failure', message: /"no-such-program": executable file not found in \$PATH/u });
});

await t.test("exec: the subprotocol and the bytes of the status are upstream's", async (t) => {
  const path = execPath(['sh', '-c', 'exit 3 >&2']);
  const failure = 'command terminated with non-zero exit code:';
  const status = (message: string): string =>
    `{"metadata":{},"status":"Failure","message":"${failure} ${message} exit code 3","reason":"NonZeroExitCode","details":{"causes":[{"reason":"ExitCode","message":"3"}]}}`;
  const plain = `${failure} error executing command [sh -c exit 3 >&2], exit code 3`;
  for (const [offered, expected] of [
    [['v4.channel.k8s.io'], status(String.raw`error executing command [sh -c exit 3 \u003e\u00262],`)],
    [['v4.channel.k8s.io', 'v5.channel.k8s.io'], status('command terminated with')],
    [['v3.channel.k8s.io', 'channel.k8s.io', 'v4.channel.k8s.io'], plain],
    [[], plain],
  ] as const) {
    const client = await open(path, offered);
    await client.closed;
    t.equal(client.text(3), expected, offered.join(' '));
  }
  t.match(await refusal(path, { ...webSocketHeaders, 'sec-websocket-protocol': 'other' }), { status: 403 });
});

await t.test('a resize message may have its names in lower case, as that of client-node', async (t) => {
  for (const message of ['{"Width":90,"Height":30}', '{"width":90,"height":30}'])
    t.strictSame(parseSize(Buffer.from(message)), { width: 90, height: 30 });
});

await t.test('exec: protocols before v4, in bytes and in base64', async (t) => {
  const fine = await open(execPath(['echo', 'said']), ['channel.k8s.io']);
  await fine.closed;
  t.same([fine.text(1), fine.text(2), fine.text(3)], ['said\n', '', ''], 'success sends no status');
  const failed = await open(execPath(['sh', '-c', 'exit 42']), ['channel.k8s.io']);
  await failed.closed;
  t.equal(
    failed.text(3),
    'command terminated with non-zero exit code: error executing command [sh -c exit 42], exit code 42',
  );
  for (const [protocol, last] of [
    ['base64.channel.k8s.io', []],
    ['v4.base64.channel.k8s.io', ['3']],
  ] as const) {
    const path = execPath(['sh', '-c', 'read line; echo "$line"'], 'input=1&output=1');
    const socket = new WebSocket(`wss://127.0.0.1:${port}${path}`, [protocol], { rejectUnauthorized: false });
    const said: string[] = [];
    socket.on('message', (data: Buffer, isBinary) => said.push(`${isBinary ? 'binary' : ''}${data.toString()}`));
    await once(socket, 'open');
    socket.send(`0${Buffer.from('žluťoučký\n').toString('base64')}`);
    await once(socket, 'close');
    t.same(said.slice(0, 2), ['1', `1${Buffer.from('žluťoučký\n').toString('base64')}`], protocol);
    t.same(
      said.slice(2).map((each) => each[0]),
      last,
    );
  }
});

await t.test('exec: stdin larger than the buffers is delivered, and v5 closes it', async (t) => {
  const client = await open(execPath(['sh', '-c', 'sleep 0.2; md5sum; wc -c </dev/null'], 'input=1&output=1'));
  const chunk = Buffer.concat([Buffer.of(0), Buffer.alloc(64 * 1024, 'x')]);
  for (let i = 0; i < 100; i++) client.socket.send(chunk);
  client.socket.send(Buffer.of(255, 0));
  await client.closed;
  t.match(statusOf(client), { status: 'Success' });
  t.match(client.text(1), /^[0-9a-f]{32} {2}-\n0\n$/u);
});

await t.test('exec: a client whose input is not read gets pongs, and its input arrives whole', async (t) => {
  const gate = join(dir, 'input-gate');
  const client = await open(
    execPath(['sh', '-c', `until [ -e ${gate} ]; do sleep 0.02; done; wc -c`], 'input=1&output=1'),
  );
  let pongs = 0;
  client.socket.on('pong', () => pongs++);
  for (let i = 0; i < 160; i++) client.socket.send(Buffer.alloc(1 + 32_768));
  client.socket.send(Buffer.of(255, 0));
  await eventually(async () => {
    await clock.advance(READ_AHEAD_MS);
    return pongs >= 2;
  });
  writeFileSync(gate, '');
  await client.closed;
  t.equal(client.text(1), `${160 * 32_768}\n`);
});

await t.test('exec: pongs are interleaved with long output, so that a slow reader does not time out', async (t) => {
  const socket = new WebSocket(`wss://127.0.0.1:${port}${execPath(['head', '-c', '1000000', '/dev/zero'])}`, {
    rejectUnauthorized: false,
  });
  let [sincePong, longest] = [0, 0];
  socket.on('message', ({ length }: Buffer) => (longest = Math.max(longest, (sincePong += length))));
  socket.on('pong', () => (sincePong = 0));
  await once(socket, 'close');
  t.ok(longest > 0 && longest < 300_000, `${longest} bytes without a pong`);
});

await t.test('exec: endless output is streamed until the client disconnects', async (t) => {
  const mark = `MARK=${dir}/yes`;
  const client = await open(execPath(['env', mark, 'yes'], 'output=1'));
  await eventually(() => client.text(1).length >= 100_000);
  t.equal(processesWith(mark).length, 1);
  client.socket.terminate();
  await eventually(() => processesWith(mark).length === 0);
});

await t.test('exec: a disconnect kills the command and its children', async (t) => {
  const mark = `MARK=${dir}/sleep`;
  const client = await open(execPath(['sh', '-c', `export '${mark}'; setsid sleep 500 & exec sleep 501`]));
  const before = await eventually(() => {
    const found = processesWith(mark);
    if (found.length < 1) throw new Error('not begun');
    return found;
  });
  t.ok(before.length > 0);
  client.socket.terminate();
  await eventually(() => {
    if (processesWith(mark).length > 0) throw new Error('still there');
  });
});

await t.test('exec: a terminal is resized, and reports the exit code', async (t) => {
  const client = await open(execPath(['sh'], 'input=1&output=1&error=1&tty=1'));
  const say = (line: string): void => client.socket.send(Buffer.concat([Buffer.of(0), Buffer.from(line)]));
  client.socket.send(Buffer.concat([Buffer.of(4), Buffer.from('{"Width":101,"Height":41}')]));
  client.socket.send(Buffer.concat([Buffer.of(4), Buffer.from('nonsense')]));
  await eventually(() => {
    say('stty size\n');
    if (!client.text(1).includes('41 101')) throw new Error(`no size yet: ${client.text(1)}`);
  });
  say('tty; exit 7\n');
  await client.closed;
  t.match(client.text(1), /\/dev\/pts\/\d+/u);
  t.equal(client.text(2), '', 'a terminal has no stderr');
  t.match(statusOf(client), { details: { causes: [{ message: '7' }] } });
});

await t.test('attach: only new output is sent, by stream, until the container exits', async (t) => {
  const gate = join(dir, 'gate');
  await runContainer('talker', `echo early; while ! [ -e ${gate} ]; do sleep 0.05; done; echo out; echo err >&2`);
  await eventually(() => {
    if (!readFileSync(join(dir, 'logs', 'talker', '0.log'), 'utf8').includes('early')) throw new Error('no log yet');
  });
  const client = await open('/attach/default/pod/talker?output=1&error=1&input=1');
  await once(client.socket, 'message');
  const touch = await open(execPath(['touch', gate]));
  await touch.closed;
  await client.closed;
  t.equal(client.text(1), 'out\n');
  t.equal(client.text(2), 'err\n');
  t.match(statusOf(client), { status: 'Success' });
});

await t.test('attach: prompts without a newline are sent, and stdinOnce closes stdin', async (t) => {
  await runContainer('reader', 'while printf "> "; read -r line; do echo "got $line"; done; echo over', {
    stdin: true,
    stdinOnce: true,
  });
  const client = await open('/attach/default/pod/reader?output=1&error=1&input=1');
  const say = (line: string): void => client.socket.send(Buffer.concat([Buffer.of(0), Buffer.from(line)]));
  say('one\n');
  await eventually(() => {
    if (!client.text(1).endsWith('got one\n> ')) throw new Error(JSON.stringify(client.text(1)));
  });
  say('two\n');
  client.socket.send(Buffer.of(255, 0));
  await client.closed;
  t.match(client.text(1), /got two\n> over\n$/u);
  t.match(statusOf(client), { status: 'Success' });
});

await t.test('attach: without stdinOnce, stdin stays open for the next client', async (t) => {
  await runContainer('patient', 'while read -r line; do echo "got $line"; done', { stdin: true });
  for (const word of ['one', 'two']) {
    const client = await open('/attach/default/pod/patient?output=1&input=1');
    client.socket.send(Buffer.concat([Buffer.of(0), Buffer.from(`${word}\n`)]));
    await eventually(() => {
      if (!client.text(1).includes(`got ${word}\n`)) throw new Error(JSON.stringify(client.text(1)));
    });
    client.socket.send(Buffer.of(255, 0));
    client.socket.close();
    await client.closed;
  }
  t.pass();
});

await t.test('a resize that precedes the terminal is applied later', async (t) => {
  const file = join(dir, 'late-tty');
  const terminal = new TerminalResizer(file, () => false);
  terminal.resize({ width: 80, height: 24 });
  terminal.resize({ width: 99, height: 33 });
  // stty sets the rows and the columns with separate calls, so wait for both.
  const script = `tty >${file}; until stty size | grep -vw 0; do sleep 0.02; done`;
  const child = spawn('script', ['-q', '-e', '-c', script, '/dev/null'], { stdio: ['pipe', 'pipe', 'ignore'] });
  let text = '';
  child.stdout.on('data', (chunk: Buffer) => (text += chunk.toString()));
  await once(child, 'close');
  t.match(text, /33 99/u);
});

await t.test('attach: a container with a terminal', async (t) => {
  await runContainer('terminal', 'exec sh', { stdin: true, tty: true });
  const client = await open('/attach/default/pod/terminal?output=1&input=1&tty=1');
  client.socket.send(Buffer.concat([Buffer.of(4), Buffer.from('{"Width":99,"Height":33}')]));
  const say = (line: string): void => client.socket.send(Buffer.concat([Buffer.of(0), Buffer.from(line)]));
  await eventually(() => {
    say('stty size\n');
    if (!client.text(1).includes('33 99')) throw new Error(`no size yet: ${client.text(1)}`);
  });
  say('exit\n');
  await client.closed;
  t.match(statusOf(client), { status: 'Success' });
});

await t.test('SPDY: exec, with input, output, errors and the exit code', async (t) => {
  const path = execPath(['sh', '-c', 'cat; echo err >&2; exit 5'], 'input=1&output=1&error=1');
  const client = await SpdyClient.open(port, path, ['v5.channel.k8s.io', 'v4.channel.k8s.io']);
  t.equal(client.protocol, 'v4.channel.k8s.io');
  for (const [i, streamType] of ['error', 'stdin', 'stdout', 'stderr'].entries())
    await client.openStream(2 * i + 1, { streamType });
  const input = Buffer.alloc(300_000, 'naru ');
  for (let at = 0; at < input.length; at += 30_000) client.write(3, input.subarray(at, at + 30_000));
  client.write(3, Buffer.alloc(0), true);
  await client.closed;
  t.ok(client.frames.stream(5).bytes.equals(input));
  t.equal(client.frames.stream(7).bytes.toString(), 'err\n');
  t.match(JSON.parse(client.frames.stream(1).bytes.toString()), {
    reason: 'NonZeroExitCode',
    details: { causes: [{ message: '5' }] },
  });
});

await t.test('SPDY: input that arrives before the program has started is kept, and so is its end', async (t) => {
  const client = await SpdyClient.open(port, execPath(['cat'], 'input=1&output=1'), ['v4.channel.k8s.io']);
  await client.openStream(1, { streamType: 'error' });
  await client.openStream(3, { streamType: 'stdin' });
  client.write(3, Buffer.from('word'), true);
  await client.openStream(5, { streamType: 'stdout' });
  await client.closed;
  t.equal(client.frames.stream(5).bytes.toString(), 'word');
  t.match(JSON.parse(client.frames.stream(1).bytes.toString()), { status: 'Success' });
});

await t.test('SPDY: a program that exits without reading a large input ends the session', async (t) => {
  const client = await SpdyClient.open(port, execPath(['echo', 'done'], 'input=1&output=1'), ['v4.channel.k8s.io']);
  for (const [i, streamType] of ['error', 'stdin', 'stdout'].entries())
    await client.openStream(2 * i + 1, { streamType });
  for (let i = 0; i < 300; i++) client.write(3, Buffer.alloc(32_768));
  await client.closed;
  t.equal(client.frames.stream(5).bytes.toString(), 'done\n');
  t.match(JSON.parse(client.frames.stream(1).bytes.toString()), { status: 'Success' });
});

await t.test('attach: a client that requests only stdin stays attached until the container exits', async (t) => {
  const id = await runContainer('reader', 'read word; test "$word" = word && exit 9', { stdin: true });
  const client = await SpdyClient.open(port, '/attach/default/pod/reader?input=1', ['v4.channel.k8s.io']);
  await client.openStream(1, { streamType: 'error' });
  await client.openStream(3, { streamType: 'stdin' });
  client.write(3, Buffer.from('word\n'));
  await client.closed;
  t.match(await runtime.containerStatus(id), { state: 'CONTAINER_EXITED', exitCode: 9 });
});

await t.test('port-forward: a server that closes first ends the connection', async (t) => {
  const { ip = '' } = (await runtime.listPodSandbox())[0] ?? {};
  const server = createServer((socket) => socket.once('data', (name) => socket.end(`bye ${name.toString()}`)));
  await once(server.listen(0, ip), 'listening');
  t.teardown(() => void server.close());
  const { port: podPort } = server.address() as AddressInfo;

  const spdy = await SpdyClient.open(port, '/portForward/default/pod', ['portforward.k8s.io']);
  const headers = { port: String(podPort), requestID: '0' };
  await spdy.openStream(1, { ...headers, streamType: 'data' });
  // This data arrives before the pair of streams is complete.
  spdy.write(1, Buffer.from('spdy'));
  await spdy.openStream(3, { ...headers, streamType: 'error' });
  await eventually(() => spdy.frames.stream(1).ended && spdy.frames.stream(3).ended);
  t.equal(spdy.frames.stream(1).bytes.toString(), 'bye spdy');
  t.equal(spdy.frames.stream(3).bytes.length, 0);
  spdy.write(1, Buffer.alloc(0), true);

  const channels = await open(`/portForward/default/pod?port=${podPort}`, ['v4.channel.k8s.io']);
  channels.socket.send(Buffer.from('\0channels'));
  await channels.closed;
  t.match(channels.text(0), /bye channels$/u);
});

await t.test('port-forward on channels carries data, and reports a refused connection', async (t) => {
  const { ip = '' } = (await runtime.listPodSandbox())[0] ?? {};
  const server = createServer((socket) => socket.pipe(socket));
  server.listen(0, ip);
  await once(server, 'listening');
  const { port: podPort } = server.address() as AddressInfo;
  const client = await open(`/portForward/default/pod?port=${podPort}`, ['v4.channel.k8s.io']);
  const portBytes = Buffer.of(podPort & 0xff, podPort >> 8).toString();
  client.socket.send(Buffer.concat([Buffer.of(0), Buffer.from('ping')]));
  await eventually(() => {
    if (client.text(0) !== `${portBytes}ping`) throw new Error(JSON.stringify(client.text(0)));
  });
  t.equal(client.text(1), portBytes);
  client.socket.close();
  server.close();
  await once(server, 'close');
  const refused = await open(`/portForward/default/pod?port=${podPort}`, ['v4.channel.k8s.io']);
  await refused.closed;
  t.match(refused.text(1), /error forwarding port \d+ to pod default\/pod: connect ECONNREFUSED/u);
});

await t.test('SPDY: the dictionary is that of draft 3', (t) => {
  const dictionary = spdyDictionary();
  // Zlib knows a dictionary by its Adler-32; clients' streams name this one.
  const stream = deflateSync('', { dictionary });
  t.equal(dictionary.length, 1423);
  t.equal(stream.readUInt32BE(2).toString(16), 'e3c6a7c2');
  t.end();
});

await t.test('port-forward reassembles frames of any size, and reports a refused connection', slow, async (t) => {
  const { ip = '' } = (await runtime.listPodSandbox())[0] ?? {};
  const server = createServer({ allowHalfOpen: true }, (socket) => socket.pipe(socket));
  server.listen(0, ip);
  await once(server, 'listening');
  const { port: podPort } = server.address() as AddressInfo;
  const handshake = request({
    host: '127.0.0.1',
    port,
    path: '/portForward/default/pod',
    headers: { ...webSocketHeaders, 'sec-websocket-protocol': portForwardTunnel },
    rejectUnauthorized: false,
  });
  handshake.end();
  const [answer, upgraded] = (await once(handshake, 'upgrade')) as [IncomingMessage, Socket];
  t.equal(answer.headers['sec-websocket-protocol'], portForwardTunnel);
  upgraded.destroy();
  const frames = new SpdyFrames();
  using session = new SpdySession({
    onStream: startForwarding({ connect: portsAt(ip), podName: 'default/pod' }),
    send(bytes) {
      frames.receive(bytes);
      return undefined;
    },
  });
  const synStream = async (id: number, streamType: string, toPort: number, requestID: string): Promise<Buffer> =>
    await frames.synStream(id, { streamType, port: String(toPort), requestID });
  const data = (id: number, flags: number, payload: Buffer): Buffer => frames.data(id, payload, flags === 1);
  const stream = (id: number): ReturnType<SpdyFrames['stream']> => frames.stream(id);
  const ended = async (...ids: readonly number[]): Promise<void> =>
    await eventually(() => {
      for (const id of ids) if (!stream(id).ended) throw new Error(`stream ${id} is open`);
    });
  const payload = Buffer.alloc(3_000_000, 'naru ');
  const bytes = Buffer.concat([
    await synStream(1, 'error', podPort, '0'),
    data(1, 1, Buffer.alloc(0)),
    await synStream(3, 'data', podPort, '0'),
    ...Array.from({ length: 30 }, (_, i) => data(3, 0, payload.subarray(i * 100_000, (i + 1) * 100_000))),
    data(3, 1, Buffer.alloc(0)),
  ]);
  for (let at = 0, size = 1; at < bytes.length; at += size, size = Math.min(size * 2, 100_001))
    await session.receive(bytes.subarray(at, at + size));
  await ended(1, 3);
  t.ok(stream(3).bytes.equals(payload), 'all data is echoed');
  t.equal(stream(1).bytes.length, 0);
  server.close();
  await once(server, 'close');
  await session.receive(
    Buffer.concat([
      await synStream(5, 'error', podPort, '1'),
      data(5, 1, Buffer.alloc(0)),
      await synStream(7, 'data', podPort, '1'),
    ]),
  );
  await ended(5, 7);
  t.match(stream(5).bytes.toString(), /error forwarding port \d+ to pod default\/pod: connect ECONNREFUSED/u);
  await t.rejects(session.receive(Buffer.from('GET / HTTP/1.1\r\n\r\n')), { message: /SPDY/u });
});

await t.test('invalid requests are rejected before the upgrade', async (t) => {
  const cases: readonly [string, Readonly<Record<string, string>>, number, RegExp][] = [
    [execPath(['true'], 'output=1', 'other'), webSocketHeaders, 500, /container not found \("other"\)/u],
    ['/exec/default/other/main?output=1&command=true', webSocketHeaders, 404, /pod does not exist/u],
    ['/exec/default/pod/main?output=1', webSocketHeaders, 400, /at least one command/u],
    [execPath(['true'], 'x=1'), webSocketHeaders, 400, /at least 1 of stdin, stdout, stderr/u],
    [execPath(['true']), {}, 400, /Upgrade request required/u],
    [execPath(['true']), { connection: 'Upgrade', upgrade: 'SPDY/3.1' }, 403, /unable to negotiate protocol/u],
    [execPath(['true']), { connection: 'Upgrade', upgrade: 'h2c' }, 400, /unsupported protocol h2c/u],
    ['/portForward/default/pod', webSocketHeaders, 400, /query parameter "port" is required/u],
    ['/portForward/default/pod?port=x', webSocketHeaders, 400, /invalid port "x"/u],
  ];
  for (const [path, headers, status, text] of cases) {
    const answer = await refusal(path, headers);
    t.equal(answer.status, status, path);
    t.match(answer.text, text);
  }
});

await t.test('an upgrade that is pipelined behind another request is answered after it', async (t) => {
  const socket = connectTls({ host: '127.0.0.1', port, rejectUnauthorized: false });
  t.teardown(() => socket.destroy());
  let received = '';
  socket.setEncoding('latin1').on('data', (text: string) => (received += text));
  const headers = [
    'host: node-1',
    'connection: upgrade',
    'upgrade: websocket',
    'sec-websocket-version: 13',
    `sec-websocket-key: ${'A'.repeat(22)}==`,
    'sec-websocket-protocol: v4.channel.k8s.io',
  ];
  socket.write(
    `GET /absent HTTP/1.1\r\nhost: node-1\r\n\r\nGET ${execPath(['echo', 'ran'])} HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n`,
  );
  await eventually(() => received.includes('ran\n'));
  t.same(received.match(/HTTP\/1.1 \d+/gu), ['HTTP/1.1 404', 'HTTP/1.1 101']);
});

await t.test('hollow pods reject exec and port-forward with an explanation', async (t) => {
  const hollow = new HollowStreamTargets({ runtime, find });
  await t.rejects(hollow.container({ namespace: 'default', pod: 'pod', container: 'main' }), {
    status: 400,
    message: /hollow pods have no processes/u,
  });
  await t.rejects(hollow.ports('default', 'pod'), { status: 400, message: /hollow/u });
});

await t.test('stopping the kubelet closes its streams', async () => {
  const client = await open(execPath(['sleep', '400']));
  stop.abort();
  await client.closed;
});
