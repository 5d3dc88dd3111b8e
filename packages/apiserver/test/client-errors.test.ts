import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, type AddressInfo, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { handleClientError, systemClock } from '@naru/component';
import { selfSignedCertificate } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { ApiFixture, etcdClientOf, startStore, startVirtualStore } from './api-fixture.ts';

await t.test('a malformed request gets 400, and a connection that times out is closed silently', async (t) => {
  const server = createServer({ connectionsCheckingInterval: 50 });
  const logged: unknown[] = [];
  const logger = { warn: (fields: unknown) => void logged.push(fields) };
  server.on('clientError', (error, socket) =>
    handleClientError(error, socket as Socket, { logger, clock: systemClock }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const exchange = async (sent: string): Promise<string> => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
    let received = '';
    socket.on('data', (chunk) => (received += chunk.toString()));
    if (sent !== '') socket.write(sent);
    // The server may close before it has read the request, which resets the connection.
    await new Promise((resolve) => socket.on('error', () => undefined).on('close', resolve));
    return received;
  };
  t.match(await exchange('no request\r\n\r\n'), /^HTTP\/1\.1 400 /u);
  server.headersTimeout = server.requestTimeout = 1;
  t.equal(await exchange(''), '');
  t.equal(await exchange('GET / HTTP/1.1\r\n'), '');
  t.same(logged, [
    { code: 'HPE_INVALID_METHOD', reason: 'Parse Error: Invalid method encountered', client: '127.0.0.1' },
  ]);
});

await t.test('a malformed request behind an unfinished response closes the connection without a 400', async (t) => {
  const server = createServer((_request, response) => response.writeHead(200, { 'content-length': 99 }).write('begun'));
  server.on('clientError', (error, socket) =>
    handleClientError(error, socket as Socket, { logger: { warn: () => undefined }, clock: systemClock }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  let received = '';
  socket.on('data', (chunk) => (received += chunk.toString()));
  socket.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n');
  await once(socket, 'data');
  socket.write('no request\r\n\r\n');
  await new Promise((resolve) => socket.on('error', () => undefined).on('close', resolve));
  t.match(received, /\r\n\r\nbegun$/u, 'nothing is appended to the body');
});

await t.test('a large request that arrives while a large response drains is answered', slow, async (t) => {
  const certificate = await selfSignedCertificate('api', ['localhost']);
  await using store = await startStore();
  await using etcd = etcdClientOf(store);
  const path = '/api/v1/namespaces/default/configmaps';
  const configMap = (name: string): object => ({
    kind: 'ConfigMap',
    apiVersion: 'v1',
    metadata: { name, namespace: 'default' },
    data: { k: 'x'.repeat(900_000) },
  });
  // The list must exceed the kernel's socket buffers.
  for (let i = 0; i < 12; i++)
    await etcd.put({
      key: Buffer.from(`/registry/configmaps/default/listed-${i}`),
      value: Buffer.from(JSON.stringify(configMap(`listed-${i}`))),
    });
  await using secure = await ApiFixture.start(store, { tls: { certificate } });
  const socket = connectTls({
    host: '127.0.0.1',
    port: secure.server.port,
    servername: 'localhost',
    ca: certificate.cert,
  });
  const headers = 'host: api\r\nauthorization: Bearer admin\r\ncontent-type: application/json\r\n';
  socket.write(`GET ${path} HTTP/1.1\r\n${headers}\r\n`);
  await once(socket, 'readable');
  const body = JSON.stringify(configMap('next'));
  socket.write(`POST ${path} HTTP/1.1\r\n${headers}connection: close\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
  const received = await text(socket);
  t.same(received.match(/HTTP\/1\.1 \d+/gu), ['HTTP/1.1 200', 'HTTP/1.1 201']);
  t.ok(received.length > 13 * 900_000, 'both responses are complete');
});

await t.test('oversized headers get 431, also on a reused connection and while the client still sends', async (t) => {
  const certificate = await selfSignedCertificate('api', ['localhost']);
  await using store = await startVirtualStore();
  await using api = await ApiFixture.start(store, { tls: { certificate } });
  const socket = connectTls({
    host: '127.0.0.1',
    port: api.server.port,
    servername: 'localhost',
    ca: certificate.cert,
  });
  const head = 'GET /version HTTP/1.1\r\nhost: api\r\nauthorization: Bearer admin\r\n';
  socket.write(`${head}\r\n`);
  await once(socket, 'readable');
  socket.write(`${head}x-long: ${'x'.repeat(8_000_000)}\r\n\r\n`);
  await once(socket, 'drain');
  t.strictSame((await text(socket)).match(/HTTP\/1\.1 \d+/gu), ['HTTP/1.1 200', 'HTTP/1.1 431']);
});
