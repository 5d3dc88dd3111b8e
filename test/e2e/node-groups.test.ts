/** `naru up --node-group`: hollow nodes in one process. */
import { existsSync, readdirSync } from 'node:fs';
import t from '@naru/testkit/tap';
import { eventually, ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';

const gpus = 'name=gpu,count=1,label=kind=gpu,taint=gpu:NoSchedule,capacity=example.com/gpu=4';
await using cluster = await ProcessCluster.start({
  flags: ['--compact', '--runtime=hollow', '--node-group=count=2', `--node-group=${gpus}`],
});
const control = new ControlClient(cluster.dataDir);
const answers = async (node: string): Promise<boolean> =>
  (await cluster.kubectlResult(['get', '--raw', `/api/v1/nodes/${node}/proxy/healthz`], { allowFailure: true }))
    .code === 0;

await t.test('the nodes are Ready when the command returns', async (t) => {
  const columns = String.raw`custom-columns=:.metadata.name,:.metadata.labels.kind,:.status.capacity.example\.com/gpu`;
  t.match(await cluster.kubectl('get', 'nodes', '-o', columns), /gpu-1 +gpu +4\nnode-1 +<none> +<none>\nnode-2 /u);
  t.equal((await control.status()).readyNodes, 3);
});

await t.test('an annotation stops one node, until the process restarts', async (t) => {
  await t.rejects(control.act('kill', 'node-1'), /annotate its Node with hollow.naru.dev\/down=true/u);
  await cluster.kubectl('annotate', 'node', 'node-1', 'gpu-1', 'hollow.naru.dev/down=true');
  await eventually(async () => !(await answers('gpu-1')) && !(await answers('node-1')));
  t.ok(await answers('node-2'));
  await cluster.kubectl('annotate', 'node', 'gpu-1', 'hollow.naru.dev/down-');
  await eventually(async () => await answers('gpu-1'));
  await control.act('restart', 'hollow-nodes');
  await eventually(async () => await answers('node-1'));
  await eventually(
    async () => !(await cluster.kubectl('get', 'node/node-1', '-o=json')).includes('hollow.naru.dev/down'),
  );
});

await t.test('a created Node has a kubelet, also after a restart', async (t) => {
  const metadata = { name: 'spot', annotations: { 'kwok.x-k8s.io/node': 'fake' } };
  const dir = t.testdir({ 'node.json': JSON.stringify({ apiVersion: 'v1', kind: 'Node', metadata }) });
  await cluster.kubectl('create', '-f', dir);
  t.match(await cluster.kubectl('wait', '--for=condition=Ready', 'node/spot'), /condition met/u);
  await control.act('restart', 'hollow-nodes');
  await eventually(async () => await answers('spot'));
});

await t.test('a reset leaves no file', async (t) => {
  await cluster.naru('reset');
  t.same(existsSync(cluster.dataDir) ? readdirSync(cluster.dataDir) : [], []);
});
