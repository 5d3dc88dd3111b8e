/** A start with fewer nodes drains and deletes their Nodes. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, ProcessCluster } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { processStartTime } from '../../packages/naru/src/host/processes/process-table.ts';
import { ControlClient } from '../../packages/naru/src/supervisor/control/control-client.ts';

const wait = { deadlineMs: 90_000 };

function commandsOf(cluster: ProcessCluster) {
  const kubectl = async (line: string): Promise<string> => await cluster.kubectl(...line.split(' '));
  return {
    kubectl,
    each: async (kind: string, path: string) => await kubectl(`get ${kind} -o jsonpath={.items[*]${path}}`),
    create: async (object: object) =>
      await cluster.kubectlResult(['create', '-f', '-'], { input: JSON.stringify({ apiVersion: 'v1', ...object }) }),
    async restart(...flags: readonly string[]) {
      await cluster.naru('down', '--grace-period=0');
      return await cluster.up(flags);
    },
  };
}

await t.test(
  "a dropped node's pods stop even after the supervisor was killed, and its volume returns with it",
  async (t) => {
    await using cluster = await ProcessCluster.start({ flags: ['--compact'] });
    const { kubectl, each, create, restart } = commandsOf(cluster);
    const untilLines = async (count: number): Promise<void> =>
      await eventually(
        async () => assert.equal((await kubectl('logs deployment/logbook')).match(/ was here/gu)?.length, count),
        wait,
      );
    await kubectl('cordon node-1');
    await cluster.kubectl('apply', '-f', join(import.meta.dirname, '..', '..', 'examples', 'volume.yaml'));
    const containers = [{ name: 'main', image: 'host', command: ['sh', '-c', 'echo $$$$; exec sleep 600'] }];
    await create({ kind: 'Pod', metadata: { name: 'bare' }, spec: { containers } });
    await untilLines(1);
    await eventually(async () => assert.match(await kubectl('logs bare'), /^\d+/u), wait);
    const podPid = Number(await kubectl('logs bare'));
    await kubectl('uncordon node-1');
    process.kill((await new ControlClient(cluster.dataDir).status()).supervisorPid, 'SIGKILL');

    t.match(await cluster.up(['--nodes=1']), /drained and removed node-2;/u);
    t.equal(await processStartTime(podPid), undefined);
    t.equal(await each('nodes', '.metadata.name'), 'node-1');
    t.equal(await each('pods', '.spec.nodeName'), '');
    t.match(readFileSync(join(await each('pv', '.spec.local.path'), 'log'), 'utf8'), / was here/u);
    await restart('--nodes=2');
    await untilLines(2);
  },
);

await t.test("a deleted claim's data is deleted from a removed node, unless its volume is retained", async (t) => {
  await using cluster = await ProcessCluster.start({ flags: ['--compact'] });
  const { kubectl, create, restart } = commandsOf(cluster);
  const provision = async (name: string) => {
    const metadata = { name, annotations: { 'volume.kubernetes.io/selected-node': 'node-2' } };
    const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } };
    await create({ kind: 'PersistentVolumeClaim', metadata, spec });
    await kubectl(`wait pvc/${name} --for=jsonpath={.status.phase}=Bound --timeout=90s`);
    const volume = await kubectl(`get pvc/${name} -o jsonpath={.spec.volumeName}`);
    return { volume, path: join(cluster.dataDir, 'node-2', 'local-volumes', volume) };
  };
  const [retained, first, later] = [await provision('retained'), await provision('first'), await provision('later')];
  await restart('--nodes=1');
  await kubectl(`patch pv ${retained.volume} -p {"spec":{"persistentVolumeReclaimPolicy":"Retain"}}`);
  await kubectl(`delete pvc/retained pv/${retained.volume}`);
  await kubectl('delete pvc first');
  await eventually(() => !existsSync(first.path), wait);

  t.match(await restart(), containing(`delete it if you do not need it: ${retained.path}\n`));
  t.ok(existsSync(later.path));
  await kubectl('delete pvc later');
  await eventually(() => !existsSync(later.path), wait);
  t.ok(existsSync(retained.path));
});

await t.test('a disruption budget holds a Node across restarts, and the Nodes of others stay', async (t) => {
  const groups = (count: number): string => `--node-group=name=gpu,count=${count}`;
  await using cluster = await ProcessCluster.start({ flags: ['--compact', '--runtime=hollow', groups(40)] });
  const { kubectl, each, create, restart } = commandsOf(cluster);
  await create({ kind: 'Node', metadata: { name: 'gpu-99' } });
  for (const name of ['gpu-2', 'gpu-3', 'gpu-4', 'gpu-5', 'gpu-6'])
    await kubectl(`run ${name} --image=app --labels=app=held --overrides={"spec":{"nodeName":"${name}"}}`);
  await kubectl('wait pod --all --for=condition=Ready');
  await kubectl('create pdb held --selector=app=held --min-available=5');
  await kubectl('cordon gpu-3');

  const blocked = /cannot remove gpu-2, gpu-3, gpu-4, gpu-5, gpu-6 yet: pod default\/gpu-2: .*disruption budget/u;
  t.match(await restart(groups(1)), blocked);
  t.match((await cluster.naruResult('status')).stderr, blocked);
  const cordoned = async (): Promise<string> =>
    await each('nodes --field-selector=spec.unschedulable=true', '.metadata.name');
  t.equal(await cordoned(), 'gpu-2 gpu-3 gpu-4 gpu-5 gpu-6');

  // A machine joins as gpu-5, and the user replaces gpu-6 with a copy.
  await kubectl(
    'patch node gpu-5 --subresource=status --type=merge -p {"status":{"addresses":[{"type":"InternalIP","address":"127.0.0.1"}]}}',
  );
  const { status } = JSON.parse(await kubectl('get node gpu-6 -o json')) as { readonly status: object };
  await kubectl('delete node gpu-6');
  await create({ kind: 'Node', metadata: { name: 'gpu-6' }, status });
  t.match(await restart(groups(3)), /cannot remove gpu-4 yet/u);
  t.equal(await cordoned(), 'gpu-3 gpu-4', "a node that is back keeps only the user's cordon");

  await kubectl('delete pdb held');
  await eventually(() => !existsSync(join(cluster.dataDir, 'node-removals.json')), wait);
  t.equal(await each('nodes', '.metadata.name'), 'gpu-1 gpu-2 gpu-3 gpu-5 gpu-6 gpu-99');
});
