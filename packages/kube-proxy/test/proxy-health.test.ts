import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ProxyHealth } from '../src/proxy-health.ts';

await t.test('a failed sync ends readiness at once, and health after two sync periods', async (t) => {
  const clock = new VirtualClock();
  const health = new ProxyHealth({ clock, syncPeriodMs: 30_000 });
  const status = health.track();
  status.synced();
  status.failed();
  await clock.advance(59_999);
  status.failed();
  t.same([health.isReady, health.isHealthy], [false, true]);
  await clock.advance(1);
  t.same([health.isReady, health.isHealthy], [false, false]);
});
