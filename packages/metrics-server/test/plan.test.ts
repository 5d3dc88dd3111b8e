// From the kubelets' resource metrics to the objects of metrics.k8s.io.
import t from '@naru/testkit/tap';
import { parseResourceMetrics } from '../src/plan/resource-metrics.ts';
import { newNodeMetrics, newPodMetrics, usageOf } from '../src/plan/usage.ts';

/** As upstream's kubelet of v1.35 writes it, in part. */
const text = `# HELP container_cpu_usage_seconds_total [STABLE] Cumulative cpu time consumed by the container in core-seconds
# TYPE container_cpu_usage_seconds_total counter
container_cpu_usage_seconds_total{container="web",namespace="default",pod="web-1"} 4.710169 1624961175272
container_cpu_usage_seconds_total{container="proxy",namespace="default",pod="web-1"} 1 1624961175000
container_cpu_usage_seconds_total{container="new",namespace="default",pod="web-2"} 0 1624961175000
# TYPE container_memory_working_set_bytes gauge
container_memory_working_set_bytes{container="web",namespace="default",pod="web-1"} 1.0153984e+07 1624961175272
container_memory_working_set_bytes{container="proxy",namespace="default",pod="web-1"} 4096 1624961175000
container_start_time_seconds{container="web",namespace="default",pod="web-1"} 1.62495e+09
container_swap_usage_bytes{container="web",namespace="default",pod="web-1"} 0 1624961175272
node_cpu_usage_seconds_total 357.35 1624961174654
node_memory_working_set_bytes 1.21e+09
pod_cpu_usage_seconds_total{namespace="default",pod="web-1"} 4.8 1624961175272
resource_scrape_error 0
`;

await t.test('resource metrics are parsed into node and container samples, and incomplete ones are dropped', (t) => {
  const { node, containers } = parseResourceMetrics(text, 5);
  t.same(node, { cpuSeconds: 357.35, memoryBytes: 1.21e9, timestamp: 1624961174654 });
  t.same(containers, [
    {
      namespace: 'default',
      pod: 'web-1',
      container: 'web',
      cpuSeconds: 4.710169,
      memoryBytes: 10153984,
      timestamp: 1624961175272,
      startedAt: 1.62495e12,
    },
    {
      namespace: 'default',
      pod: 'web-1',
      container: 'proxy',
      cpuSeconds: 1,
      memoryBytes: 4096,
      timestamp: 1624961175000,
    },
  ]);
  t.same(parseResourceMetrics('node_cpu_usage_seconds_total 1\nnode_memory_working_set_bytes 2', 5).node?.timestamp, 5);
  t.same(parseResourceMetrics('<html>', 5), { node: undefined, containers: [] });
  t.end();
});

await t.test('usage is computed between two samples of one container run, or since its start', (t) => {
  const sample = { timestamp: 60_000, cpuSeconds: 10, memoryBytes: 1 };
  const [earlier, resolutionMs] = [{ ...sample, timestamp: 40_000, cpuSeconds: 5 }, 25_000];
  t.match(usageOf(sample, earlier, resolutionMs), { cores: 0.25, windowMs: 20_000 });
  t.equal(usageOf(sample, undefined, resolutionMs), undefined);
  t.equal(
    usageOf(sample, { ...earlier, cpuSeconds: 11 }, resolutionMs),
    undefined,
    'a CPU counter that went down gives no usage',
  );
  const restarted = { ...sample, startedAt: 45_000 };
  t.match(
    usageOf(restarted, earlier, resolutionMs),
    { windowMs: 15_000 },
    'after a restart, the window begins at the start time',
  );
  t.match(usageOf({ ...sample, startedAt: 40_000 }, undefined, resolutionMs), { cores: 0.5, windowMs: 20_000 });
  t.equal(
    usageOf({ ...sample, startedAt: 55_000 }, undefined, resolutionMs),
    undefined,
    'a container that has just started has no usage yet',
  );
  const old = { ...sample, startedAt: 1000 };
  t.equal(usageOf(old, undefined, resolutionMs), undefined, 'one sample of an old container gives no usage');
  t.end();
});

await t.test("NodeMetrics and PodMetrics have upstream's format", (t) => {
  const usage = { timestamp: 60_000, windowMs: 14_960, cores: 0.0123456789, memoryBytes: 10_153_984 };
  const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'node-1', labels: { a: 'b' }, uid: 'u' } };
  t.same(newNodeMetrics(node, usage, 61_000), {
    kind: 'NodeMetrics',
    apiVersion: 'metrics.k8s.io/v1beta1',
    metadata: { name: 'node-1', labels: { a: 'b' }, creationTimestamp: '1970-01-01T00:01:01Z' },
    timestamp: '1970-01-01T00:01:00Z',
    window: '14.96s',
    usage: { cpu: '12345678n', memory: '9916Ki' },
  });
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p', namespace: 'd' } };
  t.match(newPodMetrics(pod, [{ name: 'c', usage }], 0), { kind: 'PodMetrics', containers: [{ name: 'c' }] });
  t.equal(newPodMetrics(pod, [], 0), undefined);
  t.end();
});
