// The proxy's timeouts and limits. They depend on the kernel's buffers, so sockets are real. The clock is virtual unless noted,
// and moves only after the socket event that shows a timer to be armed, or while no other timer can end the exchange.
import { once } from 'node:events';
import { constants } from 'node:http2';
import { connect, createServer, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { eventually, VirtualClock } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import * as limits from '../src/proxy/limits.ts';
import { accept, cannedBackend, http2Request, Peer, TestProxy, type TestRoute } from './proxy-fixture.ts';

const ok = 'HTTP/1.1 200 OK|';
const upgrade = 'connection: upgrade|upgrade: websocket||';

/** A proxy with a route to a backend that the test operates. */
async function setUp(t: Test, route: TestRoute = {}, options: Parameters<typeof TestProxy.start>[0] = {}) {
  const clock = new VirtualClock();
  const proxy = await TestProxy.start({ clock, ...options });
  t.teardown(async () => await proxy[Symbol.asyncDispose]());
  const backend = createServer();
  const port = await proxy.listen(backend);
  const host = proxy.route([port], route);
  const begin = async (method = 'GET', rest = '|') => {
    const client = proxy.open(`${method} / HTTP/1.1|host: ${host}|${rest}`);
    return { client, pod: await accept(backend) };
  };
  /** Advances the clock in steps until the promise resolves, and returns the time that took. */
  const timeUntil = async (promise: Promise<unknown>, stepMs: number): Promise<number> => {
    const startMs = clock.monotonic();
    let isDone = false;
    void promise.then(() => (isDone = true));
    await eventually(async () => isDone || (await clock.advance(stepMs), false));
    return clock.monotonic() - startMs;
  };
  return { clock, proxy, backend, port, host, begin, timeUntil };
}

await t.test('silent connections and incomplete heads are closed, in real time', slow, async (t) => {
  await using proxy = await TestProxy.start({ idleTimeoutMs: 300 });
  const tls = (protocol: string): Peer =>
    new Peer(
      connectTls({ host: '127.0.0.1', port: proxy.tlsPort, rejectUnauthorized: false, ALPNProtocols: [protocol] }),
    );
  const head = 'GET / HTTP/1.1|host: a|';
  const [incomplete, idle] = [proxy.open(head), proxy.open(`${head}|`)];
  await Promise.all(
    [tls('h2'), tls('http/1.1'), tls('http/1.1').send(`${head}|`)].map(async ({ closed }) => await closed),
  );
  t.match(await incomplete.closed, /^HTTP\/1.1 408 /u);
  t.match(await idle.closed, /^HTTP\/1.1 40[48] /u);
});

await t.test(
  'an HTTP/2 connection has a stream limit, and is closed once it has had no stream for a while',
  async (t) => {
    const { clock, proxy, backend, host, timeUntil } = await setUp(t, { transport: { readTimeoutMs: 0 } });
    const session = proxy.session();
    const closed = new Promise((resolve) => session.once('close', resolve));
    t.match(await once(session, 'remoteSettings'), [{ maxConcurrentStreams: limits.STREAMS_MAX }]);
    const result = http2Request(session, { ':authority': host });
    const pod = await accept(backend);
    await clock.advance(10 * limits.CLIENT_IDLE_TIMEOUT_MS);
    pod.send(`${ok}content-length: 0||`);
    t.match(await result, { status: 200 });
    t.ok((await timeUntil(closed, 5000)) >= limits.CLIENT_IDLE_TIMEOUT_MS);
  },
);

await t.test('a stalled upload gets 408, and a slow one goes on', async (t) => {
  const { clock, proxy, backend, host, begin } = await setUp(t);
  const { client, pod } = await begin('POST', 'content-length: 100||');
  for (const part of ['one', 'two', 'three']) {
    await clock.advance(limits.CLIENT_STALL_TIMEOUT_MS - 1);
    client.send(part);
    await pod.until(new RegExp(`${part}$`, 'u'));
  }
  await clock.advance(limits.CLIENT_STALL_TIMEOUT_MS);
  t.match(await client.closed, /^HTTP\/1.1 408 /u);
  await pod.closed;

  const stream = proxy.session().request({ ':authority': host, ':method': 'POST', 'content-length': 100 });
  const closed = new Promise((resolve) => stream.once('close', resolve));
  const [response, ended] = [once(stream, 'response'), once(stream, 'end')];
  stream.resume().write('ab');
  await (await accept(backend)).until(/ab$/u);
  await clock.advance(limits.CLIENT_STALL_TIMEOUT_MS);
  t.match((await response)[0], { ':status': 408 });
  await ended;
  await clock.advance(limits.TIMED_OUT_CLOSE_MS);
  await closed;
  t.equal(stream.rstCode, constants.NGHTTP2_NO_ERROR);
});

await t.test('a client that does not read is disconnected', slow, async (t) => {
  const { proxy, backend, host, begin, timeUntil } = await setUp(t, { transport: { readTimeoutMs: 0 } });
  const response = `${ok}|${'x'.repeat(32 << 20)}`;
  const { client, pod } = await begin();
  client.socket.pause();
  t.ok((await timeUntil(pod.send(response).closed, 10_000)) >= limits.CLIENT_STALL_TIMEOUT_MS);
  const session = proxy.session();
  session.request({ ':authority': host }).on('error', () => undefined);
  t.ok((await timeUntil((await accept(backend)).send(response).closed, 10_000)) >= limits.CLIENT_STALL_TIMEOUT_MS);
  await new Promise((resolve) => session.settings({ initialWindowSize: 0 }, resolve));
  const own = session.request({ ':authority': 'unknown.test' }).on('error', () => undefined);
  await timeUntil(new Promise((resolve) => own.once('close', resolve)), 10_000);
  t.equal(own.rstCode, constants.NGHTTP2_INTERNAL_ERROR, "also if the response is the proxy's own");
});

await t.test('the read timeout applies to the head and between two reads', async (t) => {
  const { clock, begin } = await setUp(t, { transport: { readTimeoutMs: 3000 } });
  const silent = await begin();
  await clock.advance(3000);
  t.match(await silent.client.until(/\n$/u), /^HTTP\/1.1 504 /u);
  const { client, pod } = await begin();
  for (const part of [`${ok}content-length: 9||a`, 'b', 'c']) {
    await clock.advance(2999);
    pod.send(part);
    await client.until(new RegExp(`${part.at(-1)}$`, 'u'));
  }
  await clock.advance(3000);
  t.match(await client.closed, /\|\|abc$/u);
});

await t.test('the send timeout applies to a backend that does not read', async (t) => {
  const { begin, timeUntil } = await setUp(t, { transport: { sendTimeoutMs: 10, readTimeoutMs: 0 } });
  const { client, pod } = await begin('POST', `content-length: ${1 << 30}||`);
  pod.socket.pause();
  client.socket.write(Buffer.alloc(32 << 20));
  await timeUntil(client.until(/\n$/u), 10);
  t.match(client.received, /^HTTP\/1.1 504 /u);
});

await t.test('the connect timeout covers the TLS handshake', async (t) => {
  const { clock, proxy, backend, host } = await setUp(t, { protocol: 'https', transport: { connectTimeoutMs: 700 } });
  const response = proxy.http1(host);
  await once(backend, 'connection');
  await clock.advance(700);
  t.match(await response, /^HTTP\/1.1 502 .*failed to connect/u);
});

await t.test('the request timeout spans retries, and the backend request timeout does not', async (t) => {
  for (const [transport, leftMs] of [
    [{ requestTimeoutMs: 1000 }, 400],
    [{ backendRequestTimeoutMs: 1000 }, 1000],
  ] as const) {
    const { clock, proxy, backend, port } = await setUp(t);
    const second = createServer();
    const response = proxy.http1(proxy.route([port, await proxy.listen(second)], { transport }));
    const first = await accept(backend);
    await clock.advance(600);
    first.socket.destroy();
    await accept(second);
    await clock.advance(leftMs);
    t.match(await response, /^HTTP\/1.1 504 /u);
    await eventually(() => proxy.logs.some(({ status, ms }) => status === 504 && ms === 600 + leftMs));
  }
});

await t.test('a body over the limit gets 413, and never reaches the backend complete', async (t) => {
  const { clock, proxy, host, begin } = await setUp(t, { transport: { bodyBytesMax: 4 } });
  t.match(await proxy.http1(host, 'POST /', 'expect: 100-continue|content-length: 5||'), /^HTTP\/1.1 413 /u);
  const { client, pod } = await begin('POST', 'transfer-encoding: chunked||4|1234|');
  await pod.until(/1234\|$/u);
  t.match(await client.send('1|5|').until(/\n$/u), /^HTTP\/1.1 413 /u);
  t.match(await pod.closed, /1234\|$/u);
  await clock.advance(limits.LINGER_TIMEOUT_MS);
  await client.closed;
  const exact = await begin('POST', 'expect: 100-continue|content-length: 4||');
  await exact.client.until(/^HTTP\/1.1 100 /u);
  exact.client.send('1234');
  t.match(await exact.pod.until(/1234$/u), /content-length: 4\|/u);
});

await t.test('an idle tunnel is closed', async (t) => {
  for (const readTimeoutMs of [undefined, 5000]) {
    const { clock, begin } = await setUp(t, { transport: { readTimeoutMs, requestTimeoutMs: 1000 } });
    const timeoutMs = readTimeoutMs ?? limits.TUNNEL_IDLE_TIMEOUT_MS;
    const { client, pod } = await begin('GET', upgrade);
    pod.send('HTTP/1.1 101 Switching Protocols|upgrade: websocket||');
    await client.until(/\|\|/u);
    // In one step, since `advance` would run the pool's sweep every 2 s for an hour.
    const pass = async (ms: number): Promise<void> => {
      await clock.settle();
      clock.stall(ms);
      await clock.advance(0);
    };
    for (const [from, to] of [
      [client, pod],
      [pod, client],
    ] as const) {
      await pass(timeoutMs - 1);
      from.send('ping');
      await to.until(/ping/u);
    }
    await pass(timeoutMs);
    t.match(await Promise.all([client.closed, pod.closed]), [/ping$/u, /ping$/u]);
  }
});

await t.test('an endpoint at its limit gets no more requests, and idle connections are closed', async (t) => {
  const { clock, proxy, port, host, begin } = await setUp(t, {}, { requestsMax: 2 });
  const busy = [await begin(), await begin()];
  t.match(await proxy.http1(host), /^HTTP\/1.1 503 .*too many requests in flight/u);
  const other = await proxy.listen(cannedBackend(`${ok}|`));
  t.match(await proxy.http1(proxy.route([port, other])), /^HTTP\/1.1 200 /u);
  for (const { client, pod } of busy) {
    pod.send(`${ok}content-length: 0||`);
    await client.until(/\|\|/u);
  }
  await clock.advance(2 * limits.BACKEND_IDLE_TIMEOUT_MS);
  await Promise.all(busy.map(async ({ pod }) => await pod.closed));
});

await t.test('idle backend connections and pipelined requests are bounded', slow, async (t) => {
  const { proxy, host, begin } = await setUp(t);
  const all = [];
  for (let i = 0; i <= limits.IDLE_CONNECTIONS_MAX; i++) all.push(await begin());
  for (const { pod } of all) pod.send(`${ok}content-length: 0||`);
  await Promise.race(all.map(async ({ pod }) => await pod.closed));
  t.equal(await proxy.open(`GET / HTTP/1.1|host: ${host}||`.repeat(limits.PIPELINED_MAX + 2)).closed, '');
});

await t.test('a closed listener finishes its requests, within a time limit', slow, async (t) => {
  const { clock, proxy, begin } = await setUp(t);
  const [quick, stuck, tunnel] = [await begin(), await begin(), await begin('GET', upgrade)];
  const session = proxy.session();
  await once(session, 'remoteSettings');
  const closed = proxy.closeListeners();
  await tunnel.client.closed;
  quick.pod.send(`${ok}content-length: 2||ok`);
  t.match(await quick.client.closed, /ok$/u);
  await clock.advance(limits.DRAIN_TIMEOUT_MS);
  await closed;
  t.equal(await stuck.client.closed, '');
});

await t.test('a connection is closed if its ClientHello stalls, is cut off, or is plain HTTP', async (t) => {
  const { proxy, timeUntil } = await setUp(t);
  const open = (): Socket => connect(proxy.tlsPort, '127.0.0.1');
  const start = Buffer.of(22, 3, 1, 1, 0, 1);
  t.equal(await new Peer(open().end(start)).closed, '');
  t.match(await new Peer(open()).send('GET / HTTP/1.1||').closed, /^HTTP\/1.0 400 .*HTTP request to an HTTPS server/su);
  const stalled = open();
  stalled.write(start);
  t.ok((await timeUntil(new Peer(stalled).closed, limits.HEAD_TIMEOUT_MS / 4)) >= limits.HEAD_TIMEOUT_MS);
});
