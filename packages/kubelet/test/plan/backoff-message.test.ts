import t from '@naru/testkit/tap';
import { backoffInMessage, formatSeconds } from '../../src/plan/crash-loop-backoff.ts';

await t.test('the delay is parsed from a CrashLoopBackOff message, and from no other message', async (t) => {
  for (const ms of [10_000, 80_000, 300_000])
    t.equal(backoffInMessage(`back-off ${formatSeconds(ms)} restarting failed container=c`), ms);
  t.equal(backoffInMessage('Back-off pulling image "a"'), undefined);
});
