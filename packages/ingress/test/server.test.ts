// The proxy between real clients and real servers on loopback, with an API server in memory.
import { createServer, type RequestListener, type Server } from 'node:http';
import { connect as connectHttp2, createServer as createHttp2Server, type ClientHttp2Session } from 'node:http2';
import { connect, type AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { checkServerIdentity, connect as connectTls } from 'node:tls';
import { endpointSlices, ingressClasses, ingresses, secrets, services, type Ingress } from '@naru/api';
import { RestClient } from '@naru/client';
import { newSelfSignedCertificate } from '@naru/component/self-signed-certificate';
import { FakeApiServer, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { Agent, request } from 'undici';
import { WebSocket, WebSocketServer } from 'ws';
import { start } from '../src/server.ts';
import { underTest } from './proxy-under-test.ts';

const api = new FakeApiServer();
const client = new RestClient(api.access);
const loopback = { host: '127.0.0.1', port: 0 };
const proxyOptions = {
  api: api.access,
  http: loopback,
  https: loopback,
  publishAddress: '192.0.2.1',
  ingressClass: 'naru',
  timeoutMs: 60_000,
  accessLog: true,
  healthz: undefined,
  ...underTest,
};
const clock = new VirtualClock();
const ingress = await start(proxyOptions, testEnvironment({ clock }));
const stack = new AsyncDisposableStack();
stack.use(api);
stack.use(client);
stack.use(ingress);
t.teardown(async () => await stack.disposeAsync());

const base = `http://127.0.0.1:${ingress.httpPort}`;
const namespace = 'default';

async function serve(listener: RequestListener): Promise<{ readonly server: Server; readonly port: number }> {
  const server = createServer(listener);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  stack.defer(() => {
    server.close();
    server.closeAllConnections();
  });
  return { server, port: (server.address() as AddressInfo).port };
}

/** A Service whose pods are these ports, and an Ingress that routes a host to it. */
async function expose(
  name: string,
  ports: readonly number[],
  options: { readonly appProtocol?: string; readonly sessionAffinity?: string; readonly tls?: string } = {},
): Promise<string> {
  const { appProtocol, sessionAffinity, tls } = options;
  const host = `${name}.example.org`;
  await client.create(services, {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace },
    spec: {
      ports: [{ port: 80, ...(appProtocol === undefined ? {} : { appProtocol }) }],
      ...(sessionAffinity === undefined ? {} : { sessionAffinity }),
    },
  });
  // A slice for each, as their ports differ.
  for (const port of ports)
    await client.create(endpointSlices, {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { name: `${name}-${port}`, namespace, labels: { 'kubernetes.io/service-name': name } },
      addressType: 'IPv4',
      ports: [{ port }],
      endpoints: [{ addresses: ['127.0.0.1'], conditions: { ready: true } }],
    });
  await client.create(ingresses, {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'Ingress',
    metadata: { name, namespace },
    spec: {
      ingressClassName: 'naru',
      rules: [
        {
          host,
          http: { paths: [{ path: '/', pathType: 'Prefix', backend: { service: { name, port: { number: 80 } } } }] },
        },
      ],
      ...(tls === undefined ? {} : { tls: [{ hosts: [host], secretName: tls }] }),
    },
  });
  await settle();
  await ingress.configured();
  return host;
}

async function get(
  host: string,
  path = '/',
  options: Parameters<typeof request>[1] = {},
): Promise<{ readonly status: number; readonly body: string; readonly headers: Readonly<Record<string, unknown>> }> {
  const { statusCode, headers, body } = await request(`${base}${path}`, {
    // A reload of nginx closes idle connections just as `configured` resolves.
    reset: underTest.nativeProxy !== undefined,
    ...options,
    headers: { host, ...(options.headers as Record<string, string> | undefined) },
  });
  return { status: statusCode, headers, body: await body.text() };
}

await t.test('a request reaches the pod unchanged, with forwarding headers', async (t) => {
  const { port } = await serve((incoming, response) => {
    void text(incoming).then((body) => {
      response.writeHead(201, 'Made', { 'set-cookie': ['a=1', 'b=2'], connection: 'close, x-hop', 'x-hop': '1' });
      response.end(JSON.stringify({ url: incoming.url, method: incoming.method, headers: incoming.headers, body }));
    });
  });
  const host = await expose('echo', [port]);
  const { status, body, headers } = await get(host, '/a%20b?c=d&c=e', {
    method: 'POST',
    body: Readable.from(['one ', 'two']),
    headers: { 'x-forwarded-for': '203.0.113.9', 'x-own': 'ü', te: 'trailers' },
  });
  t.equal(status, 201);
  t.match(headers, { 'set-cookie': ['a=1', 'b=2'] });
  if (underTest.nativeProxy === undefined) t.equal(headers['x-hop'], undefined);
  const seen = JSON.parse(body) as { readonly headers: Readonly<Record<string, string>> };
  t.match(seen, { url: '/a%20b?c=d&c=e', method: 'POST', body: 'one two' });
  t.match(seen.headers, {
    host,
    'x-forwarded-for': '127.0.0.1',
    'x-forwarded-proto': 'http',
    'x-forwarded-host': host,
    'x-own': /./u,
    te: 'trailers',
  });
});

await t.test('a request with two Host headers gets 400', async (t) => {
  const socket = connect(ingress.httpPort, '127.0.0.1');
  socket.end('GET / HTTP/1.1\r\nhost: a.example.org\r\nHost: b.example.org\r\nconnection: close\r\n\r\n');
  const answer = await text(socket);
  t.match(answer, /^HTTP\/1\.1 400 /u);
  if (underTest.nativeProxy === undefined) t.match(answer, /too many Host headers/u);
});

await t.test(
  'a missing route, no endpoints, a slow backend and a dead backend get 404, 503, 504 and 502',
  async (t) => {
    t.match(await get('nobody.example.org'), {
      status: 404,
      body: 'no Ingress or HTTPRoute matches this host and path\n',
    });
    t.match(await get(await expose('empty', [])), {
      status: 503,
      body: 'no ready endpoints for Service default/empty:80\n',
    });
    const { port, server } = await serve(() => undefined);
    const host = await expose('silent', [port]);
    await using impatient = await start(
      { ...proxyOptions, publishAddress: undefined, timeoutMs: 50 },
      testEnvironment(),
    );
    await settle();
    await impatient.configured();
    const { statusCode, body } = await request(`http://127.0.0.1:${impatient.httpPort}`, { headers: { host } });
    t.equal(statusCode, 504);
    t.match(await body.text(), underTest.nativeProxy ? /Gateway Time-out/u : 'timed out waiting for the backend\n');
    server.close();
    server.closeAllConnections();
    t.match(await get(host), { status: 502, body: 'failed to connect to an endpoint of Service default/silent:80\n' });
  },
);

await t.test(
  'requests are balanced round-robin, dead endpoints are skipped, and session affinity applies',
  async (t) => {
    const pods = await Promise.all(
      ['a', 'b', 'c'].map(async (name) => await serve((_request, response) => response.end(name))),
    );
    const ports = pods.map(({ port }) => port);
    const host = await expose('web', ports);
    const ask = async (from: string, times: number): Promise<string[]> => {
      const answers: string[] = [];
      for (let i = 0; i < times; i++) answers.push((await get(from)).body);
      return answers.toSorted();
    };
    t.same(await ask(host, 6), ['a', 'a', 'b', 'b', 'c', 'c']);
    pods[1]?.server.close();
    pods[1]?.server.closeAllConnections();
    const left = await ask(host, 12);
    t.same([...new Set(left)], ['a', 'c'], 'without an error');
    const sticky = await expose('sticky', [ports[0] ?? 0, ports[2] ?? 0], { sessionAffinity: 'ClientIP' });
    t.equal(new Set(await ask(sticky, 8)).size, 1);
  },
);

await t.test('responses are streamed, and an aborted response is an error', async (t) => {
  const { port } = await serve((incoming, response) => {
    response.write('first');
    if (incoming.url === '/broken') setImmediate(() => response.destroy());
    else incoming.on('data', (chunk: Buffer) => chunk.includes('go') && response.end(' last'));
  });
  const host = await expose('stream', [port]);
  const upload = new Readable({ read: () => undefined });
  upload.push('ready');
  const { body } = await request(base, { method: 'POST', headers: { host }, body: upload });
  const chunks = body[Symbol.asyncIterator]();
  t.equal(String((await chunks.next()).value), 'first', 'before the request has ended');
  upload.push('go');
  t.equal(String((await chunks.next()).value), ' last');
  upload.push(null);
  await t.rejects(get(host, '/broken', { reset: false }), { code: 'UND_ERR_SOCKET' });
});

await t.test('WebSocket connections are proxied', async (t) => {
  const { server, port } = await serve((_request, response) => response.writeHead(400).end());
  const sockets = new WebSocketServer({ server });
  sockets.on('connection', (socket) =>
    socket.on('message', (data) => socket.send(`echo ${(data as Buffer).toString()}`)),
  );
  const host = await expose('chat', [port]);
  for (const url of [base.replace('http', 'ws'), `wss://127.0.0.1:${ingress.httpsPort}`]) {
    const socket = new WebSocket(url, { headers: { host }, rejectUnauthorized: false });
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
    const answer = new Promise<string>((resolve) =>
      socket.once('message', (data) => resolve((data as Buffer).toString())),
    );
    socket.send('hello');
    t.equal(await answer, 'echo hello', url);
    socket.close();
  }
  sockets.close();
});

await t.test('an upgrade that is pipelined behind another request is answered after it', async (t) => {
  const { server, port } = await serve((_request, response) =>
    Readable.from(['x'.repeat(2 ** 22), 'last']).pipe(response),
  );
  server.on('upgrade', (_request, socket) =>
    socket.end('HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n'),
  );
  const host = await expose('pipelined', [port]);
  const plain = connect(ingress.httpPort, '127.0.0.1');
  const secure = connectTls({ host: '127.0.0.1', port: ingress.httpsPort, rejectUnauthorized: false });
  const head = `GET / HTTP/1.1\r\nhost: ${host}\r\n`;
  for (const socket of [plain, secure]) {
    socket.write(`${head}\r\n${head}connection: upgrade\r\nupgrade: echo\r\n\r\n`);
    const received = await text(socket);
    t.same(received.match(/HTTP\/1.1 \d+|last/gu), ['HTTP/1.1 200', 'last', 'HTTP/1.1 101']);
  }
});

await t.test('TLS: the certificate is chosen by SNI and reloaded, for HTTP/1.1 and HTTP/2', async (t) => {
  const host = 'secure.example.org';
  const { port } = await serve((incoming, response) => response.end(incoming.headers['x-forwarded-proto']));
  const newSecret = async () => {
    const { cert, key } = await newSelfSignedCertificate({ commonName: host, dnsNames: [host], nowMs: Date.now() });
    const data = { 'tls.crt': btoa(cert), 'tls.key': btoa(key) };
    return {
      cert,
      object: {
        apiVersion: 'v1',
        kind: 'Secret',
        type: 'kubernetes.io/tls',
        metadata: { name: 'secure', namespace },
        data,
      },
    };
  };
  const ask = async (ca: string): Promise<string> => {
    const agent = new Agent({ connect: { ca, servername: host, checkServerIdentity } });
    try {
      const url = `https://127.0.0.1:${ingress.httpsPort}/`;
      const { body } = await request(url, { headers: { host }, dispatcher: agent });
      return await body.text();
    } finally {
      await agent.close();
    }
  };
  const first = await newSecret();
  const created = await client.create(secrets, first.object);
  await expose('secure', [port], { tls: 'secure' });
  t.equal(await ask(first.cert), 'https');
  const second = await newSecret();
  await client.update(secrets, { ...created, data: second.object.data });
  await settle();
  await ingress.configured();
  t.equal(await ask(second.cert), 'https');

  const session = connectHttp2(`https://127.0.0.1:${ingress.httpsPort}`, { ca: second.cert, servername: host });
  const stream = session.request({ ':path': '/', ':authority': host });
  t.equal(await text(stream), 'https');
  await closed(session);
});

async function closed(session: ClientHttp2Session): Promise<void> {
  await new Promise<void>((resolve) => session.close(resolve));
}

await t.test('gRPC: HTTP/2 to the pod, messages both ways, and the status in the trailers', async (t) => {
  const pod = createHttp2Server();
  pod.on('stream', (stream, headers) => {
    stream.respond({ ':status': 200, 'content-type': headers['content-type'] ?? '' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.pipe(stream);
  });
  await new Promise<void>((resolve) => pod.listen(0, '127.0.0.1', resolve));
  t.teardown(() => pod.close());
  const host = await expose('grpc', [(pod.address() as AddressInfo).port], { appProtocol: 'kubernetes.io/h2c' });
  const session = connectHttp2(`https://127.0.0.1:${ingress.httpsPort}`, { rejectUnauthorized: false });
  const headers = { ':method': 'POST', ':path': '/pkg.Service/Call', ':authority': host, te: 'trailers' };
  const stream = session.request({ ...headers, 'content-type': 'application/grpc' });
  const trailers = new Promise<object>((resolve) => stream.once('trailers', resolve));
  stream.write('ping');
  const first = await new Promise<Buffer>((resolve) => stream.once('data', resolve));
  t.equal(String(first), 'ping', 'while the request goes on');
  stream.end('pong');
  t.equal(await text(stream), 'pong');
  t.match(await trailers, { 'grpc-status': '0' });
  await closed(session);
});

await t.test('the IngressClass is created once, and only its own Ingresses get a status', async (t) => {
  const { items } = await client.list(ingressClasses);
  t.match(items, [{ metadata: { name: 'naru' }, spec: { controller: 'naru.dev/ingress' } }]);
  const foreign: Ingress = await client.create(ingresses, {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'Ingress',
    metadata: { name: 'foreign', namespace },
    spec: {
      ingressClassName: 'nginx',
      rules: [{ host: 'foreign.example.org' }],
      defaultBackend: { service: { name: 'web', port: { number: 80 } } },
    },
  });
  await expose('later', []);
  // Statuses are written after a quiet period.
  await clock.advance(5000);
  const { status } = await client.get(ingresses, 'later', { namespace });
  t.match(status?.loadBalancer?.ingress, [{ ip: '192.0.2.1' }]);
  t.equal((await client.get(ingresses, 'foreign', { namespace })).status, foreign.status);
  t.match(await get('foreign.example.org'), { status: 404 });
});
