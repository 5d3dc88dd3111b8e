import { timeoutSignal } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';

await t.test('without a stall, a timeout fires on time', async (t) => {
  for (const ms of [1, 17, 1000]) {
    const clock = new VirtualClock();
    const signal = timeoutSignal(ms, clock);
    await clock.advance(ms - 1);
    t.equal(signal.aborted, false);
    await clock.advance(1);
    t.equal((signal.reason as Error).name, 'TimeoutError');
  }
});

await t.test('a stall counts as one tick, whether it ends before the deadline or after it', async (t) => {
  for (const stallMs of [1599, 3_600_000]) {
    const clock = new VirtualClock();
    const signal = timeoutSignal(1600, clock);
    clock.stall(stallMs);
    await clock.advance(1499);
    t.equal(signal.aborted, false);
    await clock.advance(1);
    t.equal(signal.aborted, true);
  }
});

await t.test('disposal cancels the current tick', async (t) => {
  const clock = new VirtualClock();
  {
    using _ = timeoutSignal(1600, clock);
    await clock.advance(250);
  }
  t.equal(clock.pending, 0);
});
