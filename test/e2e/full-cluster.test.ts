// A cluster above its memory budget.
import { eventually, ProcessCluster } from '@naru/testkit';
import t from '@naru/testkit/tap';

const quota = (bytes: number): string => `--extra-config=apiserver.object-quota-bytes=${bytes}`;
await using cluster = await ProcessCluster.start({ flags: ['--compact', '--runtime=hollow', '--nodes=2', quota(4e6)] });
const status = async (): Promise<string> => (await cluster.naruResult('status')).stderr;
const rolledOut = async (): Promise<string> =>
  await cluster.kubectl('rollout', 'status', 'deployment/web', '--timeout=60s');

await t.test('a cluster that starts above its budget says so, and drains and rolls out its workloads', async (t) => {
  await cluster.kubectl('create', 'deployment', 'web', '--image=web:1', '--replicas=4');
  await cluster.kubectl('create', 'deployment', 'greedy', '--image=web:1');
  await rolledOut();
  const [, usedMib] = /memory budget: objects use ([\d.]+) of 3\.8 MiB/u.exec(await status()) ?? [];
  await cluster.naru('down');
  const started = await cluster.up([quota(Math.floor(0.9 * Number(usedMib) * 2 ** 20))]);
  t.match(started, /warning: the cluster is full/u);
  t.match(await status(), /warning: the cluster is full/u);

  await cluster.kubectl('scale', 'deployment/greedy', '--replicas=500');
  await cluster.kubectl('drain', 'node-1', '--timeout=60s');
  const pods = async (app: string, field: string): Promise<string> =>
    await cluster.kubectl('get', 'pods', `--selector=app=${app}`, `--output=jsonpath={.items[*].${field}}`);
  await t.resolves(eventually(async () => (await pods('web', 'spec.nodeName')) === 'node-2 node-2 node-2 node-2'));
  await cluster.kubectl('set', 'image', 'deployment/web', 'web=web:2');
  t.match(await rolledOut(), /successfully rolled out/u);
  await t.resolves(
    eventually(async () => (await pods('greedy', 'spec.nodeName')) === 'node-2 node-2'),
    'one more pod',
  );
});
