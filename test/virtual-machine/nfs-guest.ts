// Runs in the virtual machine of nfs.test.ts, which is the NFS server of two container nodes.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { readMounts } from '@naru/node';
import { eventually, runProgram } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { apply, container, field, networkOf, startContainerCluster } from '../containers/container-cluster.ts';

const EXPORT = '/srv/nfs';
const sh = (script: string): void => void execFileSync('sh', ['-ec', script], { stdio: ['ignore', 2, 2] });
const nfsMounts = (): readonly string[] => readMounts().flatMap(({ type, path }) => (type === 'nfs4' ? path : []));

/** Polls rarely, because every instruction is emulated. */
async function until(condition: () => Promise<boolean>): Promise<void> {
  await eventually(async () => await delay(2000).then(condition), { deadlineMs: 180_000 });
}

await t.test('nfs volumes', async (t) => {
  sh(`modprobe -a nfsd nfsv4
    mount --mkdir -t tmpfs tmpfs ${EXPORT}; mount -t nfsd nfsd /proc/fs/nfsd
    mkdir -p /var/lib/nfs/v4recovery; touch /var/lib/nfs/etab
    echo '${EXPORT} *(rw,fsid=0,insecure,no_root_squash,no_subtree_check)' > /etc/exports; exportfs -r
    rpc.mountd --no-nfs-version 3; rpc.nfsd --no-nfs-version 3 --grace-time 10 --lease-time 10`);
  const cluster = await startContainerCluster(t, { flags: ['--compact'] });
  const pem = join(cluster.dataDir, 'admin.pem');
  // kubectl takes seconds to start here.
  const get = async (path: string): Promise<string> =>
    (await runProgram('curl', ['-sS', '--cacert', pem, '--cert', pem, `${cluster.server}/api/v1/${path}`])).stdout;
  const server = networkOf(cluster).hostAddress;
  const pod = (name: string, nodeName: string, source: object, mount: object = {}): object => {
    const volumeMounts = [{ name: 'data', mountPath: '/data', ...mount }];
    const containers = [container('c', 'trap exit TERM; sleep 100000 & wait', { volumeMounts })];
    const spec = { nodeName, containers, volumes: [{ name: 'data', ...source }], automountServiceAccountToken: false };
    return { apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec };
  };
  const running = async (name: string): Promise<void> =>
    await until(async () => /"phase": ?"Running"/u.test(await get(`namespaces/default/pods/${name}`)));
  const hasEvent = async (name: string, pattern: RegExp): Promise<void> =>
    await until(async () => pattern.test(await get(`events?fieldSelector=involvedObject.name=${name}`)));
  const remove = async (...names: readonly string[]): Promise<void> => {
    await cluster.kubectl('delete', 'pod', ...names, '--wait=false');
    for (const name of names)
      await until(async () => (await get(`namespaces/default/pods/${name}`)).includes('"NotFound"'));
  };
  const exec = async (name: string, script: string): Promise<string> =>
    await cluster.kubectl('exec', name, '--', 'sh', '-c', script);
  const inline = { nfs: { server, path: '/' } };

  await t.test(
    'pods on two nodes share an export, inline and through a PersistentVolume with mountOptions',
    async (t) => {
      const size = { storage: '1Gi' };
      const common = { accessModes: ['ReadWriteMany'], storageClassName: '' };
      await apply(
        cluster,
        {
          apiVersion: 'v1',
          kind: 'PersistentVolume',
          metadata: { name: 'nas' },
          spec: { ...common, ...inline, capacity: size, mountOptions: ['nfsvers=4.1', 'noatime'] },
        },
        {
          apiVersion: 'v1',
          kind: 'PersistentVolumeClaim',
          metadata: { name: 'nas' },
          spec: { ...common, resources: { requests: size } },
        },
        pod('writer', 'node-1', { persistentVolumeClaim: { claimName: 'nas' } }, { subPath: 'app' }),
        pod('reader', 'node-2', { nfs: { ...inline.nfs, readOnly: true } }),
      );
      for (const name of ['writer', 'reader']) await running(name);
      t.match(
        await exec('writer', 'echo shared > /data/file; grep " /data " /proc/mounts'),
        / nfs4 rw,noatime,vers=4\.1,/u,
      );
      t.equal(await exec('reader', 'cat /data/app/file'), 'shared\n');
      await t.rejects(exec('reader', 'touch /data/other'), /Read-only file system/u);
    },
  );

  await t.test("a path that is not exported gets mount.nfs's error as an event", async (t) => {
    await apply(cluster, pod('wrong', 'node-1', { nfs: { server, path: '/absent' } }));
    await hasEvent('wrong', /MountVolume\.SetUp failed for volume \\"data\\" : .*mount\.nfs: /u);
    t.equal(await field(cluster, 'pod wrong', '.status.phase'), 'Pending');
    await remove('wrong');
  });

  await t.test('while the server hangs, other pods start, and those that use it can be deleted', async (t) => {
    sh('iptables -I INPUT -p tcp --dport 2049 -j DROP');
    await apply(cluster, pod('waiting', 'node-1', inline), pod('canceled', 'node-1', inline));
    await hasEvent('canceled', /not responding/u);
    await apply(cluster, pod('other', 'node-1', { emptyDir: {} }));
    await running('other');
    t.match(await get('nodes/node-1/proxy/stats/summary'), /"other"/u);
    await remove('canceled', 'reader');
    t.equal(await field(cluster, 'nodes', '..conditions[?(@.type=="Ready")].status'), 'True True');
  });

  await t.test('the pods go on when the server is back, and their deletion leaves the data', async (t) => {
    sh('iptables -D INPUT -p tcp --dport 2049 -j DROP');
    writeFileSync(`${EXPORT}/app/new`, 'back');
    await running('waiting');
    t.equal(await exec('waiting', 'cat /data/app/new'), 'back');
    await remove('waiting', 'writer');
    t.same(nfsMounts(), []);
    t.equal(readFileSync(`${EXPORT}/app/file`, 'utf8'), 'shared\n');
  });
});
