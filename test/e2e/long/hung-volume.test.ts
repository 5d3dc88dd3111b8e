// A stopped FUSE daemon stands in for a dead NFS server: every call on its file system blocks until it continues.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { isMountPoint, mountsBelow, readOrEmpty, removeTree } from '@naru/node';
import { eventually, ProcessCluster } from '@naru/testkit';
import { ensureBindfs } from '../../../scripts/programs.ts';

const skip = process.getuid?.() !== 0 && 'only root can mount';
/** More than the threads of Node's pool. */
const deadClaims = ['a', 'b', 'c', 'd', 'e'];

async function mountFuse(source: string, path: string) {
  mkdirSync(path);
  const args = ['-f', '-o', 'attr_timeout=0,entry_timeout=0', source, path];
  const daemon = spawn('setpriv', ['--pdeathsig=KILL', await ensureBindfs(), ...args], { stdio: 'ignore' });
  await eventually(() => isMountPoint(path));
  return {
    path,
    daemon,
    [Symbol.dispose]() {
      daemon.kill('SIGKILL');
      execFileSync('umount', ['-cl', path]);
    },
  };
}

const object = (kind: string, name: string, spec: object): object => ({
  apiVersion: 'v1',
  kind,
  metadata: { name },
  spec,
});

function claim(name: string, path: string): readonly object[] {
  const common = { storageClassName: '', accessModes: ['ReadWriteMany'] };
  const size = { storage: '1Mi' };
  return [
    object('PersistentVolume', name, { ...common, capacity: size, hostPath: { path } }),
    object('PersistentVolumeClaim', name, { ...common, resources: { requests: size }, volumeName: name }),
  ];
}

/** The first volume is mounted at /data. */
function pod(
  name: string,
  sources: readonly object[],
  { subPath = '', ...container }: Readonly<Record<string, unknown>> = {},
): object {
  const volumeMounts = sources.map((_, i) => ({
    name: `v${i}`,
    ...(i === 0 ? { mountPath: '/data', subPath } : { mountPath: `/v${i}` }),
  }));
  return object('Pod', name, {
    terminationGracePeriodSeconds: 1,
    volumes: sources.map((source, i) => ({ name: `v${i}`, ...source })),
    containers: [
      { name: 'c', image: 'host', command: ['sh', '-c', 'echo up; exec sleep 600'], volumeMounts, ...container },
    ],
  });
}

const claimed = (claimName: string): object => ({ persistentVolumeClaim: { claimName } });

/** The threads that wait for a FUSE daemon. */
function stuckThreads(): number {
  const threads = readdirSync('/proc').flatMap((pid) => {
    try {
      return readdirSync(`/proc/${pid}/task`);
    } catch {
      return [];
    }
  });
  return threads.filter(
    (id) => readOrEmpty(`/proc/${id}/stack`).includes('fuse_') && !readOrEmpty(`/proc/${id}/comm`).startsWith('bindfs'),
  ).length;
}

await t.test('a hung volume affects only its own pods', { skip }, async (t) => {
  await using cluster = await ProcessCluster.start({ flags: ['--compact', '--nodes=1'] });
  const dir = mkdtempSync(join(tmpdir(), 'hung-volume-'));
  t.teardown(async () => await removeTree(dir));
  const source = join(dir, 'source');
  for (const name of [...deadClaims, 'work']) mkdirSync(join(source, name), { recursive: true });
  writeFileSync(join(source, 'program'), '#!/bin/sh\nexec sleep 600\n', { mode: 0o755 });
  using dead = await mountFuse(source, join(dir, 'dead'));
  using healthy = await mountFuse(source, join(dir, 'healthy'));
  symlinkSync(join(dead.path, 'a'), join(dir, 'link'));

  const kubectl = async (...args: readonly string[]): Promise<string> =>
    await cluster.kubectl('--request-timeout=60s', ...args);
  const create = async (...items: readonly object[]): Promise<void> => {
    writeFileSync(join(dir, 'list.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
    await kubectl('create', '--validate=false', '-f', join(dir, 'list.json'));
  };
  const untilReady = async (...names: readonly string[]): Promise<string> =>
    await kubectl('wait', '--for=condition=Ready', '--timeout=90s', 'pod', ...names);
  const scrape = async (path: string): Promise<string> =>
    await kubectl('get', '--raw', `/api/v1/nodes/node-1/proxy/${path}`);
  const measured = async (): Promise<readonly string[]> =>
    (await scrape('metrics'))
      .split('\n')
      .filter((line) => line.startsWith('kubelet_volume_stats_used_bytes'))
      .map((line) => line.split('"')[3] ?? '')
      .toSorted();

  await create(
    ...deadClaims.flatMap((name) => claim(name, join(dead.path, name))),
    ...claim('healthy', healthy.path),
    pod('first', [...deadClaims, 'healthy'].map(claimed)),
    pod('second', [claimed('a')], { workingDir: '/data', env: [{ name: 'odd.name', value: 'a "$b"' }] }),
    pod('sidecar', [{ emptyDir: {} }]),
  );
  await untilReady('first', 'second', 'sidecar');
  t.strictSame(await measured(), [...deadClaims, 'healthy']);
  t.equal((await kubectl('exec', 'second', '--', 'printenv', 'odd.name')).trim(), 'a "$b"');
  const uid = await kubectl('get', 'pod/sidecar', '-o=jsonpath={.metadata.uid}');
  const emptyDir = join(cluster.dataDir, 'node-1', 'pods', uid, 'volumes', 'kubernetes.io~empty-dir', 'v0');
  execFileSync('mount', ['--bind', dead.path, emptyDir]);

  const before = stuckThreads();
  dead.daemon.kill('SIGSTOP');
  for (let i = 0; i < 3; i++) t.strictSame(await measured(), ['healthy']);
  t.equal(stuckThreads() - before, deadClaims.length, 'each volume has one call in flight');

  const nested = [
    { name: 'v0', mountPath: '/data' },
    { name: 'v1', mountPath: '/data/inner' },
  ];
  const work = { hostPath: { path: join(dead.path, 'work') } };
  await create(
    pod('checked', [{ hostPath: { path: join(dir, 'link'), type: 'Directory' } }]),
    pod('nested', [work, { emptyDir: {} }], { volumeMounts: nested }),
    pod('program', [{ hostPath: { path: dead.path } }], { command: ['/data/program'] }),
    pod('sub-path', [claimed('a')], { subPath: 'sub' }),
    pod('working-dir', [work], { workingDir: '/data' }),
    pod('unrelated', [claimed('healthy')], { subPath: 'new' }),
  );
  const exec = kubectl('exec', 'second', '--', 'true').catch(() => undefined);
  await untilReady('unrelated');
  t.equal((await kubectl('logs', 'first')).trim(), 'up');
  t.ok((await scrape('stats/summary')).includes('"pvcRef":{"name":"healthy"'));
  await eventually(
    async () => {
      const events = await kubectl('get', 'events', '-o=custom-columns=POD:.involvedObject.name,TEXT:.message');
      const warned = events
        .split('\n')
        .flatMap((line) => (line.includes('is not responding') ? line.split(' ', 1) : []));
      assert.deepEqual(
        new Set(warned),
        new Set(['checked', 'first', 'nested', 'program', 'second', 'sub-path', 'working-dir']),
      );
    },
    { deadlineMs: 60_000 },
  );
  await kubectl(
    'delete',
    '--timeout=60s',
    'pod',
    'nested',
    'program',
    'second',
    'sub-path',
    'unrelated',
    'working-dir',
  );

  await cluster.naru('down');
  await exec;
  t.strictSame(mountsBelow(cluster.dataDir), []);
  await eventually(() => assert.equal(stuckThreads(), before));

  await cluster.up();
  await eventually(async () => assert.deepEqual(await measured(), ['healthy']), { deadlineMs: 60_000 });
  dead.daemon.kill('SIGCONT');
  await untilReady('checked');
  t.strictSame(await measured(), [...deadClaims, 'healthy']);
});
