import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { Ticker } from '../../src/driver/ticker.ts';

function start(isQuiet: () => boolean): { clock: VirtualClock; ticker: Ticker; ticks: number[] } {
  const clock = new VirtualClock();
  const startMs = clock.monotonic();
  const ticks: number[] = [];
  const ticker = new Ticker(clock, 100, () => {
    ticks.push(clock.monotonic() - startMs);
    return isQuiet();
  });
  ticker.start();
  return { clock, ticker, ticks };
}

await t.test('an idle member ticks at half the rate, and returns to the full rate in phase', async (t) => {
  const { clock, ticker, ticks } = start(() => true);
  await clock.advance(730);
  t.strictSame(ticks.splice(0), [100, 200, 300, 500, 700]);
  ticker.noteActivity();
  await clock.advance(500);
  t.strictSame(ticks.splice(0), [800, 900, 1000, 1200]);
  ticker.stop();
  ticker.noteActivity();
  await clock.advance(500);
  t.strictSame(ticks, []);
});

await t.test('a follower whose leader falls silent under load keeps the full rate', async (t) => {
  const { clock, ticks } = start(() => false);
  await clock.advance(600);
  t.strictSame(ticks, [100, 200, 300, 400, 500, 600]);
});

await t.test('a follower becomes idle although its idle leader skips every other tick', async (t) => {
  let count = 0;
  const { clock, ticks } = start(() => ++count % 2 === 0);
  await clock.advance(1000);
  t.strictSame(ticks.slice(-3), [600, 800, 1000]);
});
