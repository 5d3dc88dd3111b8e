/** `naru down` and Ctrl-C stop pods in order and keep their objects. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import type { Pod } from '@naru/api';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { ControlClient } from '../../../packages/naru/src/supervisor/control/control-client.ts';

const DRIVER = 'disk.example.com';
const driverProgram = join(import.meta.dirname, '..', '..', 'runtimes', 'csi-driver.ts');

const storage = { accessModes: ['ReadWriteOnce'], storageClassName: '' };
const object = (kind: string, name: string, spec: object): object => ({
  apiVersion: kind === 'CSIDriver' ? 'storage.k8s.io/v1' : 'v1',
  kind,
  metadata: { name, labels: { name } },
  spec,
});

/** @param cluster a running cluster with one node. It is left stopped. */
export async function testPodShutdown(t: Test, cluster: ProcessCluster): Promise<void> {
  const files = t.testdir();
  const [log, flushed] = [join(files, 'log'), join(files, 'flushed')];
  /** A container that logs its start, and runs `onTerm` on the first SIGTERM. */
  const shell = (name: string, onTerm: string): object => ({
    name,
    image: 'host',
    command: [
      'sh',
      '-c',
      `trap 'trap "" TERM; ${onTerm}; exit' TERM; echo ${name}-started >> ${log}; sleep 3000 & wait`,
    ],
  });
  const driver = [process.execPath, driverProgram, join(cluster.dataDir, 'node-1'), log];
  const items = [
    object('CSIDriver', DRIVER, { attachRequired: false }),
    object('PersistentVolume', 'disk', {
      ...storage,
      capacity: { storage: '1Gi' },
      csi: { driver: DRIVER, volumeHandle: 'h' },
    }),
    object('PersistentVolumeClaim', 'disk', {
      ...storage,
      volumeName: 'disk',
      resources: { requests: { storage: '1Gi' } },
    }),
    object('Service', 'db', { selector: { name: 'db' }, clusterIP: 'None' }),
    object('Pod', 'driver', { containers: [{ name: 'driver', image: 'host', command: driver }] }),
    object('Pod', 'db', {
      terminationGracePeriodSeconds: 3600,
      volumes: [{ name: 'disk', persistentVolumeClaim: { claimName: 'disk' } }],
      initContainers: [{ ...shell('sidecar', `echo sidecar-ended >> ${log}`), restartPolicy: 'Always' }],
      containers: [
        {
          ...shell('db', `echo term >> ${log}; until [ -e ${flushed} ]; do sleep 0.1; done; echo flushed >> ${log}`),
          volumeMounts: [{ name: 'disk', mountPath: '/disk' }],
          lifecycle: { preStop: { exec: { command: ['sh', '-c', `echo prestop >> ${log}`] } } },
        },
      ],
    }),
  ];

  const lines = async (): Promise<readonly string[]> => (await readFile(log, 'utf8')).trim().split('\n');
  const logged = async (line: string): Promise<unknown> => await eventually(async () => (await lines()).includes(line));
  const db = async (): Promise<Pod> => JSON.parse(await cluster.kubectl('get', 'pod', 'db', '-o', 'json')) as Pod;
  const inOrder = ['prestop', 'term', 'flushed', 'sidecar-ended', 'unpublish', 'unstage', 'driver-ended'];

  /** Waits until the pods run, and empties the log. */
  async function running(): Promise<void> {
    await eventually(async () => (await lines()).includes('db-started'), { deadlineMs: 120_000 });
    await cluster.kubectl('wait', '--for=condition=Ready', 'pod/db', '--timeout=60s');
    await writeFile(log, '');
    await rm(flushed, { force: true });
  }

  await eventually(
    async () =>
      await cluster.kubectlResult(['apply', '-f', '-'], {
        input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
      }),
  );
  await running();
  const { uid } = (await db()).metadata;

  await t.test(
    'down marks pods unready, then runs preStop, stops containers and sidecars, and stops the CSI driver last',
    async (t) => {
      await cluster.naru('restart', 'kubelet-1');
      t.strictSame(await lines(), [''], 'a restart of the kubelet stops nothing');
      const down = cluster.naru('down');
      await logged('term');
      const { status } = await db();
      t.equal(status?.phase, 'Running');
      t.equal(status?.conditions?.find(({ type }) => type === 'Ready')?.status, 'False');
      await t.rejects(cluster.naru('restart', 'kubelet-1'), { message: /the cluster is stopping/u });
      await t.rejects(cluster.up(), { message: /is still stopping/u });
      await writeFile(flushed, '');
      t.match(await down, /node-1: stopping 2 pods\n[^]*node-1: pods stopped\nstopped\n$/u);
      t.strictSame(await lines(), inOrder);
    },
  );

  await t.test(
    'pods restart with the cluster, and a second down shortens a shutdown without the API and the kubelet',
    async (t) => {
      await cluster.up();
      await running();
      t.match(await db(), {
        metadata: { uid },
        status: { phase: 'Running', containerStatuses: [{ restartCount: 1 }] },
      });
      for (const name of ['kubelet-1', 'apiserver-1']) await cluster.naru('kill', name);
      const down = cluster.naru('down');
      await logged('term');
      await Promise.all([down, cluster.naru('down', '--grace-period=1s')]);
      t.strictSame(
        (await lines()).filter((each) => each !== 'sidecar-ended'),
        ['prestop', 'term', ...inOrder.slice(-3)],
      );
    },
  );

  await t.test('Ctrl-C stops pods gracefully, and a second Ctrl-C shortens the shutdown', async (t) => {
    const [program, ...args] = cluster.command('up');
    const up = spawn(program, args, { stdio: ['ignore', 'pipe', 2] });
    const exited = once(up, 'exit');
    let shown = '';
    up.stdout?.on('data', (chunk: Buffer) => (shown += chunk.toString()));
    await eventually(async () => (await new ControlClient(cluster.dataDir).status()).ready);
    await running();
    up.kill('SIGINT');
    await eventually(() => shown.includes('node-1: waiting for default/db (up to '));
    up.kill('SIGINT');
    t.strictSame(await exited, [0, null]);
    t.strictSame((await lines()).slice(0, 2), ['prestop', 'term']);
    t.ok((await lines()).includes('unstage'));
  });
}
