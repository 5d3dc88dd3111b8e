import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { GrpcStatusError } from '../src/errors.ts';
import { GrpcClient } from '../src/grpc/grpc-client.ts';
import { GrpcServer } from '../src/grpc/grpc-server.ts';
import { probeGrpc } from '../src/probe/grpc-probe.ts';

const directory = mkdtempSync(join(tmpdir(), 'naru-grpc-'));
t.teardown(() => rmSync(directory, { recursive: true, force: true }));
const path = join(directory, 'server.sock');
const service = { proto: 'plugin-registration-v1.proto', package: 'pluginregistration', name: 'Registration' };
const newClient = (): GrpcClient => new GrpcClient({ ...service, path, peer: 'plugin' });
const getInfo = async (client: GrpcClient, options = {}): Promise<{ readonly name: string }> =>
  await client.call('Registration', 'GetInfo', {}, options);
const never = async (): Promise<never> => await new Promise(() => {});

async function probe(server: Server, timeoutMs = 60_000): ReturnType<typeof probeGrpc> {
  if (!server.listening) await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return await probeGrpc({ host: '127.0.0.1', port, service: '', userAgent: 'kube-probe/1.36' }, timeoutMs);
}

await t.test('the first call after a restart of the server succeeds', async (t) => {
  using client = newClient();
  for (const name of ['a', 'b', 'c']) {
    await t.rejects(getInfo(client), { code: 'unavailable', message: /^plugin is down: GetInfo: /u });
    await t.rejects(getInfo(client), { message: `plugin is down: GetInfo: connect ENOENT ${path}` });
    await using _ = await GrpcServer.listen(path, service, { GetInfo: () => ({ name }) });
    t.match(await getInfo(client), { name });
  }
});

await t.test("a server's status is distinguished from a deadline, an abort and a lost connection", slow, async (t) => {
  let answer: () => Promise<object> | AsyncIterable<object> = never;
  const server = await GrpcServer.listen(path, service, { GetInfo: async () => await answer() });
  using client = newClient();
  const failure = async (call: Promise<unknown>): Promise<unknown> =>
    await call.catch((error: unknown) => ({ isStatus: error instanceof GrpcStatusError, error }));
  const timedOut = { isStatus: false, error: { code: 'deadline-exceeded', message: 'GetInfo: deadline exceeded' } };
  for (const options of [{ timeoutMs: 20 }, { signal: AbortSignal.timeout(200) }, { signal: AbortSignal.abort() }])
    t.match(await failure(getInfo(client, options)), timedOut);

  const status = { isStatus: true, error: { status: 2, message: '100% full: /dev/é' } };
  answer = async () => await Promise.reject(new Error(status.error.message));
  t.match(await failure(getInfo(client)), status, 'trailers only');
  answer = async function* () {
    yield await Promise.resolve({});
    throw new Error(status.error.message);
  };
  t.match(await failure(getInfo(client)), status, 'after a message');

  const lost = { isStatus: false, error: { code: 'unavailable' } };
  answer = async () => await Promise.resolve({ name: 'x'.repeat(5 << 20) });
  t.equal((await getInfo(client)).name.length, 5 << 20);
  answer = async () => await Promise.resolve({ name: 'x'.repeat(16 << 20) });
  t.match(await failure(getInfo(client)), lost, 'a message above the limit');

  answer = async function* () {
    yield {};
    await never();
  };
  const follow = async (onMessage: () => void): Promise<unknown> =>
    await failure(client.stream('Registration', 'GetInfo', {}, { timeoutMs: 0, onMessage }));
  t.match(await follow(() => client[Symbol.dispose]()), lost, 'the client is disposed');
  t.match(await follow(() => void server[Symbol.asyncDispose]()), lost, 'the server stops');
});

await t.test(
  'a probe sends its user agent, ignores proxy variables and reports a missing health service',
  async (t) => {
    const server = createHttp2Server();
    t.teardown(() => server.close());
    let userAgent: string | undefined;
    server.on('stream', (stream: ServerHttp2Stream, headers) => {
      userAgent = headers['user-agent'];
      stream.respond({ ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '12' }, { endStream: true });
    });
    const proxy = createServer((socket) => socket.destroy());
    t.teardown(() => proxy.close());
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    t.intercept(process, 'env', { value: { grpc_proxy: url, http_proxy: url } });
    t.same(await probe(server), {
      result: 'failure',
      output: 'error: this server does not implement the grpc health protocol (grpc.health.v1.Health): Check failed',
    });
    t.match(userAgent, /^kube-probe\/1\.36 /u);
  },
);

await t.test('a probe of a hung server times out and closes its socket', slow, async (t) => {
  const closed = Promise.withResolvers<unknown>();
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    // Writes fail only if the client has closed the socket, not if it has merely ended its side.
    socket.resume().on('end', () => {
      const writing = setInterval(() => socket.write('x'), 10);
      socket.on('close', () => clearInterval(writing));
    });
    socket.on('error', closed.resolve);
  });
  t.teardown(() => server.close());
  t.match(await probe(server, 1000), {
    output: /^timeout: failed to connect service "127\.0\.0\.1:\d+" within 1s: context deadline exceeded$/u,
  });
  await closed.promise;
});

await t.test('a call sends its deadline, and an error at the deadline is not taken for a final status', async (t) => {
  const timeouts: unknown[] = [];
  const server = createHttp2Server().on('stream', (stream: ServerHttp2Stream, headers) => {
    timeouts.push(headers['grpc-timeout']);
    // Blocking lets the answer arrive after the deadline, but before the client's timer has run.
    if (headers['grpc-timeout'] === '200m') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
    stream.respond({ ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '13' }, { endStream: true });
  });
  t.teardown(() => server.close());
  await once(server.listen(path), 'listening');
  using client = newClient();
  for (const options of [{}, { timeoutMs: 0 }, { timeoutMs: 120_000_000 }])
    await t.rejects(getInfo(client, options), { code: 'internal' });
  t.same(timeouts, ['120000m', undefined, '2000M']);
  await t.rejects(getInfo(client, { timeoutMs: 200 }), { code: 'deadline-exceeded' });
});
