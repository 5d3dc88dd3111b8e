// examples/volume.yaml on real processes: what a pod writes outlives it, its kubelet and the whole cluster's stop.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { eventually, ProcessCluster } from '@naru/testkit';

const root = join(import.meta.dirname, '..', '..');
const example = join(root, 'examples', 'volume.yaml');
const PORT_BASE = 18_200;
const flags = ['--kv=1', '--apiservers=1', '--nodes=2'];

await t.test('what pods write to a claim’s volume stays until the claim goes', async (t) => {
  await using cluster = await ProcessCluster.start({ root, portBase: PORT_BASE, flags });
  const field = async (what: string, path: string): Promise<string> =>
    await cluster.kubectl('get', what, '-o', `jsonpath={${path}}`);
  const untilLines = async (count: number): Promise<void> =>
    await eventually(async () => {
      const log = await cluster.kubectl('logs', 'deployment/logbook');
      const lines = log.split('\n').filter((line) => line.endsWith(' was here'));
      if (lines.length !== count) throw new Error(log);
    });

  await cluster.kubectl('apply', '-f', example);
  await cluster.kubectl('rollout', 'status', 'deployment/logbook', '--timeout=60s');
  await untilLines(1);
  t.match(await cluster.kubectl('get', 'pvc', 'logbook'), /Bound +pvc-\S+ +10Mi +RWO +standard/u);
  const node = await field('pod', '.items[0].spec.nodeName');

  await t.test('the kubelet says how full it is', async (t) => {
    const ask = async (path: string): Promise<string> =>
      await cluster.kubectl('get', '--raw', `/api/v1/nodes/${node}/proxy/${path}`);
    const labels = 'namespace="default",persistentvolumeclaim="logbook"';
    t.match(await ask('metrics'), new RegExp(`^kubelet_volume_stats_capacity_bytes\\{${labels}\\} [1-9]\\d+$`, 'mu'));
    const { pods } = JSON.parse(await ask('stats/summary')) as {
      readonly pods: readonly { readonly volume: readonly object[] }[];
    };
    const claimed = pods.flatMap(({ volume }) => volume.filter((each) => 'pvcRef' in each));
    t.match(claimed, [{ pvcRef: { name: 'logbook', namespace: 'default' }, usedBytes: Number }]);
  });

  await t.test('the next pod goes where the volume is', async (t) => {
    await cluster.kubectl('delete', 'pod', '-l', 'app=logbook');
    await untilLines(2);
    t.equal(await field('pod', '.items[0].spec.nodeName'), node);
  });

  await t.test('after a stop of everything it is still there', async () => {
    await cluster.naru('down');
    await cluster.up(flags);
    await untilLines(3);
  });

  await t.test('with its claim the volume goes, and its data', async (t) => {
    const path = await field('pv', '.items[0].spec.local.path');
    t.ok(existsSync(join(path, 'log')));
    await cluster.kubectl('delete', '-f', example);
    await eventually(async () => (await field('pv', '.items')) === '[]');
    t.notOk(existsSync(path));
  });
});
