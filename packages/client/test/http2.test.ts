import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { constants, createSecureServer, type Http2ServerRequest, type Http2ServerResponse } from 'node:http2';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import t, { type Test } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { pods } from '@naru/api';
import { RestClient, type RestClientOptions } from '@naru/client';
import { DynamicTls } from '@naru/component';
import { eventually, TestAuthority } from '@naru/testkit';

const authority = await TestAuthority.create('ca');
const issue = async (name: string): Promise<{ ca: string; cert: string; key: string }> => ({
  ca: authority.cert,
  ...(await authority.issue({ subject: [{ CN: [name] }], hosts: ['127.0.0.1'] })),
});
const tls = await issue('first');
const EVENT = `${JSON.stringify({ type: 'ADDED', object: { metadata: { name: 'a' } } })}\n`;

async function listen(test: Test, server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  test.teardown(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** By default, it sends a watch one event, and answers a call with the HTTP version. */
class TestServer {
  readonly sockets: TLSSocket[] = [];
  readonly watches: Http2ServerResponse[] = [];
  protocol = 'h2';
  port = 0;
  onCall = (request: Http2ServerRequest, response: Http2ServerResponse): unknown =>
    request.resume().on('end', () => response.end(request.httpVersion));
  readonly http = createSecureServer(
    {
      ...tls,
      requestCert: true,
      allowHTTP1: true,
      settings: { maxConcurrentStreams: 10 },
      ALPNCallback: ({ protocols }) => (protocols.includes(this.protocol) ? this.protocol : 'http/1.1'),
    },
    (request, response) => {
      if (request.url.includes('watch=true')) {
        this.watches.push(response);
        response.write(EVENT);
      } else this.onCall(request, response);
    },
  ).on('secureConnection', (socket: TLSSocket) => this.sockets.push(socket));
}

async function start(test: Test, options: Partial<RestClientOptions> = {}): Promise<[TestServer, RestClient]> {
  const server = new TestServer();
  server.port = await listen(test, server.http);
  const client = new RestClient({ server: `https://127.0.0.1:${server.port}`, tls, ...options });
  test.teardown(async () => {
    await client[Symbol.asyncDispose]();
    for (const socket of server.sockets) socket.destroy();
  });
  return [server, client];
}

async function openWatch(client: RestClient): Promise<AsyncGenerator> {
  const watch = client.watch(pods);
  await watch.next();
  return watch;
}

const sessionsOf = ({ watches }: TestServer): number => new Set(watches.map(({ stream }) => stream.session)).size;

await t.test("a watch that ends on an event is reset only after nghttp2's callback has returned", async (t) => {
  const [server, client] = await start(t);
  let resets = 0;
  const count = (): void => {
    resets++;
  };
  subscribe('http2.client.stream.close', count);
  t.teardown(() => void unsubscribe('http2.client.stream.close', count));
  await (await openWatch(client)).return(undefined);
  t.equal(resets, 0);
  await eventually(() => server.watches[0]?.stream.rstCode === constants.NGHTTP2_CANCEL);
  t.equal(resets, 1);
});

await t.test('watches share a connection, and open another at the stream limit', async (t) => {
  const [server, client] = await start(t);
  const [first] = await Promise.all(Array.from({ length: 25 }, async () => await openWatch(client)));
  t.equal(sessionsOf(server), 3);
  await Promise.all([
    Promise.any(server.watches.map(async (each) => await once(each, 'close'))),
    first?.return(undefined),
  ]);
  t.equal(
    server.watches.filter(({ stream }) => stream.closed).length,
    1,
    'canceling one watch does not affect the others',
  );
});

await t.test(
  'an unread watch is buffered up to its flow-control window, and does not block the others',
  slow,
  async (t) => {
    const [server, client] = await start(t);
    await openWatch(client);
    const read = await openWatch(client);
    const [unread, other] = server.watches;
    unread?.write(Buffer.alloc(8 * 1024 * 1024, '\n'));
    const event = `${JSON.stringify({ type: 'ADDED', object: { text: 'x'.repeat(1024 * 1024) } })}\n`;
    for (let i = 0; i < 10; i++) {
      other?.write(event);
      await read.next();
    }
    t.ok((unread?.writableLength ?? 0) > 0);
  },
);

await t.test('calls beyond the concurrency limit are queued', async (t) => {
  const [server, client] = await start(t, { connections: 2 });
  const counts = { open: 0, most: 0 };
  server.onCall = ({ stream }, response) => {
    counts.most = Math.max(counts.most, ++counts.open);
    stream.session?.ping(() => response.end(String(counts.open--)));
  };
  await Promise.all(Array.from({ length: 8 }, async () => await client.raw('GET', '/')));
  t.equal(counts.most, 2);
});

await t.test('bodies beyond the limit, and clients that leave a failing server, use HTTP/1.1', async (t) => {
  const [, client] = await start(t);
  t.equal(await client.raw('POST', '/', { body: '나루' }), '2.0');
  const body = 'x'.repeat(60_000);
  t.same(await Promise.all([1, 2].map(async () => await client.raw('POST', '/', { body }))), ['2.0', '1.1']);
  const [, leaving] = await start(t, { leavesFailingServer: true });
  t.equal(await leaving.raw('GET', '/'), '1.1');
});

await t.test('a backlog of small bodies stays on HTTP/2, and passes a large request that hangs', async (t) => {
  const [server, client] = await start(t, { connections: 256 });
  const { onCall } = server;
  const held = Promise.withResolvers<Http2ServerResponse>();
  server.onCall = (request, response) =>
    request.url === '/slow' ? request.resume().on('end', () => held.resolve(response)) : onCall(request, response);
  const slow = client.raw('POST', '/slow', { body: 'x'.repeat(60_000) });
  const response = await held.promise;
  const calls = Array.from({ length: 60 }, async () => await client.raw('POST', '/', { body: 'x'.repeat(3000) }));
  t.strictSame([...new Set(await Promise.all(calls))], ['2.0']);
  response.end();
  await slow;
});

await t.test('a URL that is too long for HTTP/2 uses HTTP/1.1', async (t) => {
  const [server, client] = await start(t);
  Object.assign(server.http, { maxHeaderSize: 1024 * 1024 });
  t.equal(await client.raw('GET', `/${'x'.repeat(200_000)}`), '1.1');
});

await t.test('a server without HTTP/2 gets HTTP/1.1 until it is replaced', async (t) => {
  const [server, client] = await start(t);
  server.protocol = 'http/1.1';
  t.same(await Promise.all([client.raw('GET', '/'), client.raw('GET', '/')]), ['1.1', '1.1']);
  await Promise.all([openWatch(client), openWatch(client)]);
  server.protocol = 'h2';
  await eventually(async () => {
    const version = await client.raw('GET', '/');
    for (const socket of server.sockets) socket.destroy();
    if (version !== '2.0') throw new Error('still HTTP/1.1');
  });
});

await t.test('a request is resent only if its stream was refused, and finally over HTTP/1.1', async (t) => {
  const [server, client] = await start(t);
  for (const [code, expected] of [
    [constants.NGHTTP2_REFUSED_STREAM, ['2.0', '2.0', '1.1', 'ok']],
    [constants.NGHTTP2_INTERNAL_ERROR, ['2.0', 'failed']],
    [constants.NGHTTP2_NO_ERROR, ['2.0', 'failed']],
  ] as const) {
    const versions: string[] = [];
    server.onCall = ({ stream, httpVersion }, response) => {
      versions.push(httpVersion);
      if (httpVersion === '2.0') stream.close(code);
      else response.end('ok');
    };
    const outcome = await client.raw('POST', '/', { body: {} }).catch(() => 'failed');
    t.same([...versions, outcome], expected);
  }
});

await t.test('requests that cross a GOAWAY are processed once, on a new connection', async (t) => {
  const [server, client] = await start(t, { connections: 4 });
  let calls = 0;
  let last: { close(): void } | undefined;
  server.onCall = ({ stream }, response) => {
    calls++;
    response.end('ok');
    last = stream.session;
  };
  for (let i = 0; i < 5; i++) {
    last?.close();
    await Promise.all(Array.from({ length: 8 }, async () => await client.raw('POST', '/', { body: {} })));
  }
  t.equal(calls, 40);
});

await t.test('a server that closes every new connection fails the request', async (t) => {
  const [server, client] = await start(t);
  server.http.on('session', (session) => session.close());
  server.onCall = ({ socket }) => socket.destroy();
  await t.rejects(client.raw('GET', '/'), { code: 'UND_ERR_SOCKET' });
});

await t.test('a watch ends cleanly only if the server has ended it', async (t) => {
  const [server, client] = await start(t);
  const [ended, lost] = [await openWatch(client), await openWatch(client)];
  server.watches[0]?.end();
  t.match(await ended.next(), { done: true });
  for (const socket of server.sockets) socket.destroy();
  await t.rejects(lost.next(), { code: 'UND_ERR_SOCKET' });
});

await t.test('the timeouts for headers and bookmarks apply to each stream', async (t) => {
  const [server, client] = await start(t, { requestTimeoutMs: 50 });
  server.onCall = () => {};
  await t.rejects(client.raw('GET', '/'), { name: 'HeadersTimeoutError' });
  const [, watching] = await start(t, { bookmarkTimeoutMs: 50 });
  await t.resolves(Array.fromAsync(watching.watch(pods, { allowWatchBookmarks: true })));
});

await t.test('pings keep an idle connection open, and a dead one is replaced', slow, async (t) => {
  const [server] = await start(t);
  const links: Socket[] = [];
  const proxy = createServer((front) => {
    const back = connect(server.port, '127.0.0.1');
    links.push(
      front.on('error', () => {}),
      back.on('error', () => {}),
    );
    front.pipe(back).pipe(front);
  });
  t.teardown(() => {
    for (const link of links) link.destroy();
  });
  await using client = new RestClient({
    server: `https://127.0.0.1:${await listen(t, proxy)}`,
    tls,
    silenceTimeoutMs: 1800,
  });
  const watch = await openWatch(client);
  for (let i = 0; i < 2; i++) await new Promise((resolve) => server.watches[0]?.stream.session?.once('ping', resolve));
  for (const link of links) link.unpipe();
  await t.rejects(watch.next(), { message: 'http2: client connection lost' });
  await t.resolves(openWatch(client));
});

await t.test('a renewed certificate is used for new requests while old watches go on', async (t) => {
  const renewed = new DynamicTls(tls);
  const [server, client] = await start(t, { tls: renewed });
  const old = await openWatch(client);
  renewed.use(await issue('second'));
  await openWatch(client);
  t.same(
    server.watches.map(({ socket }) => (socket as TLSSocket).getPeerCertificate().subject.CN),
    ['first', 'second'],
  );
  server.watches[0]?.end(EVENT);
  t.match(await old.next(), { done: false });
});

await t.test('after a failover, the connection to the previous server is not reused', async (t) => {
  let moved = new AbortController();
  let origin = '';
  const serverChoice = { route: () => ({ origin, signal: moved.signal, [Symbol.dispose]: () => {} }) };
  const [server, client] = await start(t, { serverChoice });
  origin = `https://127.0.0.1:${server.port}`;
  const watch = await openWatch(client);
  const before = server.watches[0]?.socket.remotePort;
  moved.abort(new Error('moved'));
  await t.rejects(watch.next(), { message: 'moved' });
  moved = new AbortController();
  await openWatch(client);
  t.not(server.watches[1]?.socket.remotePort, before);
});
