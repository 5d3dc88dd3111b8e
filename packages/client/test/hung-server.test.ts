import { once } from 'node:events';
import { createServer as createHttpsServer } from 'node:https';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { pods } from '@naru/api';
import { RestClient } from '@naru/client';
import { FakeApiServer, selfSignedCertificate, settle, VirtualClock } from '@naru/testkit';

await t.test('a TLS handshake that hangs is hedged with a second connection, and then closed', slow, async (t) => {
  const tls = await selfSignedCertificate('test', ['127.0.0.1']);
  const https = createHttpsServer(tls, (_request, response) => void response.end('ok'));
  const front = createServer().listen(0, '127.0.0.1');
  t.teardown(() => void front.close());
  await once(front, 'listening');
  const hungClosed = new Promise((resolve) => {
    front.once('connection', (hung: Socket) => {
      hung
        .on('error', () => {})
        .on('close', resolve)
        .resume();
      front.on('connection', (socket) => https.emit('connection', socket));
    });
  });
  const { port } = front.address() as AddressInfo;
  await using client = new RestClient({ server: `https://127.0.0.1:${port}`, tls: { ca: tls.cert } });
  t.equal(await client.raw('GET', '/readyz'), 'ok');
  await t.resolves(hungClosed);
});

await t.test('a watch that misses its bookmarks ends without an error', slow, async (t) => {
  await using server = new FakeApiServer();
  await using client = new RestClient({ server: await server.start(), bookmarkTimeoutMs: 200 });
  const options = { resourceVersion: '1', allowWatchBookmarks: true, timeoutSeconds: 300 };
  for await (const _ of client.watch(pods, options)) t.fail();
  t.equal(server.requests.length, 1);
});

await t.test('after a timeout, the next call does not reuse a pooled connection', async (t) => {
  await using server = new FakeApiServer();
  const connections = new Set<unknown>();
  server.reactor = ({ path }, response) => {
    connections.add(response.socket);
    return path === '/hang' || response.end('ok').writableEnded;
  };
  const clock = new VirtualClock();
  await using client = new RestClient({ ...server.access, timeoutMs: 400, timeoutClock: clock });
  await Promise.all([1, 2, 3].map(async () => await client.raw('GET', '/')));
  await settle();
  await Promise.all([t.rejects(client.raw('GET', '/hang'), { name: 'TimeoutError' }), clock.advance(400)]);
  t.equal(connections.size, 3);
  t.equal(await client.raw('GET', '/'), 'ok');
  t.equal(connections.size, 4);
});
