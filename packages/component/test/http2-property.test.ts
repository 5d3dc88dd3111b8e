import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { propertyRuns, scaled } from '@naru/testkit/scale';
import fc from 'fast-check';
import { frame, FrameSplitter, frameTypes, PREFACE, settingsFrame } from '../src/http2/frames.ts';
import { HpackDecoder } from '../src/http2/hpack-decoder.ts';
import { encodeHeaders } from '../src/http2/hpack-encoder.ts';
import { Http2Connection } from '../src/http2/http2-connection.ts';

const bytes = fc.uint8Array({ maxLength: 64 }).map((each) => Buffer.from(each));

await t.test('headers round-trip through HPACK', (t) => {
  const name = fc.stringMatching(/^[a-z][a-z0-9-]{0,20}$/u);
  const value = fc.stringMatching(/^[ -~]{0,300}$/u);
  fc.assert(
    fc.property(fc.array(fc.tuple(name, value), { maxLength: 8 }), (headers) => {
      const read = new HpackDecoder(1 << 20).decode(encodeHeaders(headers));
      t.strictSame(
        read?.map(([key, text]) => [key, text]),
        headers,
      );
    }),
    propertyRuns(200),
  );
  t.end();
});

/** Frames of known and unknown types, on a few streams. */
const frames = fc.array(
  fc.tuple(fc.nat({ max: 11 }), fc.constantFrom(0, 1, 4, 5, 8, 0x25, 0x2d, 255), fc.nat({ max: 7 }), bytes),
  { maxLength: 12 },
);

await t.test('frames are reassembled from chunks of any size', (t) => {
  fc.assert(
    fc.property(frames, fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 }), (sent, cuts) => {
      const whole = Buffer.concat(sent.map((each) => frame(...each)));
      const splitter = new FrameSplitter();
      const received: (readonly [number, number, number, Buffer])[] = [];
      for (let at = 0, i = 0; at < whole.length; i++) {
        const end = at + (cuts[i % cuts.length] ?? 1);
        splitter.push(whole.subarray(at, end), (...each) => received.push(each));
        at = end;
      }
      t.strictSame(received, sent);
    }),
    propertyRuns(200),
  );
  t.end();
});

/** A connection that is fed through `receive`, and the types of the frames that it sends. */
function openConnection(): Disposable & { receive(chunk: Buffer): void; readonly types: number[]; closed: number } {
  const splitter = new FrameSplitter();
  const types: number[] = [];
  const socket = new Duplex({
    read: () => undefined,
    write(chunk: Buffer, _encoding, done) {
      splitter.push(chunk, (type) => types.push(type));
      done();
    },
  });
  Object.assign(socket, { setNoDelay: () => socket, destroySoon: () => socket.destroy() });
  const opened = { receive: (chunk: Buffer): void => void socket.emit('data', chunk), types, closed: 0 };
  const connection = new Http2Connection(socket as unknown as Socket, {
    streamsMax: 3,
    streamWindowBytes: 65_535,
    headerBytesMax: 65_536,
    onStream: (stream) => {
      stream.listener = {
        data: (chunk) => stream.consumed(chunk.length),
        ended: () => stream.end(encodeHeaders([['grpc-status', '0']])),
        sent: () => undefined,
        closed: () => undefined,
      };
    },
    onClosed: () => opened.closed++,
  });
  return Object.assign(opened, { [Symbol.dispose]: () => connection.destroy() });
}

await t.test('arbitrary frames are served, or close the connection with an error code', async (t) => {
  const request = encodeHeaders([
    [':method', 'POST'],
    [':path', '/x'],
  ]);
  let [served, refused] = [0, 0];
  await fc.assert(
    fc.asyncProperty(frames, async (sent) => {
      using connection = openConnection();
      const known = sent.map(([type, flag, stream, payload]) =>
        frame(type, flag, stream, type === frameTypes.HEADERS && payload.length % 2 === 0 ? request : payload),
      );
      connection.receive(Buffer.concat([PREFACE, settingsFrame([]), ...known]));
      await turn();
      const isRefused = connection.types.includes(frameTypes.GOAWAY);
      if (isRefused) refused++;
      else served++;
      return connection.closed === (isRefused ? 1 : 0);
    }),
    propertyRuns(1000),
  );
  t.ok(Math.min(served, refused) > scaled(100), `${served} served, ${refused} refused`);
});
