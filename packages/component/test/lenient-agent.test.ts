// Connection handling. test/interop/http-responses compares the accepted responses with Go's.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { createSecureServer } from 'node:http2';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { eventually, selfSignedCertificate } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { request } from 'undici';
import { lenientAgent } from '../src/http/lenient-agent.ts';

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const ok = 'HTTP/1.1 200 OK\n';
const chunks = 'Transfer-Encoding: chunked\n\n2\r\nup\r\n0\r\n\r\n';

for (const [name, response, connections] of [
  ['a length', `${ok}Content-Length: 2\n\nup`, 1],
  ['chunks', `${ok}${chunks}`, 1],
  ['both chunks and a length', `${ok}Content-Length: 9\n${chunks}`, 2],
  ['a space before a colon', `${ok}Transfer-Encoding : chunked\nContent-Length: 2\n\nup`, 2],
  ['another response after it', `${ok}Content-Length: 2\n\nup${ok}Content-Length: 6\n\nforged`, 2],
] as const)
  await t.test(`a response with ${name} ${connections === 1 ? 'keeps' : 'ends'} its connection`, async (t) => {
    let count = 0;
    await using server = createServer((socket) => {
      count++;
      socket.on('data', () => socket.write(response)).on('error', () => socket.destroy());
    });
    const url = `http://${await listen(server)}`;
    const dispatcher = lenientAgent({}, { connections: 1 });
    const get = async (): Promise<string> => await (await request(url, { method: 'POST', dispatcher })).body.text();
    t.strictSame(await Promise.all([get(), get()]), ['up', 'up']);
    t.equal(count, connections);
    await dispatcher.destroy();
  });

await t.test('a large body is sent whole, and received with backpressure', slow, async (t) => {
  const body = 'a'.repeat(32 << 20);
  let isSent = false;
  await using server = createHttpServer((received, response) => {
    void text(received).then((echo) => response.write(echo, () => (isSent = response.end().writableEnded)));
  });
  const dispatcher = lenientAgent({});
  const sockets: Socket[] = [];
  const onSocket = (message: unknown): void => void sockets.push((message as { readonly socket: Socket }).socket);
  subscribe('net.client.socket', onSocket);
  t.teardown(() => void unsubscribe('net.client.socket', onSocket));
  const answer = await request(`http://${await listen(server)}`, { method: 'PUT', body, dispatcher });
  await eventually(() => isSent || sockets.some((each) => each.isPaused()));
  t.equal(isSent, false, 'the socket is paused while nobody reads the body');
  t.ok((await answer.body.text()) === body);
  await dispatcher.destroy();
});

await t.test('a server that has only HTTP/2 is reached', async (t) => {
  const server = createSecureServer(await selfSignedCertificate('server'), ({ httpVersion }, response) => {
    response.end(httpVersion);
  });
  t.teardown(() => void server.close());
  const dispatcher = lenientAgent({ rejectUnauthorized: false });
  t.equal(await (await request(`https://${await listen(server)}`, { dispatcher })).body.text(), '2.0');
  await dispatcher.destroy();
});
