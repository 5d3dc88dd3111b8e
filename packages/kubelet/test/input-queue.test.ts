// The flow control of a WebSocket client's input to exec and attach.
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { settle, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { InputQueue, READ_AHEAD_BYTES, READ_AHEAD_MS } from '../src/streaming/input-queue.ts';

const MESSAGE = Buffer.alloc(32 * 1024);
const BUDGET_BYTES = 3 * READ_AHEAD_BYTES;

/** A client with endless input, and a program that reads only what the test reads from `stdin`. */
function session(budget = { bytes: BUDGET_BYTES }, clock = new VirtualClock()) {
  const client = { isPaused: false, sentBytes: 0, pings: 0, pongs: 0 };
  const stdin = new PassThrough({ highWaterMark: 1 });
  const socket = {
    pause: () => void (client.isPaused = true),
    resume: () => void (client.isPaused = false),
    ping: () => void (client.pings += 1),
    pong: () => void (client.pongs += 1),
  };
  const queue = new InputQueue({ socket, stdin, budget, clock });
  /** Sends as much as the queue takes, then advances to its next tick. */
  const step = async (): Promise<void> => {
    for (; !client.isPaused; client.sentBytes += MESSAGE.length) queue.write(MESSAGE);
    await clock.advance(READ_AHEAD_MS);
  };
  return { client, stdin, queue, budget, clock, step };
}

await t.test('input is read ahead of a stalled program, with pongs, until the budget is used up', async (t) => {
  const { client, stdin, queue, budget, step } = session();
  for (let i = 0; i < 10; i++) await step();
  t.match(client, { isPaused: true, pongs: 4, pings: 6 }, 'then pings detect a disconnect');
  t.ok(client.sentBytes > 0.9 * BUDGET_BYTES && client.sentBytes <= BUDGET_BYTES + MESSAGE.length);
  queue.end();
  t.equal((await text(stdin)).length, client.sentBytes, 'all input precedes its end');
  t.equal(budget.bytes, BUDGET_BYTES);
});

await t.test('sessions share the budget, and one that ends returns its part', async (t) => {
  const first = session();
  for (let i = 0; i < 4; i++) await first.step();
  const second = session(first.budget);
  for (let i = 0; i < 4; i++) await second.step();
  t.equal(second.client.sentBytes, MESSAGE.length);
  first.queue[Symbol.dispose]();
  first.queue.write(MESSAGE);
  await settle();
  t.strictSame([first.budget.bytes, first.client.isPaused], [BUDGET_BYTES, false]);
  for (let i = 0; i < 2; i++) await second.step();
  t.ok(second.client.sentBytes > MESSAGE.length);
});

await t.test('a client gets pongs while a slow program reads, even without a budget', async (t) => {
  const { client, stdin, clock, step } = session({ bytes: 0 });
  for (let i = 0; i < 5; i++) {
    await step();
    stdin.read();
    await settle();
  }
  t.match(client, { sentBytes: 5 * MESSAGE.length, pongs: 5 });
  await clock.advance(10 * READ_AHEAD_MS);
  t.equal(client.pongs, 5, 'an idle session gets none');
});
