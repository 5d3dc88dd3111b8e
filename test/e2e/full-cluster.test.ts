// A cluster above its memory budget.
import { eventually, ProcessCluster } from '@naru/testkit';
import t from '@naru/testkit/tap';

const budget = (bytes: number): string => `--extra-config=apiserver.object-quota-bytes=${Math.floor(bytes)}`;
await using cluster = await ProcessCluster.start({
  flags: ['--compact', '--runtime=hollow', '--nodes=2', budget(4e6)],
});
const status = async (): Promise<string> => (await cluster.naruResult('status')).stderr;
const rolledOut = async (): Promise<string> =>
  await cluster.kubectl('rollout', 'status', 'deployment/web', '--timeout=60s');
const pods = async (field: string): Promise<string> =>
  await cluster.kubectl('get', 'pods', '--selector=app=web', `--output=jsonpath={.items[*].${field}}`);

/** Restarts the cluster with a budget of which its objects use this share. @returns the output of `naru up` */
async function restartAt(share: number): Promise<string> {
  const metrics = await cluster.kubectl('get', '--raw=/metrics');
  const [, usedBytes] = /^naru_object_quota_used_bytes\{storage="memory"\} (\d+)$/mu.exec(metrics) ?? [];
  await cluster.naru('down');
  return await cluster.up([budget(Number(usedBytes) / share)]);
}

await t.test('a cluster that starts above its budget says so, and drains and rolls out its workloads', async (t) => {
  await cluster.kubectl('create', 'deployment', 'web', '--image=web:1', '--replicas=4');
  await cluster.kubectl('create', 'namespace', 'other');
  await cluster.kubectl('create', 'deployment', 'greedy', '--image=web:1', '--namespace=other');
  await rolledOut();
  t.match(await status(), /memory budget: objects use [\d.]+ of 3\.8 MiB/u);
  t.equal((await cluster.naruResult('status', '--check')).code, 0);
  t.match(await restartAt(1.1), /warning: the cluster is full/u);
  t.match(await status(), /warning: the cluster is full/u);
  t.equal((await cluster.naruResult('status', '--check')).code, 1);

  await cluster.kubectl('drain', 'node-1', '--timeout=60s');
  await t.resolves(eventually(async () => (await pods('spec.nodeName')) === 'node-2 node-2 node-2 node-2'));
  await cluster.kubectl('set', 'image', 'deployment/web', 'web=web:2');
  t.match(await rolledOut(), /successfully rolled out/u);
});

await t.test('a failed pod is replaced, and then garbage collected', async (t) => {
  const allRun = async (): Promise<boolean> => (await pods('status.phase')) === 'Running Running Running Running';
  await eventually(allRun);
  const [victim = ''] = (await pods('metadata.name')).split(' ');
  await cluster.kubectl('patch', 'pod', victim, '--patch={"spec":{"activeDeadlineSeconds":1}}');
  await cluster.kubectl('wait', `pod/${victim}`, '--for=delete', '--timeout=60s');
  await t.resolves(eventually(allRun));
});

await t.test('far above its budget, a cluster restarts, scales down and deletes a namespace', async (t) => {
  const conditions = async (): Promise<string> =>
    await cluster.kubectl('get', 'deployment/greedy', '--namespace=other', '--output=jsonpath={.status.conditions}');
  await cluster.kubectl('scale', 'deployment/greedy', '--namespace=other', '--replicas=500');
  await t.resolves(
    eventually(async () => (await conditions()).includes('the cluster is full')),
    'a scale-up ends',
  );
  t.match(await restartAt(2), /warning: the cluster is full/u);
  await cluster.kubectl('wait', 'nodes', '--all', '--for=condition=Ready', '--timeout=60s');
  await cluster.kubectl('scale', 'deployment/web', '--replicas=1');
  await t.resolves(eventually(async () => (await pods('status.phase')) === 'Running'));
  await cluster.kubectl('delete', 'namespace', 'other', '--timeout=60s');
  t.equal(await cluster.kubectl('get', 'pods', '--namespace=other', '--output=name'), '');
});
