// Backups of the volumes of container nodes without root, whose files belong to the user's subordinate IDs.
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { eventually, reservePortBase } from '@naru/testkit';
import { ensureRestic, ensureRootless } from '../../scripts/programs.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { RootlessHost } from './rootless-host.ts';

const { portBase } = await reservePortBase();
const programs = await ensureRootless();
if (programs === undefined) {
  t.plan(0, 'creating a user for the test needs root, containerd and RootlessKit');
  process.exit(0);
}
await ensureRestic();
const host = await RootlessHost.create(2_690_000);
t.teardown(async () => await host[Symbol.asyncDispose]());
const { naru, kubectl, home, dataDir } = host;
await writeBusyboxImage(join(home, 'busybox.tar'), { name: 'naru.test/busybox:1', busybox: programs.busybox });
await host.run('sh', '-c', 'umask 077; echo RESTIC_PASSWORD=test > credentials');

const script =
  'umask 077; mkdir -p /data/own; echo started >> /data/own/starts; while :; do date >> /data/own/log; done';
const claim = {
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name: 'data' },
  spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
};
const pod = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'writer' },
  spec: {
    terminationGracePeriodSeconds: 1,
    securityContext: { runAsUser: 999, runAsGroup: 998 },
    volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }],
    containers: [
      {
        name: 'writer',
        image: 'naru.test/busybox:1',
        command: ['sh', '-c', script],
        volumeMounts: [{ name: 'data', mountPath: '/data' }],
      },
    ],
  },
};
await writeFile(join(home, 'app.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items: [claim, pod] }));

/** Starts the pod. @returns the owner and mode of its directory, and how often it has started on this data */
async function runWriter(): Promise<string> {
  await naru('load', 'busybox.tar');
  await kubectl('apply', '-f', 'app.json');
  const report = 'stat -c "%u:%g %a" /data/own; wc -l < /data/own/starts';
  return await eventually(async () => await kubectl('exec', 'writer', '--', 'sh', '-c', report), {
    deadlineMs: 180_000,
  });
}

await t.test('the schedule and the user both take consistent backups', async (t) => {
  const flags = [
    '--runtime=containerd',
    `--port-base=${portBase}`,
    '--compact',
    '--nodes=1',
    '--timeout=5m',
    '--detach',
  ];
  const withRepository = async (location: string): Promise<string> =>
    await naru('up', ...flags, `--backup-to=${location}`, '--backup-credentials=credentials', '--backup-interval=20s');
  await t.rejects(withRepository('rest:http://localhost:8000/'), { code: 2, stderr: /cannot reach localhost/u });
  await t.rejects(withRepository('sftp:nas:naru'), { code: 2, stderr: /cannot use SFTP/u });
  await withRepository('repository');
  t.equal(await runWriter(), '999:998 700\n1\n');
  const paused = /default\/data on node-1: .* new, paused for \S+$/mu;
  await eventually(async () => paused.test(await readFile(join(dataDir, 'logs', 'supervisor.log'), 'utf8')), {
    deadlineMs: 180_000,
  });
  t.match(await naru('backup', '--rotate'), paused);
  await naru('backup', 'volumes.tar', '--volumes');
  await kubectl('annotate', 'pod', 'writer', 'pre.hook.backup.velero.io/command=["touch", "/data/own/dump"]');
  t.match(await naru('backup', '--rotate'), /default\/data on node-1: .* new, with hooks$/mu);
  t.match(await kubectl('exec', 'writer', '--', 'ls', '/data/own'), /^dump$/mu);
});

await t.test(
  'one claim, and the whole cluster from the repository or an archive, come back with their owners',
  async (t) => {
    await kubectl('delete', 'pod', 'writer');
    await naru('volume', 'restore', 'default/data');
    await naru('down');
    await host.runAsRoot('sh', '-c', 'rm -r "$0"/node-1/local-volumes/*.before-restore', dataDir);
    for (const source of [['--from=repository', '--backup-credentials=credentials'], ['volumes.tar']]) {
      await naru('reset', '--volumes');
      await naru('restore', ...source);
      await naru('up', '--detach', '--timeout=5m', '--backup-interval=0');
      t.equal(await runWriter(), '999:998 700\n2\n');
    }
    await naru('reset', '--volumes');
  },
);
