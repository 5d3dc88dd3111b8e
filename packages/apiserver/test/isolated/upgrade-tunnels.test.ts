import { once } from 'node:events';
import { createServer as createHttpServer, request, type IncomingMessage } from 'node:http';
import { createServer, type AddressInfo, type Server } from 'node:net';
import type { Duplex } from 'node:stream';
import { mock } from 'node:test';
import { DynamicTls } from '@naru/component';
import { fastify } from 'fastify';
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
