import { patchTypes } from '@naru/api';
import { acceptStream, gitVersion, silentLogger } from '@naru/component';
import { InProcessNetwork, settle, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { TooManyRequests } from '../src/flowcontrol/request-limiter.ts';
import { requestInfoOf } from '../src/request/request-info.ts';
import { createHttpServer } from '../src/server/http-server.ts';
import { ServerMetrics } from '../src/server/metrics.ts';
import { REQUEST_SERIES_MAX } from '../src/server/request-metrics.ts';
import { ApiClient } from './api-fixture.ts';

/** The samples of a metric, each as the values of the chosen labels and its own value. */
async function samples({ registry }: ServerMetrics, name: string, ...labels: string[]): Promise<string[]> {
  const lines = (await registry.metrics()).split('\n').filter((line) => line.startsWith(`${name}{`));
  const valueOf = (line: string, label: string) => new RegExp(`\\b${label}="([^"]*)"`, 'u').exec(line)?.[1];
  return lines.map((line) => [...labels.map((each) => valueOf(line, each)), line.split(' ').at(-1)].join(' '));
}

await t.test("requests have upstream's verbs, and the number of series is bounded", (t) => {
  const { requests } = new ServerMetrics();
  const seriesOf = (method: string, path: string, { longRunning = false, contentType = '' } = {}) => {
    const info = requestInfoOf(method, `/api/v1/${path}`, new URLSearchParams());
    return requests.seriesOf({ info, longRunning, contentType, isAggregated: false });
  };
  const all = [
    seriesOf('POST', 'nodes'),
    seriesOf('PUT', 'nodes/a'),
    seriesOf('PATCH', 'nodes/a'),
    seriesOf('PATCH', 'nodes/a', { contentType: patchTypes.apply }),
    seriesOf('GET', 'nodes/a/proxy', { longRunning: true }),
    seriesOf('GET', 'watch/nodes', { longRunning: true }),
  ];
  t.same(
    all.map(({ labels }) => labels.verb),
    ['POST', 'PUT', 'PATCH', 'APPLY', 'CONNECT', 'WATCH'],
  );
  for (let i = 0; i < REQUEST_SERIES_MAX; i++) all.push(seriesOf('GET', `kind-${i}`));
  t.equal(new Set(all).size, REQUEST_SERIES_MAX + 1);
  t.equal(all.at(-1)?.labels.verb, 'OTHER');
  t.equal(seriesOf('POST', 'nodes'), all[0]);
  t.end();
});

await t.test('the latency SLI excludes waits, and timeouts and overload count as terminations', async (t) => {
  const [clock, metrics] = [new VirtualClock(), new ServerMetrics()];
  const app = createHttpServer({
    tls: undefined,
    authenticator: { authenticate: () => Promise.resolve({ name: 'admin', groups: [] }) },
    authorizer: { authorize: () => ({ decision: 'allow', reason: '' }) },
    logger: silentLogger(),
    clock,
    metrics,
    limiter: {
      async acquire({ info }) {
        await clock.sleep(2000);
        if (info.resource === 'refused') throw new TooManyRequests();
        return () => undefined;
      },
      flowOf: () => ['', ''],
    },
    requestTimeoutMs: 60_000,
    isClosing: () => false,
    isDraining: () => false,
    whenReady: () => undefined,
    handlePath: () => Promise.resolve(false),
    async handleApi({ waits }) {
      await clock.sleep(1000);
      await Promise.all([3000, 4000].map(async (ms) => await waits?.measure(clock.sleep(ms))));
      return { type: 'value', code: 200, value: { kind: 'Status' } };
    },
  });
  await app.ready();
  using network = new InProcessNetwork();
  const client = new ApiClient(network.connectTo({ accept: (stream) => acceptStream(app.server, stream) }));
  for (const path of [
    '/api/v1/slow',
    '/api/v1/late?timeout=5s',
    '/api/v1/refused',
    '/api/v1/dry?dryRun=All',
    '/openapi/v2',
  ]) {
    const answer = client.request('GET', path);
    await settle();
    await clock.advance(10_000);
    await answer;
  }
  t.same(await samples(metrics, 'apiserver_request_duration_seconds_sum', 'resource'), [
    'slow 7',
    'late 5',
    'refused 2',
    'dry 7',
    ' 2',
  ]);
  t.same(await samples(metrics, 'apiserver_request_sli_duration_seconds_sum', 'resource'), [
    'slow 1',
    'late 1',
    'refused 0',
  ]);
  t.same(await samples(metrics, 'apiserver_request_terminations_total', 'resource', 'code'), [
    'late 504 1',
    'refused 429 1',
  ]);
  const buckets = await samples(metrics, 'apiserver_request_sli_duration_seconds_bucket', 'resource', 'scope', 'le');
  t.same(buckets.slice(5, 7), ['slow cluster 0.8 0', 'slow cluster 1 1']);
  t.same(await samples(metrics, 'kubernetes_build_info', 'git_version'), [`${gitVersion} 1`]);
});
