import t from '@naru/testkit/tap';
import type { RequestInfo } from '../src/request/request-info.ts';
import { REQUEST_SERIES_MAX, ServerMetrics } from '../src/server/metrics.ts';

await t.test('writes are labeled with their method, and the number of series is bounded', async (t) => {
  const metrics = new ServerMetrics();
  const finish = (verb: string, resource: string): void => {
    const info = {
      isResourceRequest: true,
      verb,
      group: '',
      version: 'v1',
      resource,
      subresource: '',
      namespace: '',
      name: 'a',
    };
    metrics.finished(info as RequestInfo, { code: 404, seconds: 0, dryRun: false, longRunning: false });
  };
  finish('create', 'pods');
  finish('post', 'pods');
  for (let i = 0; i < REQUEST_SERIES_MAX + 2; i++) finish('update', `kind-${i}`);
  const { values = [] } = (await metrics.registry.getSingleMetric('apiserver_request_total')?.get()) ?? {};
  t.equal(values.length, REQUEST_SERIES_MAX + 1);
  t.same(
    [values[0], values[1], values.at(-1)].map((each) => [each?.labels['verb'], each?.value]),
    [
      ['POST', 2],
      ['PUT', 1],
      ['OTHER', 3],
    ],
  );
});
