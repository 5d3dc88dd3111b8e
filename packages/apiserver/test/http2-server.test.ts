/** The limits and timeouts of HTTP/2 connections. */
import { EventEmitter, once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { connect, constants, type ClientHttp2Session } from 'node:http2';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { InProcessNetwork, VirtualClock } from '@naru/testkit';
import t, { type Test } from 'tap';
import type { Http2Response } from '../src/server/http2/http2-response.ts';
import { Http2Server } from '../src/server/http2/http2-server.ts';
import { answerOf, closeOf } from './http2-client.ts';

interface Connection {
  readonly clock: VirtualClock;
  readonly client: Duplex;
  readonly accepted: Duplex;
  readonly startSession: () => ClientHttp2Session;
  /** The next request for a path other than /ok. The test answers it. */
  readonly nextRequest: () => Promise<[IncomingMessage, ServerResponse]>;
}

async function newConnection(test: Test): Promise<Connection> {
  const clock = new VirtualClock();
  const events = new EventEmitter();
  const server = new Http2Server({
    streamsMax: 2,
    clock,
    handle: (request, response) => {
      if (request.url === '/ok') response.end('ok');
      else events.emit('request', request, response);
    },
  });
  const network = new InProcessNetwork();
  const accepting = Promise.withResolvers<Duplex>();
  const client = network
    .connectTo({ accept: accepting.resolve })()
    .on('error', () => {});
  const accepted = await accepting.promise;
  server.accept(accepted as Socket);
  test.teardown(() => network[Symbol.dispose]());
  const options = { createConnection: () => client, maxSendHeaderBlockLength: 2 ** 24 };
  return {
    clock,
    client,
    accepted,
    startSession: () => connect('http://127.0.0.1', options).on('error', () => {}),
    nextRequest: async () => (await once(events, 'request')) as [IncomingMessage, ServerResponse],
  };
}

function frame(type: number, flags: number, streamId: number, payload: readonly number[]): Buffer {
  return Buffer.from([0, 0, payload.length, type, flags, 0, 0, 0, streamId, ...payload]);
}

const preface = Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), frame(4, 0, 0, [])]);
/** The HEADERS of `POST http://a/`, with a body to follow. */
const postFrame = (streamId: number): Buffer => frame(1, 4, streamId, [0x83, 0x86, 0x84, 1, 1, 0x61]);
const resetFrame = (code: number): Buffer => frame(3, 0, 1, [0, 0, 0, code]);

await t.test('a stream beyond the limit is refused', async (t) => {
  const session = (await newConnection(t)).startSession();
  for (let i = 0; i < 2; i++) session.request().on('error', () => {});
  const third = session.request();
  await closeOf(third);
  t.equal(third.rstCode, constants.NGHTTP2_REFUSED_STREAM);
});

await t.test('an interrupted upload is an error, not a short body', async (t) => {
  for (const code of [constants.NGHTTP2_CANCEL, constants.NGHTTP2_NO_ERROR, undefined]) {
    const { client, nextRequest } = await newConnection(t);
    client.write(Buffer.concat([preface, postFrame(1), frame(0, 0, 1, [0x61])]));
    const [request, response] = await nextRequest();
    if (code === undefined) client.destroy();
    else client.write(resetFrame(code));
    await t.rejects(text(request), { code: 'ECONNRESET' });
    t.ok(response.closed && response.destroyed);
  }
});

await t.test('a client may cancel thousands of streams, but not without limit', async (t) => {
  const { client, accepted, nextRequest } = await newConnection(t);
  const resets = (count: number): Buffer => Buffer.alloc(count * 13, resetFrame(constants.NGHTTP2_CANCEL));
  client.resume().write(Buffer.concat([preface, postFrame(1)]));
  await nextRequest();
  client.write(Buffer.concat([resets(4000), postFrame(3)]));
  await t.resolves(nextRequest());
  const received: Buffer[] = [];
  client.on('data', (chunk: Buffer) => received.push(chunk)).write(resets(20_000));
  const goaway = frame(7, 0, 0, [0, 0, 0, 3, 0, 0, 0, 0]).subarray(0, -1);
  while (!Buffer.concat(received).includes(goaway)) await once(client, 'data');
  accepted.destroy();
});

await t.test('headers are limited to 1 MiB, and methods to those of HTTP/1.1', async (t) => {
  const session = (await newConnection(t)).startSession();
  const headers = (count: number): Record<string, string | string[]> => ({
    ':path': '/ok',
    'x-a': Array.from({ length: count }, () => 'a'.repeat(1000)),
  });
  await answerOf(session.request({ ':path': '/ok' }));
  t.equal((await answerOf(session.request(headers(1000)))).status, 200);
  await t.rejects(answerOf(session.request(headers(1100))), { code: 'ERR_HTTP2_STREAM_ERROR' });
  t.equal((await answerOf(session.request({ ':method': 'BREW' }).end())).status, 400);
});

await t.test('a connection without a preface is dropped, with its timers', async (t) => {
  const { clock, accepted } = await newConnection(t);
  await clock.advance(31_999);
  t.notOk(accepted.destroyed);
  await Promise.all([closeOf(accepted), clock.advance(1)]);
  t.equal(clock.pending, 0);
});

await t.test('a client that answers pings keeps a quiet stream, and gets GOAWAY after 90 s without one', async (t) => {
  const { clock, startSession, nextRequest } = await newConnection(t);
  const session = startSession();
  session.request().resume();
  const [, response] = await nextRequest();
  for (let i = 0; i < 3; i++) {
    await Promise.all([once(session, 'ping'), clock.advance(120_000)]);
    t.equal((await answerOf(session.request({ ':path': '/ok' }))).status, 200);
  }
  await closeOf(response.end());
  await clock.advance(89_999);
  t.notOk(session.closed);
  await Promise.all([once(session, 'goaway'), clock.advance(1)]);
});

await t.test('a client that ignores pings is dropped', async (t) => {
  const { clock, client, accepted, nextRequest } = await newConnection(t);
  client.write(Buffer.concat([preface, postFrame(1)]));
  const [, response] = await nextRequest();
  await clock.advance(239_999);
  t.notOk(accepted.destroyed);
  await Promise.all([closeOf(response), clock.advance(1)]);
  t.ok(accepted.destroyed);
});

await t.test("a response's view of the socket counts only its own bytes", async (t) => {
  const { startSession, nextRequest } = await newConnection(t);
  const session = startSession();
  session.request().on('error', () => {});
  const [, response] = await nextRequest();
  const view = (response as unknown as Http2Response).socketView();
  await answerOf(session.request({ ':path': '/ok' }));
  t.equal(view.bytesWritten, 0);
  response.write('event');
  t.ok(view.bytesWritten > 0);
});
