// Port-forward on a runtime that has a streaming server. The server here echoes bytes.
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { systemClock } from '@naru/component';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { fastify } from 'fastify';
import { portForwardProtocol, portForwardTunnel } from '../src/streaming/port-forward.ts';
import type { StreamTargets } from '../src/streaming/stream-targets.ts';
import { serveStreams } from '../src/streaming/streaming.ts';

const sessions = new Set<Socket>();
let sessionCount = 0;
const runtime = createServer((socket) => {
  sessionCount++;
  sessions.add(socket.once('close', () => sessions.delete(socket)));
  socket.on('error', () => socket.destroy()).pipe(socket);
});
await once(runtime.listen(0, '127.0.0.1'), 'listening');

const targets: Pick<StreamTargets, 'ports'> = {
  ports: async (_namespace, pod) => ({
    connect: async () => await Promise.reject(new Error('the kubelet must not open connections of its own')),
    async openSession() {
      if (pod === 'broken') throw new Error('the runtime is down');
      const socket = connect((runtime.address() as AddressInfo).port, '127.0.0.1');
      await once(socket, 'connect');
      return socket;
    },
  }),
};
const stop = new AbortController();
const app = fastify();
serveStreams(app, { targets: () => targets as StreamTargets, clock: systemClock, stop: stop.signal });
const url = await app.listen({ host: '127.0.0.1', port: 0 });
t.teardown(async () => {
  stop.abort();
  await app.close();
  runtime.close();
});

const spdy = { upgrade: 'SPDY/3.1', 'x-stream-protocol-version': portForwardProtocol };
const tunnel = {
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': 'AAAAAAAAAAAAAAAAAAAAAA==',
  'sec-websocket-protocol': portForwardTunnel,
};
const ask = (pod: string, headers: object): ReturnType<typeof request> =>
  request(`${url}/portForward/default/${pod}`, { headers: { connection: 'Upgrade', ...headers } }).end();

for (const [name, headers, sent, echoed] of [
  ['SPDY', spdy, 'frames', 'frames'],
  // A binary message with a mask of zeros, and one without a mask.
  ['a WebSocket', tunnel, '\u0082\u0086\0\0\0\0frames', '\u0082\u0006frames'],
] as const) {
  const open = async (): Promise<Socket> => {
    const [, socket] = (await once(ask('pod', headers), 'upgrade')) as [IncomingMessage, Socket];
    socket.setEncoding('latin1').write(sent, 'latin1');
    let received = '';
    socket.on('data', (chunk: string) => (received += chunk));
    await eventually(() => received === echoed);
    return socket;
  };

  await t.test(`a session over ${name} is relayed to the runtime, and ends when either side closes`, async (t) => {
    (await open()).destroy();
    await t.resolves(
      eventually(() => sessions.size === 0),
      'the client closes',
    );
    const closed = once(await open(), 'close');
    for (const each of sessions) each.destroy();
    await t.resolves(closed, 'the runtime closes');
  });
}

await t.test("a runtime's failure is reported before the upgrade", async (t) => {
  const [response] = (await once(ask('broken', spdy), 'response')) as [IncomingMessage];
  t.same([response.statusCode, await text(response)], [500, 'unable to upgrade connection: the runtime is down\n']);
});

await t.test("a refused upgrade closes the runtime's session", async (t) => {
  const before = sessionCount;
  const refused = ask('pod', { ...spdy, 'x-stream-protocol-version': 'other' });
  const [response] = (await once(refused, 'response')) as [IncomingMessage];
  t.equal(response.resume().statusCode, 403);
  await eventually(() => sessionCount === before + 1 && sessions.size === 0);
});
