// Local volumes on process nodes: the data outlives its pod, a restart of the cluster and a move of the data directory.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { copyAndMove } from './moved-data-dir.ts';

const example = join(import.meta.dirname, '..', '..', 'examples', 'volume.yaml');

await using cluster = await ProcessCluster.start({ flags: ['--kv=1', '--apiservers=1', '--nodes=2'] });
const field = async (resource: string, path: string): Promise<string> =>
  await cluster.kubectl('get', resource, '-o', `jsonpath={${path}}`);
const untilLines = async (count: number): Promise<void> =>
  await eventually(async () => {
    const log = await cluster.kubectl('logs', 'deployment/logbook');
    const lines = log.split('\n').filter((line) => line.endsWith(' was here'));
    if (lines.length !== count) throw new Error(log);
  });

await t.test('a claim is bound to a new volume, and its pod writes to it', async (t) => {
  await cluster.kubectl('apply', '-f', example);
  await cluster.kubectl('rollout', 'status', 'deployment/logbook', '--timeout=60s');
  await untilLines(1);
  t.match(await cluster.kubectl('get', 'pvc', 'logbook'), /Bound +pvc-\S+ +10Mi +RWO +standard/u);
});

const node = await field('pod', '.items[0].spec.nodeName');

await t.test('the kubelet reports the usage of the volume', async (t) => {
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

await t.test('a replacement pod is scheduled to the node of the volume', async (t) => {
  await cluster.kubectl('delete', 'pod', '-l', 'app=logbook');
  await untilLines(2);
  t.equal(await field('pod', '.items[0].spec.nodeName'), node);
});

await t.test('the data survives a restart of the cluster', async () => {
  await cluster.naru('down');
  await cluster.up();
  await untilLines(3);
});

await t.test('deleting the claim deletes the volume and its data', async (t) => {
  const path = await field('pv', '.items[0].spec.local.path');
  t.ok(existsSync(join(path, 'log')));
  await cluster.kubectl('delete', '-f', example);
  await eventually(async () => (await field('pv', '.items')) === '[]');
  t.notOk(existsSync(path));
});

await t.test('the data directory can be copied and moved with its volumes', async (t) => {
  await cluster.kubectl('cordon', 'node-2');
  await copyAndMove(t, cluster, 'host');
});
