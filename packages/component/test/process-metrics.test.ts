import { Registry } from 'prom-client';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { collectProcessMetrics } from '@naru/component';
import { eventually } from '@naru/testkit';

const BLOCKED_MS = 250;

await t.test('event loop lag is reported in seconds, and covers the time since the last scrape', slow, async (t) => {
  const registry = new Registry();
  collectProcessMetrics(registry);
  const read = async (statistic: string): Promise<number> =>
    Number((await registry.getSingleMetricAsString(`nodejs_eventloop_lag_${statistic}_seconds`)).split(' ').at(-1));
  // Sampling starts at the first scrape, and a delay counts only from the first sample on.
  const lag = await eventually(async () => {
    const max = await read('max');
    if (max > 0.1) return max;
    const untilMs = performance.now() + BLOCKED_MS;
    while (performance.now() < untilMs);
    return false;
  });
  t.ok(lag < process.uptime(), `${lag} s`);
  await read('p99');
  t.equal(await read('max'), 0, 'the last statistic of a scrape resets the histogram');
});
