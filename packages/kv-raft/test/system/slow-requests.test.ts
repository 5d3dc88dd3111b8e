// Clients that send their requests slowly, or in the smallest pieces.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setImmediate as turn } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { collectGarbage } from '@naru/component';
import { eventually } from '@naru/testkit';
import { startTestServer } from '../server/test-server.ts';

const REQUEST_TIMEOUT_MS = 200;

async function open(url: string): Promise<{ readonly socket: Socket; readonly received: () => string }> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  await once(socket, 'connect');
  let received = '';
  socket.on('data', (chunk) => (received += chunk.toString()));
  return { socket, received: () => received };
}

const post = (path: string, headers: string): string => `POST ${path} HTTP/1.1\r\nhost: x\r\n${headers}\r\n\r\n`;
const chunked = 'transfer-encoding: chunked';
const chunk = (text: string): string => `${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n`;

await t.test('an incomplete request times out, but a watch stays open', async (t) => {
  await using server = await startTestServer({ requestTimeoutMs: REQUEST_TIMEOUT_MS });
  const slow = await open(server.url);
  const watch = await open(server.url);
  const begun = performance.now();
  slow.socket.write(post('/v3/kv/range', 'content-length: 16') + '{"key":');
  watch.socket.write(post('/v3/watch', chunked) + chunk('{"create_request":{"key":"YQ=="}}\n'));
  await once(slow.socket, 'close');
  t.match(slow.received(), /^HTTP\/1\.1 408 /u);
  t.ok(performance.now() - begun >= REQUEST_TIMEOUT_MS);
  await eventually(() => performance.now() - begun > 3 * REQUEST_TIMEOUT_MS);
  watch.socket.write(chunk('{"create_request":{"key":"Yg=="}}\n'));
  await eventually(() => watch.received().split('"created":true').length === 3);
  watch.socket.destroy();
});

await t.test('a body in one-byte chunks needs no more memory than a single chunk', async (t) => {
  await using server = await startTestServer();
  const { socket, received } = await open(server.url);
  const used = (): number => {
    collectGarbage();
    const { heapUsed, external } = process.memoryUsage();
    return (heapUsed + external) / 2 ** 20;
  };
  const before = used();
  socket.write(post('/v3/kv/put', chunked) + chunk('{"key":"YQ==","value":"'));
  const letters = chunk('A').repeat(10_000);
  for (let i = 0; i < 40; i++) if (!socket.write(letters)) await once(socket, 'drain');
  // The server reads in the same event loop.
  for (let i = 0; i < 100; i++) await turn();
  t.ok(used() - before < 16, `${used() - before} MiB`);
  socket.end(`${chunk('"}')}0\r\n\r\n`);
  await once(socket, 'close');
  t.match(received(), /^HTTP\/1\.1 200 /u);
});
