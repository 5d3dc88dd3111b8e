// The manifests of examples/apps on hollow nodes. test/e2e/kubectl.test.ts applies them with kubectl.
import t from '@naru/testkit/tap';
import { startCluster } from '@naru/naru';
import { appsDir, checkAppsReady } from './example-apps.ts';
import { clientPrograms } from '../integration/client-programs.ts';

const DAY_MS = 86_400_000;

await using cluster = await startCluster({ nodes: 3, time: 'frozen', seed: 1 });
const { kubectl, env } = clientPrograms(cluster.kubeconfigPath, t.testdir());

await t.test('the example applications apply and become ready', async (t) => {
  // Start at a time of day at which none of their CronJobs is due.
  await cluster.advance(DAY_MS - (cluster.clock.now() % DAY_MS));
  await cluster.apply(appsDir);
  await cluster.advance('3m');
  await t.resolves(checkAppsReady(cluster.kubeconfigPath, env));
});

await t.test("the kubelet reports the CPU usage that a hollow pod's annotation sets", async (t) => {
  const [pod] = await cluster.list('Pod', { labelSelector: 'app.kubernetes.io/name=site' });
  await kubectl(`annotate pod ${pod?.metadata.name} hollow.naru.dev/cpu=100m`);
  const usage = async (metric: string): Promise<number> => {
    const { stdout } = await kubectl(`get --raw /api/v1/nodes/${pod?.spec.nodeName}/proxy/metrics/resource`);
    return Number(new RegExp(`^${metric}\\{.*pod="${pod?.metadata.name}".*\\} (\\S+)`, 'mu').exec(stdout)?.[1]);
  };
  await cluster.settle();
  const before = await usage('container_cpu_usage_seconds_total');
  await cluster.advance('10s');
  t.equal(((await usage('container_cpu_usage_seconds_total')) - before).toFixed(3), '1.000');
  t.equal(await usage('container_memory_working_set_bytes'), 2 ** 20);
});
