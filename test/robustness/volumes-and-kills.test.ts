// Claims are created, used and deleted while the kubelets and the controller-manager are killed at each step.
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import t from '@naru/testkit/tap';
import { eventually, ProcessCluster } from '@naru/testkit';

const BYTES = 123_456;
const COUNT = 5;
/** The delay between a change and the kill grows by this much, so that each kill interrupts another step. */
const STEP_MS = 200;

await using cluster = await ProcessCluster.start({ flags: ['--kv=1', '--apiservers=1', '--nodes=2'] });

const write = `cd data && { [ -f whole ] || { head -c ${BYTES} /dev/zero > part && mv part whole; }; } && exec sleep 3600`;
const objectsOf = (i: number): object[] => {
  const metadata = { name: `disk-${i}`, namespace: 'default', labels: { app: 'disk' } };
  const resources = { requests: { storage: '1Mi' } };
  const claim = { persistentVolumeClaim: { claimName: metadata.name } };
  const containers = [
    { name: 'main', image: 'host', command: ['sh', '-c', write], volumeMounts: [{ name: 'data', mountPath: '/data' }] },
  ];
  return [
    { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata, spec: { accessModes: ['ReadWriteOnce'], resources } },
    {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata,
      spec: { terminationGracePeriodSeconds: 1, containers, volumes: [{ name: 'data', ...claim }] },
    },
  ];
};

/** Kills by pid, so the supervisor restarts the processes. */
async function killAll(): Promise<void> {
  const status = await cluster.naru('status');
  const pids = [...status.matchAll(/^(?:kubelet-\d|controller-manager) +\S+ +(\d+)/gmu)].map(([, pid]) => Number(pid));
  for (const pid of pids) process.kill(pid, 'SIGKILL');
}

interface Volume {
  readonly spec: { readonly claimRef: { readonly name: string }; readonly local: { readonly path: string } };
}

async function volumes(): Promise<readonly Volume[]> {
  const list = JSON.parse(await cluster.kubectl('get', 'pv', '-o', 'json')) as { readonly items: readonly Volume[] };
  return list.items;
}

/** The volume directories of all nodes. */
const volumeDirs = (): string[] =>
  ['node-1', 'node-2'].flatMap((node) => {
    const path = join(cluster.dataDir, node, 'local-volumes');
    return readdirSync(path).map((name) => join(path, name));
  });

const allRun = async (): Promise<void> => {
  await eventually(
    async () => {
      const phases = await cluster.kubectl('get', 'pods', '-l', 'app=disk', '-o', 'jsonpath={.items[*].status.phase}');
      if (phases !== Array.from({ length: COUNT }, () => 'Running').join(' ')) throw new Error(phases);
    },
    { deadlineMs: 120_000 },
  );
};

const sizes = async (): Promise<Readonly<Record<string, number>>> =>
  Object.fromEntries(
    (await volumes()).map(({ spec }) => [spec.claimRef.name, statSync(join(spec.local.path, 'whole')).size]),
  );
const whole = Object.fromEntries(Array.from({ length: COUNT }, (_, i) => [`disk-${i}`, BYTES]));

await t.test('each claim gets exactly one volume with the complete data', async (t) => {
  for (let i = 0; i < COUNT; i++) {
    const list = { apiVersion: 'v1', kind: 'List', items: objectsOf(i) };
    await cluster.kubectlResult(['apply', '-f', '-'], { input: JSON.stringify(list) });
    await delay(i * STEP_MS);
    await killAll();
  }
  await allRun();
  // A file is missing until all of it is written.
  t.same(await eventually(sizes), whole);
  t.equal(volumeDirs().length, COUNT, 'no volume directory was created twice');
});

await t.test('the data survives the deletion of its pods', async (t) => {
  for (let i = 0; i < COUNT; i++) {
    await cluster.kubectl('delete', 'pod', `disk-${i}`, '--wait=false');
    await delay(i * STEP_MS);
    await killAll();
  }
  await eventually(async () => (await cluster.kubectl('get', 'pods', '-l', 'app=disk', '-o', 'name')) === '', {
    deadlineMs: 120_000,
  });
  t.same(await sizes(), whole);
});

await t.test('deleting claims deletes their volumes and no others', async (t) => {
  for (let i = 1; i < COUNT; i++) {
    await cluster.kubectl('delete', 'pvc', `disk-${i}`, '--wait=false');
    await delay(i * STEP_MS);
    await killAll();
  }
  await eventually(async () => (await volumes()).length === 1, { deadlineMs: 120_000 });
  t.same(await sizes(), { 'disk-0': BYTES });
  t.equal(volumeDirs().length, 1);
});
