import { once } from 'node:events';
import { createServer as createHttpServer, request, type IncomingMessage } from 'node:http';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { Readable, type Duplex } from 'node:stream';
import { mock } from 'node:test';
import { DynamicTls, STREAM_DRAIN_MS } from '@naru/component';
import { settle } from '@naru/testkit';
import { fastify, type FastifyReply } from 'fastify';
import t, { type Test } from '@naru/testkit/tap';
import { acceptUpgrades, UpgradeTunnels, type TunnelOptions } from '../../src/server/proxy/upgrade-tunnels.ts';

const CONNECT_TIMEOUT_MS = 5000;
const headers = { connection: 'Upgrade', upgrade: 'SPDY/3.1' };

/** Asks for an upgrade through a tunnel to `backend`. @returns the status code, once there is one */
async function upgrade(
  t: Test,
  scheme: string,
  backend: Server,
  options?: TunnelOptions,
): Promise<{ readonly status: Promise<unknown> }> {
  await once(backend.listen(0, '127.0.0.1'), 'listening');
  const url = `${scheme}://127.0.0.1:${(backend.address() as AddressInfo).port}/`;
  const tunnels = new UpgradeTunnels({ tls: new DynamicTls({}), connectTimeoutMs: CONNECT_TIMEOUT_MS });
  const api = fastify();
  acceptUpgrades(api);
  api.get('/exec', async ({ raw }, reply) => {
    await tunnels.join(url, raw, reply.hijack().raw, options).catch(() => reply.raw.writeHead(500).end());
  });
  const address = await api.listen({ host: '127.0.0.1', port: 0 });
  mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  t.teardown(async () => {
    mock.timers.reset();
    tunnels.close();
    backend.close();
    await api.close();
  });
  const sent = request(`${address}/exec`, { headers, agent: false }).end();
  const answer = Promise.race([once(sent, 'upgrade'), once(sent, 'response')]);
  return { status: answer.then(([response]) => (response as IncomingMessage).resume().statusCode) };
}

await t.test('the connect timeout does not limit how long a connected backend takes to answer', async (t) => {
  const backend = createHttpServer();
  const { status } = await upgrade(t, 'http', backend);
  const [, socket] = (await once(backend, 'upgrade')) as [unknown, Duplex];
  mock.timers.tick(2 * CONNECT_TIMEOUT_MS);
  socket.end('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n\r\n');
  t.equal(await status, 101);
});

await t.test('the connect timeout limits the TLS handshake', async (t) => {
  const backend = createServer();
  const { status } = await upgrade(t, 'https', backend);
  const [socket] = (await once(backend, 'connection')) as [Duplex];
  await once(socket, 'data');
  mock.timers.tick(CONNECT_TIMEOUT_MS);
  t.equal(await status, 500);
  socket.destroy();
});

await t.test('a failed connection leaves no timer that would delay the exit of the process', async (t) => {
  const { status } = await upgrade(t, 'https', createServer(), {
    headers: {},
    connect: (_options, done) => void setImmediate(() => done(new Error('refused'), null)),
  });
  t.equal(await status, 500);
  mock.timers.runAll();
  t.equal(Date.now(), 0);
});

type Serve = (tunnels: UpgradeTunnels, reply: FastifyReply) => Promise<unknown>;

/** Opens a WebSocket that reads nothing yet. Resolves with both ends, once `serve` has finished. */
async function openUnread(t: Test, serve: Serve): Promise<{ readonly client: Socket; readonly server: Socket }> {
  const tunnels = new UpgradeTunnels({ tls: new DynamicTls({}), connectTimeoutMs: CONNECT_TIMEOUT_MS });
  const served = Promise.withResolvers<Socket>();
  const api = fastify();
  acceptUpgrades(api);
  api.get('/', async ({ socket }, reply) => {
    await serve(tunnels, reply.hijack());
    served.resolve(socket);
  });
  const address = await api.listen({ host: '127.0.0.1', port: 0 });
  mock.timers.enable({ apis: ['setTimeout'] });
  t.teardown(async () => {
    mock.timers.reset();
    tunnels.close();
    await api.close();
  });
  const handshake = { ...headers, upgrade: 'websocket', 'sec-websocket-version': '13', 'sec-websocket-key': 'a' };
  const sent = request(address, { headers: handshake, agent: false }).end();
  const [, client, head] = (await once(sent, 'upgrade')) as [unknown, Socket, Buffer];
  t.teardown(() => client.destroy());
  client.allowHalfOpen = true;
  client.unshift(head);
  return { client, server: await served.promise };
}

const output = Buffer.alloc(500_000, 'naru ');
const maskedPing = Buffer.of(0x89, 0x80, 0, 0, 0, 0);

for (const [name, serve] of Object.entries<Serve>({
  'a WebSocket': async (tunnels, { raw }) => await tunnels.send(Readable.from([output]), raw.req, raw),
  async 'a tunnel'(tunnels, { raw }) {
    await using backend = createHttpServer().on('upgrade', (_request, socket) => {
      socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n');
      socket.end(output).resume();
    });
    await once(backend.listen(0, '127.0.0.1'), 'listening');
    await tunnels.join(`http://127.0.0.1:${(backend.address() as AddressInfo).port}/`, raw.req, raw);
  },
}))
  await t.test(`${name} whose source has ended stays open for a slow reader that pings, up to a limit`, async (t) => {
    const { client, server } = await openUnread(t, serve);
    await settle();
    mock.timers.tick(STREAM_DRAIN_MS - 1);
    client.write(maskedPing);
    const received: Buffer[] = [];
    await once(
      client.on('data', (chunk: Buffer) => received.push(chunk)),
      'end',
    );
    t.ok(Buffer.concat(received).includes(output));
    t.notOk(server.destroyed);
    mock.timers.tick(STREAM_DRAIN_MS);
    t.ok(server.destroyed);
  });
