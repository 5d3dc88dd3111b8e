import t from '@naru/testkit/tap';
import { backoffInMessage, CrashLoopBackoff, formatSeconds } from '../../src/plan/crash-loop-backoff.ts';
import { NOW } from './fixtures.ts';

await t.test('the restart backoff doubles from 10 s to 5 minutes, and resets after a long run', async (t) => {
  const backoff = new CrashLoopBackoff();
  const delays: (number | undefined)[] = [];
  let now = NOW;
  for (let i = 0; i < 8; i++) {
    const wait = backoff.check('u/main', now, now);
    delays.push(wait?.backoffMs);
    if (wait !== undefined) {
      t.equal(backoff.check('u/main', now, wait.until - 1)?.until, wait.until);
      t.equal(backoff.check('u/main', now, wait.until), undefined);
    }
    const start = wait?.until ?? now;
    backoff.next('u/main', now, start);
    now = start + 1000;
  }
  t.same(delays, [undefined, 10_000, 20_000, 40_000, 80_000, 160_000, 300_000, 300_000]);
  now += 601_000;
  t.equal(backoff.check('u/main', now, now), undefined);
  backoff.next('u/main', now, now);
  t.equal(backoff.check('u/main', now + 1000, now + 1000)?.backoffMs, 10_000);
  backoff.forget('u/');
  t.equal(backoff.check('u/main', now + 1000, now + 1000), undefined);
  t.same([10_000, 80_000, 300_000].map(formatSeconds), ['10s', '1m20s', '5m0s']);
});

await t.test('the delay is parsed from a CrashLoopBackOff message, and from no other message', async (t) => {
  for (const ms of [10_000, 80_000, 300_000])
    t.equal(backoffInMessage(`back-off ${formatSeconds(ms)} restarting failed container=c`), ms);
  t.equal(backoffInMessage('Back-off pulling image "a"'), undefined);
});
