import { globSync } from 'node:fs';
import { readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { EtcdClient } from '@naru/etcd-client';
import { componentMain, runProgram, StoreCluster, type Result, type StoreMember } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { backupCommand } from '../../src/backup-command.ts';
import { restoreCommand } from '../../src/restore-command.ts';

const bytes = (text: string): Buffer => Buffer.from(text);
const all = { key: Buffer.alloc(1), rangeEnd: Buffer.alloc(1) };
const BUMP = 1_000_000;

await using old = await StoreCluster.start({ size: 1 });
await using cluster = await StoreCluster.prepare({ flags: ['--snapshot-count=20'] });
await using client = new EtcdClient({ endpoints: old.urls });
const file = join(old.directory, 'backup.db');

function restoreArgs(member: StoreMember, ...more: readonly string[]): readonly string[] {
  return [file, ...cluster.identityFlags(member), '--initial-cluster-token=restored', ...more];
}

async function runRestore(...argv: readonly string[]): Promise<Result> {
  return await runProgram(process.execPath, [componentMain('kv-raft'), 'restore', ...argv], { allowFailure: true });
}

await t.test('the gateway streams the snapshot that etcdctl saves', async (t) => {
  for (let i = 0; i < 20; i++) await client.put({ key: bytes(`k${i % 7}`), value: bytes(`v${i}`) });
  await client.deleteRange({ key: bytes('k3') });
  await client.compact({ revision: 10 });
  const { id } = await client.leaseGrant({ ttl: 1000 });
  await client.put({ key: bytes('leased'), value: bytes('x'), lease: id });
  t.match((await old.etcdctl(['snapshot', 'save', file])).stdout, /Snapshot saved at/u);
  const response = await fetch(`${old.urls.join()}/v3/maintenance/snapshot`, { method: 'POST', body: '{}' });
  const lines = (await response.text()).trimEnd().split('\n');
  const blobs = lines.map((line) => (JSON.parse(line) as { readonly result: { readonly blob: string } }).result.blob);
  t.ok(Buffer.concat(blobs.map((blob) => Buffer.from(blob, 'base64'))).equals(await readFile(file)));
  // The restored cluster must not have this key.
  await client.put({ key: bytes('later') });
});

await t.test('restore checks the file, the flags and the data directory', async (t) => {
  const a = cluster.member('a');
  const good = await readFile(file);
  const damaged = Buffer.from(good);
  damaged[100] = (damaged[100] ?? 0) ^ 1;
  await writeFile(file, damaged);
  const refused = async (expected: RegExp, ...argv: readonly string[]): Promise<void> => {
    await t.rejects(
      restoreCommand(argv, () => {}),
      { message: expected },
    );
  };
  await refused(/expected sha256/u, ...restoreArgs(a, `--data-dir=${join(old.directory, 'new')}`));
  await writeFile(file, good);
  await refused(/not empty/u, ...restoreArgs(a, `--data-dir=${old.directory}`));
  await refused(/--mark-compacted/u, ...restoreArgs(a, '--bump-revision=5'));
  await refused(/--initial-cluster/u, ...restoreArgs(a, '--name=z'));
  await refused(/snapshot file/u, '--name=a');
  t.match(await runRestore('--no-such-flag'), {
    code: 2,
    stderr: /kv-raft restore: the first argument must be the snapshot file/u,
  });
});

await t.test('three restored members have the same data, a new cluster ID, and cancel older watches', async (t) => {
  const { header: before } = await client.status();
  for (const member of cluster.members) {
    const argv = restoreArgs(member, `--bump-revision=${BUMP}`, '--mark-compacted');
    t.match(await runRestore(...argv), { code: 0, stdout: /"msg":"restored"/u });
  }
  await cluster.startAll();
  await using restored = new EtcdClient({ endpoints: cluster.urls });
  const { kvs, header } = await restored.range(all);
  t.same(
    kvs.map(({ key, value }) => `${key.toString()}=${value.toString()}`),
    ['k0=v14', 'k1=v15', 'k2=v16', 'k4=v18', 'k5=v19', 'k6=v13', 'leased=x'],
  );
  t.equal(kvs.find(({ key }) => key.toString() === 'k0')?.version, 3, 'versions are kept');
  t.ok(header.revision >= BUMP + before.revision - 1, 'no client has seen a later revision');
  t.not(header.clusterId, before.clusterId);
  t.equal((await restored.leaseLeases()).leases.length, 1);

  let compactRevision = 0;
  for await (const response of restored.watch({ key: bytes('k0'), startRevision: before.revision })) {
    ({ compactRevision } = response);
    if (response.canceled) break;
  }
  t.ok(compactRevision > BUMP, 'the watch reports the compacted revision');
  const put = await restored.put({ key: bytes('k0'), value: bytes('new') });
  t.equal(put.header.revision, header.revision + 1);
  await t.resolves(cluster.converged());
  await cluster.stopMember(cluster.member('a'), 'SIGKILL');
  cluster.startMember(cluster.member('a'));
  await cluster.leader();
});

await t.test('a cluster is recovered from one killed member with a damaged snapshot', async (t) => {
  const leader = await cluster.leader();
  const printed: string[] = [];
  const recovery = join(cluster.directory, 'recovery.db');
  const backup = async (): Promise<void> =>
    await backupCommand([recovery, `--data-dir=${leader.dataDir}`], (line) => void printed.push(line));
  await using writer = new EtcdClient({ endpoints: [leader.clientUrl] });
  const lease = await writer.leaseGrant({ ttl: 1000 });
  for (let i = 0; i < 70; i++) await writer.put({ key: bytes(`k${i % 50}`), lease: lease.id });
  const before = await writer.range(all);
  const { leases } = await writer.leaseLeases();
  await t.rejects(backup(), /in use/u, 'a running member is not read');
  await cluster.stopAll('SIGKILL');
  const newest =
    globSync(join(leader.dataDir, 'member', 'snap', '*.snap'))
      .toSorted()
      .at(-1) ?? '';
  await writeFile(newest, (await readFile(newest)).fill('X', 400, 408));
  await backup();
  t.match(printed.join(), /only 1 of 3 members/u);
  t.equal((await stat(recovery)).mode & 0o777, 0o600);

  for (const member of cluster.members) {
    await rm(member.dataDir, { recursive: true });
    const flags = ['--initial-cluster-token=recovered', '--bump-revision=1000', '--mark-compacted'];
    await restoreCommand([recovery, ...cluster.identityFlags(member), ...flags], () => {});
  }
  await cluster.startAll();
  await using recovered = new EtcdClient({ endpoints: cluster.urls });
  const after = await recovered.range(all);
  t.same(after.kvs, before.kvs);
  t.equal(after.header.revision, before.header.revision + 1000);
  t.same(new Set((await recovered.leaseLeases()).leases), new Set(leases));
});
