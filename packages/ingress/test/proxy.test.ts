// The proxy's handling of HTTP/1.1, HTTP/2, upgrades and gRPC.
import { once } from 'node:events';
import { createServer, request as httpRequest, type IncomingMessage, type Server } from 'node:http';
import { constants, createSecureServer, createServer as createHttp2Server } from 'node:http2';
import { createServer as createHttpsServer } from 'node:https';
import { createServer as createTcpServer } from 'node:net';
import { text } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';
import * as grpc from '@grpc/grpc-js';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import { eventually, RawHttp2Client } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t, { containing } from '@naru/testkit/tap';
import { accept, cannedBackend, http2Request, Peer, TestProxy, toBytes } from './proxy-fixture.ts';

const proxy = await TestProxy.start();
t.teardown(async () => await proxy[Symbol.asyncDispose]());
const session = proxy.session();
const ok = 'HTTP/1.1 200 OK|';
const chunked = `${ok}transfer-encoding: chunked||2|ok|`;
const korean = Buffer.from('attachment; filename="보고서 고"').toString('latin1');

/** Responds with the request that it received. */
function echoBackend(): Server {
  return createServer((request, response) => {
    const { url, headersDistinct: headers, socket } = request;
    text(request).then(
      (body) => response.end(JSON.stringify({ url, headers, body, from: socket.remoteAddress }), 'latin1'),
      () => response.destroy(),
    );
  });
}
const echo = await proxy.serve(echoBackend(), { prefix: '/app' });
const echoed = (response: string): unknown => JSON.parse(/\{.*\}/u.exec(response)?.[0] ?? 'null');
const canned = async (response: string): Promise<string> => await proxy.serve(cannedBackend(response));
const overHttp2 = async (response: string, method = 'GET') =>
  await http2Request(session, { ':authority': await canned(response), ':method': method });

await t.test('requests get 503 until the routes have synced', async (t) => {
  proxy.hasSynced = false;
  t.match(await proxy.http1('unknown.test'), /^HTTP\/1.1 503 /u);
  t.match(await proxy.http1(echo, 'GET /app', 'connection: upgrade|upgrade: websocket||'), /^HTTP\/1.1 503 /u);
  proxy.hasSynced = true;
  t.match(await proxy.http1('unknown.test'), /^HTTP\/1.1 404 .*\|server: naru\|/u);
});

await t.test('repeated headers and trailers reach an HTTP/2 client', async (t) => {
  const twice = `${'x-content-type-options: nosniff|'.repeat(2)}set-cookie: a=1|set-cookie: b=2|`;
  const { status, headers } = await overHttp2(`${ok}${twice}content-length: 2||ok`);
  t.equal(status, 200);
  t.match(
    headers.join(' '),
    containing('nosniff x-content-type-options nosniff set-cookie a=1 set-cookie b=2 server naru'),
  );
  t.match(await overHttp2(`${chunked}0|etag: a|etag: b||`), { body: 'ok', trailers: { etag: 'a' }, code: 0 });
});

await t.test('forwarding headers that a client sends are replaced or dropped', async (t) => {
  const forged =
    `x-forwarded-scheme x-forwarded-ssl x-forwarded-prefix x-forwarded-user x_forwarded_ssl x-scheme x-url-scheme
    front-end-https x-original-url x-client-ip true-client-ip forwarded`.split(/\s+/u);
  const response = await proxy.http1(echo, 'GET /app', `${forged.map((name) => `${name}: forged|`).join('')}|`);
  t.notMatch(response, 'forged');
  t.match(echoed(response), { headers: { 'x-forwarded-scheme': ['http'], 'x-scheme': ['http'] } });
});

await t.test('an HTTP/2 field reaches the backend as over HTTP/1.1, or the request is reset', async (t) => {
  using client = new RawHttp2Client(proxy.open('').socket);
  const head = Object.entries({ ':method': 'GET', ':scheme': 'http', ':authority': echo, ':path': '/app' });
  const { body } = await client.request([...head, ['x-user', ' alice '], ['x-large', 'a'.repeat(8000)]]).ended;
  t.match(echoed(body), { headers: { 'x-user': [/^alice$/u] } });
  t.equal((await client.request([...head, ['x-user', 'alice\u0001']]).ended).failure, 'reset 1');
  t.same((await client.request([...head, ['x-large', 'a'.repeat(70_000)]]).ended).statuses, [431]);
});

await t.test('the connection limit spans all listeners', async (t) => {
  await using limited = await TestProxy.start({ maxConnections: 2 });
  const request = 'GET / HTTP/1.1|host: a||';
  const first = limited.open(request);
  await first.until(/ 404 /u);
  t.equal((await http2Request(limited.session(), {})).status, 404);
  t.equal(await limited.open(request).closed, '');
  t.match(limited.logs.at(-1), { msg: /--max-connections/u });
  first.socket.destroy();
  t.ok(await eventually(async () => (await limited.http1('a')).includes(' 404 ')));
});

await t.test('bytes beyond ASCII in reason phrases and headers pass unchanged', async (t) => {
  const reason = await canned('HTTP/1.1 404 Non trouv\u00E9|content-length: 2||no');
  t.match(await proxy.http1(reason), /^HTTP\/1.1 404 Non trouv\u00E9\|.*\|\|no$/u);
  for (const body of [
    '2|content-disposition: NAME||ok',
    '0|content-disposition: NAME||',
    '9|content-disposition: NAME||',
  ]) {
    const response = `${ok}content-length: ${body.replace('NAME', korean)}`;
    t.match(await proxy.http1(await canned(response)), containing(`|content-disposition: ${korean}|`));
    t.ok((await overHttp2(response)).headers.includes(korean));
  }
  t.match(echoed(await proxy.http1(echo, 'GET /app', `x-name: ${korean}||`)), { headers: { 'x-name': [korean] } });
});

await t.test('unusual responses are forwarded, and ambiguous ones get 502', async (t) => {
  const cases: readonly [response: string, status: number, body?: string][] = [
    [`${ok}connection: close|connection: close|content-length: 2||ok`, 200, 'ok'],
    [`HTTP/1.1 100 Continue||${ok}content-length: 2||ok`, 200, 'ok'],
    ['HTTP/1.0 200\nx-a: 1\n\nok', 200, 'ok'],
    ['HTTP/1.1 204 No Content|content-length: 2||ok', 204, ''],
    ['HTTP/1.1 205 Reset Content|content-length: 2||ok', 205],
    ['HTTP/1.1 304 Not Modified|content-length: 2||', 304, ''],
    [`${ok}content-length: 2|content-length: 3||ok`, 502],
    [`${ok}content-length: 2|transfer-encoding: chunked||0||`, 502],
    [`${ok}x-a: 1\rx-b: 2||`, 502],
    [`${ok}x-a: ${'a'.repeat(40_000)}||`, 502],
    ['HTTP/1.1 101 Switching Protocols|connection: upgrade|upgrade: websocket||', 502],
    ['SSH-2.0-OpenSSH|', 502],
    ['', 502],
  ];
  for (const [response, status, body] of cases) {
    const name = JSON.stringify(response.slice(0, 70));
    t.match(await proxy.http1(await canned(response)), new RegExp(`^HTTP/1.1 ${status} `, 'u'), name);
    const result = await overHttp2(response);
    t.same([result.status, result.body, result.code], [status, body ?? result.body, 0], name);
  }
  const tidied = await proxy.http1(await canned(`${ok}x-a : 1|\t2|connection: x-b|x-b: 1|content-length: 0||`));
  t.match(tidied, containing(`${ok}x-a: 1 2|server: naru|content-length: 0|`));
  t.match(await overHttp2('HTTP/1.1 799 Odd|content-length: 0||'), { status: 799 });
  const head = await overHttp2(`${ok}content-length: 7||`, 'HEAD');
  t.match(head.headers.join(' '), /^:status 200 .*content-length 7/u);
});

await t.test('Early Hints reach HTTP/2 clients only', async (t) => {
  const host = await canned(`HTTP/1.1 103 Early Hints|link: </a.css>||${ok}content-length: 0||`);
  const [hints]: unknown[] = await once(session.request({ ':authority': host }).resume(), 'headers');
  t.match(hints, { ':status': 103, link: '</a.css>' });
  t.match(await proxy.http1(host), /^HTTP\/1.1 200 /u);
});

await t.test('the cookies of an HTTP/2 request are joined', async (t) => {
  const cookie = Array.from({ length: 200 }, (_, i) => `c${i}=1`);
  for (const each of [session, proxy.plainSession()]) {
    const { body } = await http2Request(each, { ':authority': echo, ':path': '/app', cookie });
    t.same((echoed(body) as { headers: { cookie: unknown } }).headers.cookie, [cookie.join('; ')]);
  }
});

await t.test('a truncated response looks truncated', async (t) => {
  t.match(await proxy.http1(await canned(chunked)), /\|\|2\|ok\|$/u);
  t.match(await overHttp2(chunked), { status: 200, code: constants.NGHTTP2_INTERNAL_ERROR });
  const manual = createTcpServer();
  const old = proxy.open(`GET / HTTP/1.0|host: ${await proxy.serve(manual)}||`);
  const pod = (await accept(manual)).send(chunked);
  await old.until(/ok$/u);
  pod.socket.end();
  await old.closed;
  t.match(old.error, { code: 'ECONNRESET' }, 'HTTP/1.0 has no last chunk to omit');
  for (const error of [undefined, new Error('reset')]) {
    const backend = createHttp2Server().on('stream', (stream) => {
      stream.on('error', () => undefined).respond();
      stream.write('ok', () => stream.destroy(error));
    });
    const host = await proxy.serve(backend, { protocol: 'h2c' });
    t.notMatch(await proxy.http1(host), /\|0\|\|$/u);
    t.match(await http2Request(session, { ':authority': host }), { code: constants.NGHTTP2_INTERNAL_ERROR });
  }
  await eventually(() => proxy.logs.at(-1)?.['isWhole'] === false);
});

await t.test('an upload that the client aborts does not look complete', async (t) => {
  const http1 = createServer();
  const http2 = createHttp2Server();
  for (const [backend, protocol] of [
    [http1, 'http'],
    [http2, 'h2c'],
  ] as const) {
    const headers = { ':authority': await proxy.serve(backend, { protocol }), ':method': 'POST' };
    const abort = new AbortController();
    session
      .request(headers, { signal: abort.signal })
      .on('error', () => undefined)
      .write('half');
    const [request] = (await once(backend, 'request')) as [IncomingMessage];
    await once(request, 'data');
    const outcome = new Promise((resolve) =>
      request.on('aborted', () => resolve('aborted')).on('end', () => resolve('end')),
    );
    abort.abort();
    t.equal(await outcome, 'aborted', protocol);
  }
});

await t.test('the headers of an event stream are sent before the first event', async (t) => {
  const host = await proxy.serve(createServer((_request, response) => response.flushHeaders()));
  t.match(await proxy.open(`GET / HTTP/1.1|host: ${host}||`).until(/\|\|/u), /^HTTP\/1.1 200 /u);
  const stream = session.request({ ':authority': host }).on('error', () => undefined);
  t.match((await once(stream, 'response'))[0], { ':status': 200 });
});

await t.test('the backend sees the path and host that were matched', async (t) => {
  const cases = [
    ['/other/../app', '/app'],
    ['/other/%2e%2E/app/x?a=/../b', '/app/x?a=/../b'],
    ['//app/x', '/app/x'],
    ['/app/a%2Fb%20c%25//d', '/app/a%2Fb%20c%25//d'],
    ['/app/\\..\\x', '/app/%5C..%5Cx'],
  ];
  for (const [sent = '', url] of cases) t.match(echoed(await proxy.http1(echo, `GET ${sent}`)), { url }, sent);
  t.match(echoed(await proxy.http1('other.test', `GET http://${echo}/app?q`)), {
    url: '/app?q',
    headers: { host: [echo] },
  });
  t.match(await proxy.http1(echo, 'GET /app/..%2Fother'), /^HTTP\/1.1 404 /u);
  t.match(await proxy.http1(echo, 'GET /app#x'), /^HTTP\/1.1 400 /u);
  t.match(await proxy.http1(`${echo}:80@other.test`, 'GET /app'), /^HTTP\/1.1 400 /u);
});

await t.test('a client cannot remove the framing or forge forwarding headers', async (t) => {
  const rest = 'connection: content-length, x-real-ip|X_Real_IP: 192.0.2.1|proxy: evil|content-length: 3||abc';
  const seen = echoed(await proxy.http1(echo, 'POST /app', rest));
  t.match(seen, { body: 'abc', headers: { 'x-real-ip': ['127.0.0.1'] } });
  t.notMatch(JSON.stringify(seen), /192.0.2.1|evil/u);
  t.match(await proxy.http1(echo, 'POST /app', 'transfer-encoding: gzip, chunked||0||'), /^HTTP\/1.1 501 /u);
});

await t.test('text from a route cannot inject headers or change the framing', async (t) => {
  const port = await proxy.listen(echoBackend());
  const none = { requestHeaders: [], responseHeaders: [], prefix: '/' };
  const setting = (name: string, value: string) => [{ set: [{ name, value }] }];
  for (const filters of [
    { ...none, requestHeaders: setting('x-a', '1\r\nx-injected: 1') },
    { ...none, requestHeaders: setting('x a', '1') },
    { ...none, responseHeaders: setting('x-a', '1\r\nx-injected: 1') },
    { ...none, responseHeaders: setting('x-a', '한') },
    { ...none, urlRewrite: { hostname: 'a\nb' } },
  ]) {
    const host = proxy.route([port], { filters });
    t.match(await proxy.http1(host), /^HTTP\/1.1 500 .*the route sets an invalid header/u);
    t.match(await http2Request(session, { ':authority': host }), { status: 500 });
  }
  const length = setting('content-length', '1');
  const urlRewrite = { path: { type: 'ReplaceFullPath', replaceFullPath: '/a b\r\n한' } };
  const host = proxy.route([port], {
    filters: { ...none, requestHeaders: length, responseHeaders: length, urlRewrite },
  });
  const { body } = await http2Request(session, { ':authority': host, ':method': 'POST' }, 'abc');
  t.match(echoed(body), { url: '/a%20b%0D%0A%ED%95%9C', body: 'abc' });
});

await t.test('an upgrade offer that is not accepted opens no tunnel', async (t) => {
  const h2c = 'connection: Upgrade, HTTP2-Settings|upgrade: h2c|http2-settings: AAMAAABk|';
  const client = proxy.open(`POST /app HTTP/1.1|host: ${echo}|${h2c}transfer-encoding: chunked||3|abc|0||`);
  const first = await client.until(/\}$/u);
  t.match(echoed(first), { body: 'abc' });
  t.notMatch(first, /h2c/u);
  client.send(`GET /app HTTP/1.1|host: ${echo}|${h2c}|`);
  await client.until(/"body":""/u);
  t.match(await client.send(`GET /other HTTP/1.1|host: ${echo}|connection: close||`).closed, /HTTP\/1.1 404 /u);

  const backend = createTcpServer();
  const head = `GET / HTTP/1.1|host: ${await proxy.serve(backend)}|connection: upgrade|upgrade: websocket||`;
  for (const [response, status] of [
    ['403 Forbidden|content-length: 0|connection: close', 403],
    ['101 Switching|upgrade: h2c', 502],
  ]) {
    const refused = proxy.open(`${head}GET /smuggled HTTP/1.1||`);
    const pod = await accept(backend);
    pod.send(`HTTP/1.1 ${response}||`);
    t.equal((await refused.closed).split(' ', 2).join(' '), `HTTP/1.1 ${status}`);
    t.notMatch(await pod.closed, /smuggled/u);
  }
});

await t.test('a tunnel carries early bytes, and stays open in one direction after a half-close', async (t) => {
  const backend = createTcpServer({ allowHalfOpen: true }, (socket) =>
    socket.once('data', () => {
      socket.write(toBytes('HTTP/1.1 101 Switching Protocols|upgrade: echo|connection: upgrade||hello '));
      const peer = new Peer(socket);
      socket.once('end', () => socket.end(peer.received));
    }),
  );
  const client = proxy.open(
    `GET / HTTP/1.1|host: ${await proxy.serve(backend)}|connection: upgrade|upgrade: h2c, echo||early `,
  );
  await client.until(/hello /u);
  client.socket.end('late');
  t.match(await client.closed, /^HTTP\/1.1 101 .*\|upgrade: echo\|\|hello early late$/u);
});

await t.test('a response that comes before the end of a large upload is delivered', async (t) => {
  const response = toBytes('HTTP/1.1 413 Too Large|content-length: 0|connection: close||');
  const host = await proxy.serve(
    createTcpServer((socket) => socket.once('data', () => socket.write(response, () => socket.destroy()))),
  );
  for (let i = 0; i < 10; i++) {
    const request = httpRequest({ host: '127.0.0.1', port: proxy.port, method: 'POST', headers: { host } });
    const [{ statusCode }] = (await once(request.end(Buffer.alloc(4 << 20)), 'response')) as [IncomingMessage];
    t.equal(statusCode, 413);
    request.on('error', () => undefined).destroy();
  }
  const headers = { ':authority': host, ':method': 'POST' };
  t.match(await http2Request(session, headers, 'x'.repeat(4 << 20)), { status: 413, code: 0 });
});

await t.test('large bodies pass intact between all protocols', slow, async (t) => {
  const body = Array.from({ length: 400_000 }, (_, i) => i).join(',');
  const hosts = [
    await proxy.serve(createServer((request, response) => request.pipe(response))),
    await proxy.serve(
      createHttp2Server((request, response) => request.pipe(response)),
      { protocol: 'h2c' },
    ),
  ];
  for (const host of hosts) {
    const request = httpRequest({
      host: '127.0.0.1',
      port: proxy.port,
      method: 'POST',
      headers: { host },
      agent: false,
    });
    const [response] = (await once(request.end(body), 'response')) as [IncomingMessage];
    t.ok((await text(response)) === body);
    t.ok((await http2Request(session, { ':authority': host, ':method': 'POST' }, body)).body === body);
  }
});

await t.test('a backend connection is reused only after a flawless response', async (t) => {
  let connections = 0;
  const backend = createTcpServer((socket) => {
    const id = ++connections;
    let requests = 0;
    socket.on('data', (request) => {
      const response = `${ok}content-length: 1||${id}`;
      if (request.includes('/stale') && requests > 0) socket.destroy();
      else socket.write(toBytes(request.includes('/extra') ? `${response}${ok}content-length: 1||x` : response));
      requests++;
    });
  });
  const host = await proxy.serve(backend);
  const answers = [];
  for (const path of ['/', '/extra', '/', '/stale']) answers.push((await proxy.http1(host, `GET ${path}`)).at(-1));
  t.same(answers, ['1', '1', '2', '3']);
  t.match(await proxy.http1(host, 'POST /stale'), /^HTTP\/1.1 502 /u, 'a POST is not repeated');
});

await t.test('pipelined requests reach the backend one after another', async (t) => {
  const events: string[] = [];
  const backend = createServer(({ url = '' }, response) => {
    events.push(url);
    setImmediate(() => response.end(() => events.push('done')));
  });
  const host = await proxy.serve(backend);
  await proxy.http1(host, `POST /1 HTTP/1.1|host: ${host}||POST /2 HTTP/1.1|host: ${host}||POST /3`);
  t.same(events.slice(0, 5), ['/1', 'done', '/2', 'done', '/3']);
});

await t.test('backends over TLS, by host name, and from a given source address', async (t) => {
  const certificate = await newSelfSignedCertificate({ commonName: 'pod', dnsNames: ['pod'], nowMs: Date.now() });
  const http1 = createHttpsServer(certificate, ({ socket }, response) =>
    response.end((socket as TLSSocket).servername),
  );
  const host = await proxy.serve(http1, { protocol: 'https', backendHost: 'localhost' });
  t.match(await http2Request(session, { ':authority': host }), { body: host }, 'the server name is the request host');
  const http2 = await proxy.listen(
    createSecureServer(certificate, (request, response) => response.end(request.scheme)),
  );
  t.match(await proxy.http1(proxy.route([http2], { transport: { protocol: 'h2' } })), /\|https\|/u);
  const call = { ':authority': proxy.route([http2], { protocol: 'https' }), 'content-type': 'application/grpc' };
  t.match(await http2Request(session, call), { body: 'https' }, 'gRPC to an https port uses HTTP/2');

  await using bound = await TestProxy.start({
    localAddressFor: (to) => (to === '127.0.0.1' ? '127.0.0.9' : undefined),
  });
  t.match(echoed(await bound.http1(await bound.serve(echoBackend()))), { from: '127.0.0.9' });
});

await t.test("more requests than an HTTP/2 backend's stream limit open more connections", async (t) => {
  const waiting: (() => void)[] = [];
  const backend = createHttp2Server({ settings: { maxConcurrentStreams: 2 } }, (_request, response) => {
    if (waiting.push(() => response.end()) === 7) for (const end of waiting) end();
  });
  const headers = { ':authority': await proxy.serve(backend, { protocol: 'h2c' }) };
  const results = await Promise.all(Array.from({ length: 7 }, async () => await http2Request(session, headers)));
  t.same(new Set(results.map(({ status }) => status)), new Set([200]));
});

await t.test('gRPC calls are proxied with their streams and trailers', async (t) => {
  const [serialize, deserialize] = [(value: string) => Buffer.from(value), (bytes: Buffer) => bytes.toString()];
  const method = (path: string, isStream: boolean) => ({
    path,
    requestStream: isStream,
    responseStream: isStream,
    requestSerialize: serialize,
    responseSerialize: serialize,
    requestDeserialize: deserialize,
    responseDeserialize: deserialize,
  });
  const cancelled = Promise.withResolvers<void>();
  const server = new grpc.Server();
  server.addService(
    { get: method('/test/Get', false), chat: method('/test/Chat', true) },
    {
      get: ({ request }: grpc.ServerUnaryCall<string, string>, done: grpc.sendUnaryData<string>) =>
        request === 'missing' ? done({ code: grpc.status.NOT_FOUND, details: '없음' }) : done(null, request),
      chat: (call: grpc.ServerDuplexStream<string, string>) => {
        call.write('welcome');
        call.on('data', (message: string) => {
          if (message === 'fail') call.emit('error', { code: grpc.status.ABORTED });
          else call.write(message);
          if (message === 'wait') call.on('cancelled', cancelled.resolve);
        });
        call.on('end', () => call.end());
      },
    },
  );
  const port = await new Promise<number>((resolve) =>
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (_error, bound) => resolve(bound)),
  );
  const host = proxy.route([port], { protocol: 'h2c' });
  const options = { 'grpc.default_authority': host, 'grpc.enable_http_proxy': 0 };
  const client = new grpc.Client(`127.0.0.1:${proxy.port}`, grpc.credentials.createInsecure(), options);
  t.teardown(() => {
    client.close();
    server.forceShutdown();
  });
  const get = async (message: string): Promise<unknown> =>
    await new Promise((resolve) =>
      client.makeUnaryRequest('/test/Get', serialize, deserialize, message, (error, value) => resolve(error ?? value)),
    );
  t.equal(await get('found'), 'found');
  t.match(await get('missing'), { code: grpc.status.NOT_FOUND, details: '없음' });

  const raw = session.request({
    ':authority': host,
    ':method': 'POST',
    ':path': '/test/None',
    'content-type': 'application/grpc',
  });
  const [headers, flags] = (await once(raw, 'response')) as [object, number];
  t.match(headers, { 'grpc-status': String(grpc.status.UNIMPLEMENTED) });
  t.ok(flags & constants.NGHTTP2_FLAG_END_STREAM, 'a trailers-only response is one frame');
  raw.end();

  for (const [last, code] of [
    ['end', grpc.status.OK],
    ['fail', grpc.status.ABORTED],
    ['wait', grpc.status.CANCELLED],
  ] as const) {
    const call = client.makeBidiStreamRequest('/test/Chat', serialize, deserialize).on('error', () => undefined);
    const status = new Promise((resolve) => call.once('status', resolve));
    t.same(await once(call, 'data'), ['welcome'], 'the server may send first');
    call.write('ping');
    t.same(await once(call, 'data'), ['ping']);
    if (last === 'end') call.end();
    else call.write(last);
    if (last === 'wait') await once(call, 'data').then(() => call.cancel());
    t.match(await status, { code }, last);
  }
  await cancelled.promise;
});

t.same(
  proxy.logs.filter(({ level }) => Number(level) >= 50),
  [],
  'no request caused an internal error',
);
