// SPDY, with generated input: a session accepts the bytes or ends, and streams survive any fragmentation.
import { deepStrictEqual } from 'node:assert';
import { once } from 'node:events';
import fc from 'fast-check';
import { settle } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import { SpdyHeaders } from '../src/streaming/spdy-headers.ts';
import { SpdySession, STREAMS_MAX, type SpdyStream } from '../src/streaming/spdy-session.ts';
import { SpdyFrames } from './support/spdy-client.ts';

/** long/spdy.test.ts runs more. */
const run = propertyRuns(30);
const bytes = (maxLength: number): fc.Arbitrary<Buffer> =>
  fc.uint8Array({ maxLength }).map((each) => Buffer.from(each));

function open(onStream: (stream: SpdyStream) => void = () => undefined): SpdySession {
  return new SpdySession({ send: () => undefined, onStream });
}

await t.test('arbitrary bytes are accepted, or end the session with an error', async (t) => {
  const control = fc.tuple(fc.constantFrom(1, 2, 3, 4, 6, 7, 8, 9), bytes(40)).map(([type, payload]) => {
    const head = Buffer.from([0x80, 3, 0, type, 0, 0, 0, payload.length]);
    return Buffer.concat([head, payload]);
  });
  const data = fc.tuple(fc.nat({ max: 4 }), fc.nat({ max: 255 }), bytes(40)).map(([id, flags, payload]) => {
    const head = Buffer.from([0, 0, 0, id, flags, 0, 0, payload.length]);
    return Buffer.concat([head, payload]);
  });
  let taken = 0;
  const found = await fc.check(
    fc.asyncProperty(fc.array(fc.oneof(control, data, bytes(20)), { maxLength: 8 }), async (parts) => {
      using session = open();
      await session.receive(Buffer.concat(parts)).then(
        () => taken++,
        (error: unknown) => {
          if (!(error instanceof Error)) throw new Error('not an error');
        },
      );
    }),
    { ...run, numRuns: 5 * run.numRuns, timeout: 2000 },
  );
  t.notOk(found.failed, `${found.counterexample?.[0].map((each) => each.toString('hex')).join(' ')}`);
  t.ok(taken > run.numRuns / 2, `${taken} inputs were accepted`);
});

await t.test('consecutive header blocks survive encoding and decoding', async (t) => {
  const name = fc.stringMatching(/^[a-z][a-z0-9-]{0,20}$/u);
  const value = fc.oneof(
    fc.string({ unit: 'grapheme' }),
    fc.nat({ max: 60_000 }).map((length) => 'x'.repeat(length)),
  );
  const blocks = fc.array(fc.array(fc.tuple(name, value), { maxLength: 6 }), { minLength: 1, maxLength: 4 });
  await t.resolves(
    fc.assert(
      fc.asyncProperty(blocks, async (sent) => {
        using writer = new SpdyHeaders();
        using reader = new SpdyHeaders();
        for (const block of sent) {
          const headers = new Map(block);
          deepStrictEqual(await reader.decode(await writer.encode(headers)), headers);
        }
      }),
      { ...run, timeout: 2000 },
    ),
  );
});

await t.test('a header block that decompresses to more than 1 MiB is rejected', async (t) => {
  using writer = new SpdyHeaders();
  using reader = new SpdyHeaders();
  const block = await writer.encode(new Map([['a', 'x'.repeat(2 ** 21)]]));
  t.ok(block.length < 2 ** 13);
  await t.rejects(reader.decode(block), /more than 1048576 bytes of headers/u);
});

await t.test('streams arrive whole and in order, however their bytes are fragmented', async (t) => {
  const pieces = fc.array(fc.tuple(fc.constantFrom(1, 3, 5), bytes(100)), { maxLength: 12 });
  await t.resolves(
    fc.assert(
      fc.asyncProperty(pieces, fc.array(fc.nat({ max: 90 }), { minLength: 1 }), async (sent, cuts) => {
        const frames = new SpdyFrames();
        const received = new Map<number, string>();
        const ends: Promise<number>[] = [];
        using session = open((stream) => {
          received.set(stream.id, stream.headers.get('streamtype') ?? '');
          stream.incoming.on('data', (chunk: Buffer) =>
            received.set(stream.id, `${received.get(stream.id)} ${chunk.toString('hex')}`),
          );
          ends.push(once(stream.incoming, 'end').then(() => stream.id));
        });
        const expected = new Map([1, 3, 5].map((id) => [id, `type-${id}`]));
        const all: Buffer[] = [];
        for (const [id, streamtype] of expected) all.push(await frames.synStream(id, { streamtype }));
        for (const [id, payload] of sent) {
          all.push(frames.data(id, payload));
          if (payload.length > 0) expected.set(id, `${expected.get(id)} ${payload.toString('hex')}`);
        }
        for (const id of expected.keys()) all.push(frames.data(id, Buffer.alloc(0), true));
        const whole = Buffer.concat(all);
        for (let at = 0, i = 0; at < whole.length; i++) {
          const length = 1 + (cuts[i % cuts.length] ?? 0);
          await session.receive(whole.subarray(at, at + length));
          at += length;
        }
        deepStrictEqual(await Promise.all(ends), [1, 3, 5]);
        deepStrictEqual(received, expected);
      }),
      run,
    ),
  );
});

/** How many streams a session accepts, of `count` that have these headers. */
async function accepted(
  count: number,
  headers: Readonly<Record<string, string>>,
  streamsMax?: number,
): Promise<number> {
  const frames = new SpdyFrames();
  let streams = 0;
  using session = new SpdySession({ send: () => undefined, onStream: () => streams++, streamsMax });
  for (let i = 0; i < count; i++) await session.receive(await frames.synStream(2 * i + 1, headers));
  return streams;
}

await t.test(
  'a session holds the streams of hundreds of forwarded connections, but none with long headers',
  async (t) => {
    t.equal(await accepted(600, { streamtype: 'data' }), 600);
    t.equal(await accepted(1, { streamtype: 'x'.repeat(4096) }), 0);
  },
);

await t.test('streams beyond the limit are refused', async (t) => {
  t.equal(await accepted(5, {}, 4), 4);
});

await t.test('a session stops reading from a peer that leaves its replies unread', async (t) => {
  const drained = Promise.withResolvers<void>();
  let replies = 0;
  const send = async (): Promise<void> => {
    replies++;
    await drained.promise;
  };
  using session = new SpdySession({ send, onStream: () => undefined });
  const ping = Buffer.of(0x80, 3, 0, 6, 0, 0, 0, 4, 0, 0, 0, 1);
  const received = session.receive(Buffer.alloc((STREAMS_MAX + 10) * ping.length, ping));
  await settle();
  t.equal(replies, STREAMS_MAX + 1);
  drained.resolve();
  await received;
  t.equal(replies, STREAMS_MAX + 10);
});
