import type { Node, Pod } from '@naru/api';
import { eventually } from '@naru/testkit';
import { ensureContainerd } from '../../scripts/programs.ts';
import { parseSeries, select } from '../../test/containers/scraped-series.ts';
import { IMAGE, KubeletCluster, nodeNames } from '../../test/interop/kubelets/kubelet-cluster.ts';
import { withoutUpstream } from '../../test/interop/upstream-programs.ts';
import type { Bench } from '../bench.ts';
import { compareSides, none } from '../compare.ts';

const ROUNDS = 5;
const SCRAPES = 10;
const PATHS = ['/metrics', '/metrics/cadvisor', '/metrics/probes'];
const deadline = { deadlineMs: 900_000 };
const units = {
  'kubelet CPU time': 'ms',
  'wall time': 'ms',
  'size with gzip': 'KiB',
  'size without gzip': 'KiB',
  series: '',
};

const read = async (cluster: KubeletCluster, node: string, path: string): Promise<string> =>
  await cluster.send('GET', `/api/v1/nodes/${node}/proxy${path}`);

/** Resolves when both kubelets report the pods, which run on ours. */
async function startPods(cluster: KubeletCluster, count: number): Promise<void> {
  const path = `/api/v1/namespaces/${nodeNames.ours}/pods`;
  const resources = { requests: { cpu: '1m', memory: '1Mi' }, limits: { cpu: '1', memory: '64Mi' } };
  const containers = [{ name: 'c', image: IMAGE, command: ['sleep', '10000'], resources }];
  const spec = { nodeName: nodeNames.ours, containers, terminationGracePeriodSeconds: 0 };
  for (let i = 0; i < count; i++) await cluster.send('POST', path, { metadata: { name: `pod-${i}` }, spec });
  await eventually(
    async () => (await cluster.get<{ items: Pod[] }>(path)).items.every(({ status }) => status?.phase === 'Running'),
    deadline,
  );
  for (const node of Object.values(nodeNames))
    await eventually(async () => {
      const series = parseSeries(await read(cluster, node, '/metrics/cadvisor'));
      return select(series, 'container_memory_rss', { container: 'c' }).length === count;
    }, deadline);
}

async function measureRound(
  cluster: KubeletCluster,
  node: string,
  token: string,
): Promise<Record<keyof typeof units, number>> {
  const { status } = await cluster.get<Node>(`/api/v1/nodes/${node}`);
  const address = status?.addresses?.find(({ type }) => type === 'InternalIP')?.address;
  const urls = PATHS.map(
    (path) => ` -o /dev/null https://${address}:${status?.daemonEndpoints?.kubeletEndpoint?.Port}${path}`,
  );
  const headers = `-H 'Authorization: Bearer ${token}' -H 'Accept-Encoding: gzip'`;
  const curl = String.raw`curl -fsSk --fail-early --noproxy '*' ${headers} -w '%{time_total} %{size_download}\n'`;
  const cpuSeconds = async (): Promise<number> =>
    select(parseSeries(await read(cluster, node, '/metrics')), 'process_cpu_seconds_total')[0]?.value ?? Number.NaN;
  const texts = await Promise.all(PATHS.map(async (path) => await read(cluster, node, path)));
  const before = await cpuSeconds();
  const lines = (await cluster.shell(node, curl + urls.join('').repeat(SCRAPES))).trim().split('\n');
  const used = (await cpuSeconds()) - before;
  const perScrape = (column: number): number =>
    lines.reduce((sum, line) => sum + Number(line.split(' ')[column]), 0) / SCRAPES;
  return {
    'kubelet CPU time': (used * 1000) / SCRAPES,
    'wall time': perScrape(0) * 1000,
    'size with gzip': perScrape(1) / 1024,
    'size without gzip': texts.join('').length / 1024,
    series: texts.join('').match(/^\w/gmu)?.length ?? 0,
  };
}

/** What one Prometheus scrape costs a kubelet. */
export const scrapeBench: Bench = {
  names: ['kubelet'],
  usage: `usage: npm run bench -- scrape [--quick]\n\nMeasures a scrape of a kubelet with 100 pods (--quick: 10). Needs root, containerd and curl.\n`,
  sides: { ours: 'naru', theirs: 'kubelet 1.34' },
  async measure({ quick }, rows) {
    const programs = withoutUpstream === false ? await ensureContainerd() : undefined;
    if (programs === undefined) throw new Error('the scrape benchmark needs root, containerd and micromamba');
    const count = quick ? 10 : 100;
    await using cluster = await KubeletCluster.create();
    await cluster.start(programs.busybox);
    await cluster.kubectl('create', 'clusterrole', 'scraper', '--verb=get', '--resource=nodes/metrics');
    await cluster.kubectl(
      'create',
      'clusterrolebinding',
      'scraper',
      '--clusterrole=scraper',
      '--serviceaccount=default:default',
    );
    const token = (await cluster.kubectl('create', 'token', 'default')).trim();
    await startPods(cluster, count);
    const figures = await compareSides(
      ROUNDS,
      async (side) => await measureRound(cluster, side === 'ours' ? nodeNames.ours : nodeNames.upstream, token),
    );
    for (const [name, unit] of Object.entries(units))
      rows.push({ work: `scrape of ${count} pods: ${name}`, unit, ...(figures[name] ?? none) });
  },
};
