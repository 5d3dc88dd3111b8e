// In a process of its own, because fake timers also swallow the `clearInterval` of other tests' closing connections.
import { mock } from 'node:test';
import { startCluster } from '@naru/naru';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';

const HOUR_MS = 3_600_000;

await t.test('the clock flows by default, also under fake timers', async (t) => {
  await using flowing = await startCluster({ nodes: 0 });
  const realMs = Date.now();
  mock.timers.enable({ apis: ['Date', 'setTimeout', 'setInterval', 'setImmediate'], now: 0 });
  await flowing.advance('1h').finally(() => {
    t.ok(flowing.clock.now() > realMs + HOUR_MS - 1000);
    mock.timers.reset();
  });
  const advancedMs = flowing.clock.now();
  await eventually(() => flowing.clock.now() > advancedMs);
  const [created] = await flowing.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'now' } });
  const createdMs = Date.parse(created?.metadata.creationTimestamp ?? '');
  t.ok(createdMs > advancedMs - 1100 && createdMs < flowing.clock.now() + 100);
});
