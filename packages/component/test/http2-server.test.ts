/** The limits and timeouts of HTTP/2 connections. */
import { EventEmitter, once } from 'node:events';
import { connect, constants, type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { InProcessNetwork, settle, VirtualClock } from '@naru/testkit';
import { slow } from '@naru/testkit/scale';
import t, { type Test } from '@naru/testkit/tap';
import {
  errorCodes,
  flags,
  frame,
  FrameSplitter,
  frameTypes,
  numbersFrame,
  PREFACE,
  settingsFrame,
} from '../src/http2/frames.ts';
import type { Header } from '../src/http2/hpack-decoder.ts';
import type { Http2Limits } from '../src/http2/http2-connection.ts';
import { encodeHeaders, Http2Server, type Http2Request, type Http2Response } from '../src/http2/index.ts';

const { DATA, GOAWAY, HEADERS, PING, RST_STREAM } = frameTypes;

interface Connection {
  readonly clock: VirtualClock;
  readonly client: Duplex;
  readonly accepted: Duplex;
  readonly startSession: () => ClientHttp2Session;
  /** The next request for a path other than /ok. The test answers it. */
  readonly nextRequest: () => Promise<[Http2Request, Http2Response]>;
}

async function newConnection(test: Test, limits: Partial<Http2Limits> = {}): Promise<Connection> {
  const clock = new VirtualClock();
  const events = new EventEmitter();
  const server = new Http2Server({
    streamsMax: 2,
    streamWindowBytes: 65_535,
    headerBytesMax: 1 << 20,
    prefaceTimeoutMs: 32_000,
    idleTimeoutMs: 90_000,
    pingIntervalMs: 120_000,
    ...limits,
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
    nextRequest: async () => (await once(events, 'request')) as [Http2Request, Http2Response],
  };
}

/** The status of a response, once its body has been read. */
async function statusOf(stream: ClientHttp2Stream): Promise<unknown> {
  const [head] = await Promise.all([once(stream, 'response'), once(stream.resume(), 'end')]);
  return (head as [Record<string, unknown>])[0][':status'];
}

/** Resolves on `close`, even after an error. */
async function closeOf(emitter: EventEmitter): Promise<void> {
  await new Promise((resolve) => emitter.on('error', () => {}).once('close', resolve));
}

type Frame = readonly [type: number, flag: number, stream: number, payload: Buffer];

/** Collects the frames that the server sends. */
function framesOf(client: Duplex): Frame[] {
  const splitter = new FrameSplitter();
  const frames: Frame[] = [];
  client.on('data', (chunk: Buffer) => splitter.push(chunk, (...each) => frames.push(each)));
  return frames;
}

const preface = Buffer.concat([PREFACE, settingsFrame([])]);
const post = (path = '/'): Header[] => [
  [':method', 'POST'],
  [':scheme', 'http'],
  [':path', path],
];
/** The HEADERS of a request with a body to follow. */
const postFrame = (stream: number, fields = post()): Buffer =>
  frame(HEADERS, flags.END_HEADERS, stream, encodeHeaders(fields));
const resetFrame = (code: number, stream = 1): Buffer => numbersFrame(RST_STREAM, stream, code);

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
    client.write(Buffer.concat([preface, postFrame(1), frame(DATA, 0, 1, Buffer.from('a'))]));
    const [request, response] = await nextRequest();
    if (code === undefined) client.destroy();
    else client.write(resetFrame(code));
    await t.rejects(text(request), { code: 'ECONNRESET' });
    await settle();
    t.ok(response.closed && response.destroyed);
  }
});

await t.test('a malformed request is reset, and no field is dropped from one that is served', async (t) => {
  const cases: Readonly<Record<string, Header[]>> = {
    'a control character': [...post('/ok'), ['a', 'b\u0001']],
    'a line break': [...post('/ok'), ['a', 'b\r\nc: d']],
    'an uppercase name': [...post('/ok'), ['A', 'b']],
    'a space in a name': [...post('/ok'), ['a ', 'b']],
    'an empty name': [...post('/ok'), ['', 'b']],
    'a space in the path': post('/ok HTTP/1.1'),
    'an absolute URL': post('http://a/ok'),
    'two paths': [...post('/ok'), [':path', '/ok']],
    'no method': post('/ok').slice(1),
    'an unknown pseudo-header': [...post('/ok'), [':protocol', 'websocket']],
    'a pseudo-header after a field': [['a', 'b'], ...post('/ok')],
    'two lengths': [...post('/ok'), ['content-length', '1'], ['content-length', '2']],
    'a signed length': [...post('/ok'), ['content-length', '+1']],
    'a body beyond its length': [...post(), ['content-length', '0']],
    'a body short of its length': [...post(), ['content-length', '2']],
  };
  for (const [name, fields] of Object.entries(cases)) {
    const { client } = await newConnection(t);
    const frames = framesOf(client);
    client.write(Buffer.concat([preface, postFrame(1, fields), frame(DATA, flags.END_STREAM, 1, Buffer.from('a'))]));
    await settle();
    const answers = frames.filter(([, , stream]) => stream === 1);
    t.strictSame(answers, [[RST_STREAM, 0, 1, Buffer.from([0, 0, 0, errorCodes.PROTOCOL_ERROR])]], name);
  }
  const { client, nextRequest } = await newConnection(t);
  client.write(Buffer.concat([preface, postFrame(1, [...post(), ['a', ' b\t'], ['a', ''], ['c', '\u00FF']])]));
  t.strictSame((await nextRequest())[0].rawHeaders, ['a', ' b\t', 'a', '', 'c', '\u00FF']);
});

await t.test('a client may cancel thousands of streams, but not without limit', slow, async (t) => {
  const { clock, client } = await newConnection(t);
  const frames = framesOf(client);
  let id = -1;
  const cancel = async (count: number): Promise<number | undefined> => {
    const pair = (): Buffer[] => [postFrame((id += 2)), resetFrame(errorCodes.CANCEL, id)];
    client.write(Buffer.concat(Array.from({ length: count }, pair).flat()));
    await settle();
    return frames.find(([type]) => type === GOAWAY)?.[3].readUInt32BE(4);
  };
  client.write(preface);
  t.equal(await cancel(5000), undefined);
  await clock.advance(1000);
  t.equal(await cancel(500), undefined);
  t.equal(await cancel(1), errorCodes.ENHANCE_YOUR_CALM);
});

await t.test('a draining connection serves the streams that were in flight', async (t) => {
  const { client, nextRequest } = await newConnection(t);
  const frames = framesOf(client);
  const lastStreams = (): number[] => frames.filter(([type]) => type === GOAWAY).map((each) => each[3].readUInt32BE(0));
  client.write(Buffer.concat([preface, postFrame(1)]));
  (await nextRequest())[1].shouldKeepAlive = false;
  client.write(postFrame(3, post('/ok')));
  await settle();
  t.ok(frames.some(([type, , stream]) => type === HEADERS && stream === 3));
  t.strictSame(lastStreams(), [2 ** 31 - 1]);
  client.write(frame(PING, flags.ACK, 0, frames.find(([type]) => type === PING)?.[3] ?? Buffer.alloc(0)));
  await settle();
  t.strictSame(lastStreams(), [2 ** 31 - 1, 3]);
});

await t.test('oversized request headers get 431, and the connection stays usable', async (t) => {
  const session = (await newConnection(t)).startSession();
  const request = (count: number): ClientHttp2Stream =>
    session.request({ ':path': '/ok', 'x-a': Array.from({ length: count }, () => 'a'.repeat(1000)) });
  t.equal(await statusOf(request(1100)), 431);
  t.equal(await statusOf(request(1000)), 200);
});

await t.test('response headers may exceed a frame, and a client may disable the dynamic table', async (t) => {
  const { startSession, nextRequest } = await newConnection(t);
  const session = startSession();
  await new Promise((resolve) => session.settings({ headerTableSize: 0 }, resolve));
  const answered = once(session.request().resume(), 'response');
  const [, response] = await nextRequest();
  t.throws(() => response.writeHead(200, { a: 'b\r\nc: d' }), { code: 'ERR_INVALID_CHAR' });
  response.writeHead(200, { connection: 'close', a: 'b'.repeat(40_000) }).end();
  t.match((await answered)[0], { a: 'b'.repeat(40_000) });
});

await t.test('a stream with unlimited data does not starve another', async (t) => {
  const { client, nextRequest } = await newConnection(t);
  const frames = framesOf(client);
  client.write(Buffer.concat([PREFACE, settingsFrame([[4, 2 ** 30]]), postFrame(1)]));
  (await nextRequest())[1].write(Buffer.alloc(1 << 20));
  client.write(postFrame(3, post('/ok')));
  for (let i = 0; i < 2; i++) client.write(numbersFrame(frameTypes.WINDOW_UPDATE, 0, 100));
  await settle();
  t.ok(frames.some(([type, flag, stream]) => type === DATA && stream === 3 && flag === flags.END_STREAM));
});

await t.test('uploads that are not read do not starve one that is', async (t) => {
  const { startSession, nextRequest } = await newConnection(t, { streamsMax: 16 });
  const session = startSession();
  const upload = async (): Promise<Http2Request> => {
    const stream = session.request({ ':method': 'POST' }).on('error', () => {});
    stream.end(Buffer.alloc(1 << 20));
    return (await nextRequest())[0];
  };
  for (let i = 0; i < 15; i++) await upload();
  await settle();
  let received = 0;
  (await upload()).on('data', (chunk: Buffer) => (received += chunk.length));
  await settle();
  t.equal(received, 1 << 20);
});

await t.test('a large response passes through the socket in parts of the backlog size', slow, async (t) => {
  const { client, accepted, nextRequest } = await newConnection(t, { socketBacklogBytes: 64 << 10 });
  const frames = framesOf(client);
  const window = numbersFrame(frameTypes.WINDOW_UPDATE, 0, 2 ** 30);
  client.write(Buffer.concat([PREFACE, settingsFrame([[4, 2 ** 30]]), window, postFrame(1)]));
  const [, response] = await nextRequest();
  accepted.cork();
  response.end(Buffer.alloc(4 << 20));
  await settle();
  t.ok(accepted.writableLength < 96 << 10, `${accepted.writableLength} bytes wait in the socket`);
  accepted.uncork();
  await settle();
  t.ok(frames.some(([type, flag]) => type === DATA && flag === flags.END_STREAM));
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
    t.equal(await statusOf(session.request({ ':path': '/ok' })), 200);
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
  const view = response.socketView();
  await statusOf(session.request({ ':path': '/ok' }));
  t.equal(view.bytesWritten, 0);
  response.write('event');
  t.ok(view.bytesWritten > 0);
});

await t.test('a response accepts the encodings and callbacks of a writable stream', async (t) => {
  const { startSession, nextRequest } = await newConnection(t);
  const body = text(startSession().request());
  const [, response] = await nextRequest();
  await new Promise<void>((resolve) => void response.write('61', 'hex', resolve));
  await new Promise<void>((resolve) => void response.end('62', 'hex', resolve));
  t.equal(await body, 'ab');
});
