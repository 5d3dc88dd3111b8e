/** Frames that break a rule of RFC 9113, and kube-apiserver's reaction. test/interop confirms the reactions with the real one. */
import type { Duplex } from 'node:stream';
import { encodeHeaders, frames, HpackDecoder, type Header } from '@naru/component/http2';

const { errorCodes, flags, frame, FrameSplitter, frameTypes, numbersFrame, PREFACE, settingsFrame } = frames;
const { DATA, GOAWAY, HEADERS, PING, PRIORITY, RST_STREAM, WINDOW_UPDATE } = frameTypes;
const { END_HEADERS, END_STREAM, PADDED } = flags;

type Reaction = `${'GOAWAY' | 'RST_STREAM'} ${frames.ErrorCode}` | `status ${number}`;
type Violation = readonly [name: string, reaction: Reaction, ...sent: Buffer[]];

/** `token` must be allowed to create and watch ConfigMaps. */
export function violations(token: string): readonly Violation[] {
  const path = '/api/v1/namespaces/default/configmaps';
  const block = (changes: Readonly<Record<string, string>> = {}): Buffer => {
    const pseudo = { ':method': 'GET', ':scheme': 'https', ':authority': 'api', ':path': '/version' };
    return encodeHeaders(Object.entries({ ...pseudo, ...changes, authorization: `Bearer ${token}` }));
  };
  const get = (id: number, changes = {}): Buffer => frame(HEADERS, END_HEADERS | END_STREAM, id, block(changes));
  const open = (id: number): Buffer =>
    frame(HEADERS, END_HEADERS, id, block({ ':method': 'POST', ':path': path, 'content-type': 'application/json' }));
  const halfClosed = get(1, { ':path': `${path}?watch=1` });
  const trailers = (field: Header, end: number = END_STREAM): Buffer =>
    frame(HEADERS, END_HEADERS | end, 1, encodeHeaders([field]));
  const zeros = (type: number, id: number, length: number): Buffer => frame(type, 0, id, Buffer.alloc(length));
  const cancel = (id: number): Buffer => numbersFrame(RST_STREAM, id, errorCodes.CANCEL);
  const onStream1 = Buffer.from([0, 0, 0, 1, 0]);
  const [fatal, wrongSize] = ['GOAWAY PROTOCOL_ERROR', 'GOAWAY FRAME_SIZE_ERROR'] as const;
  const [malformed, closed] = ['RST_STREAM PROTOCOL_ERROR', 'RST_STREAM STREAM_CLOSED'] as const;
  return [
    ['a stream ID below the previous one', fatal, open(5), get(3)],
    ['a reused stream ID', fatal, open(1), cancel(1), get(1)],
    ['trailers on a closed stream', fatal, open(1), cancel(1), trailers(['a', 'b'])],
    ['DATA on a closed stream', closed, open(1), cancel(1), zeros(DATA, 1, 1)],
    ['HEADERS on a half-closed stream', closed, halfClosed, trailers(['a', 'b'])],
    ['DATA on a half-closed stream', closed, halfClosed, zeros(DATA, 1, 1)],
    ['DATA on an even stream', fatal, open(3), zeros(DATA, 2, 1)],
    ['RST_STREAM on an even stream', fatal, open(3), cancel(2)],
    ['WINDOW_UPDATE on an even stream', fatal, open(3), numbersFrame(WINDOW_UPDATE, 2, 1)],
    ['WINDOW_UPDATE of zero', malformed, open(1), numbersFrame(WINDOW_UPDATE, 1, 0)],
    [
      'a stream window that overflows',
      'RST_STREAM FLOW_CONTROL_ERROR',
      open(1),
      numbersFrame(WINDOW_UPDATE, 1, 2 ** 31 - 1),
    ],
    ['too much padding', fatal, open(1), frame(DATA, PADDED, 1, Buffer.from([1]))],
    ['PRIORITY on stream 0', fatal, zeros(PRIORITY, 0, 5)],
    ['a short PRIORITY', wrongSize, zeros(PRIORITY, 1, 4)],
    ['a long PRIORITY', wrongSize, zeros(PRIORITY, 1, 6)],
    ['PRIORITY that depends on its stream', malformed, open(1), frame(PRIORITY, 0, 1, onStream1)],
    [
      'HEADERS that depend on their stream',
      malformed,
      frame(HEADERS, END_HEADERS | flags.PRIORITY, 1, Buffer.concat([onStream1, block()])),
    ],
    ['GOAWAY on a stream', fatal, zeros(GOAWAY, 1, 8)],
    ['a short GOAWAY', wrongSize, zeros(GOAWAY, 0, 7)],
    ['an invalid ENABLE_PUSH', fatal, settingsFrame([[2, 2]])],
    ['an invalid ENABLE_CONNECT_PROTOCOL', fatal, settingsFrame([[8, 2]])],
    ['PING on a stream', fatal, zeros(PING, 1, 8)],
    ['trailers without END_STREAM', malformed, open(1), trailers(['a', 'b'], 0)],
    ['a pseudo-header in trailers', malformed, open(1), trailers([':method', 'GET'])],
    ['an uppercase trailer', malformed, open(1), trailers(['A', 'b'])],
    ['a line break in a trailer', malformed, open(1), trailers(['a', 'b\nc'])],
    ['user information in :authority', malformed, get(1, { ':authority': 'joe@api' })],
    ['an empty :path', malformed, get(1, { ':path': '' })],
    ['a response pseudo-header', malformed, get(1, { ':status': '200' })],
    ['CONNECT with a path', malformed, get(1, { ':method': 'CONNECT' })],
    ['a Connection header', 'status 400', get(1, { connection: 'close' })],
    ['a Host that differs from :authority', 'status 200', get(1, { host: 'other' })],
    ['a value that starts with a space', 'status 200', get(1, { a: ' b' })],
  ];
}

/** Sends the frames on a new connection, and resolves with the server's first error, or the status if one is expected. */
export async function reactionTo([, expected, ...sent]: Violation, socket: Duplex): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>();
  const [splitter, decoder] = [new FrameSplitter(), new HpackDecoder(Infinity)];
  const nameOf = (code: number): string | undefined =>
    Object.entries(errorCodes).find(([, each]) => each === code)?.[0];
  const expectsStatus = expected.startsWith('status');
  const ping = numbersFrame(PING, 0, 0, 0);
  let pings = 0;
  socket.on('data', (chunk: Buffer) =>
    splitter.push(chunk, (type, _flag, _id, payload) => {
      if (type === GOAWAY) resolve(`GOAWAY ${nameOf(payload.readUInt32BE(4))}`);
      if (type === RST_STREAM) resolve(`RST_STREAM ${nameOf(payload.readUInt32BE(0))}`);
      if (type === HEADERS && expectsStatus) resolve(`status ${decoder.decode(payload)?.[0]?.[1]}`);
      if (type !== PING || expectsStatus) return;
      // Go may answer the first ping before it sends an error.
      if (++pings === 1) socket.write(ping);
      else resolve('ignored');
    }),
  );
  socket.on('error', ({ message }) => resolve(message)).on('close', () => resolve('closed'));
  socket.write(Buffer.concat([PREFACE, settingsFrame([]), ...sent, ping]));
  return await promise.finally(() => socket.destroy());
}
