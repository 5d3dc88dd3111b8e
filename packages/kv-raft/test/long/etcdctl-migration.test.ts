// Snapshots between kv-raft and the etcd on the PATH, in both directions.
import { copyFile, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { EtcdClient } from '@naru/etcd-client';
import { runProgram, StoreCluster } from '@naru/testkit';
import { backupCommand } from '../../src/backup-command.ts';
import { restoreCommand } from '../../src/restore-command.ts';

const bytes = (text: string): Buffer => Buffer.from(text);
const all = { key: Buffer.alloc(1), rangeEnd: Buffer.alloc(1) };
const fast = ['--bcrypt-cost=4', '--heartbeat-interval=20', '--election-timeout=200'];

await using etcd = await StoreCluster.start({ kind: 'etcd', size: 1, flags: fast });
await using kvRaft = await StoreCluster.prepare({ size: 1, flags: fast });
const clientOf = ({ urls }: StoreCluster): EtcdClient => new EtcdClient({ endpoints: urls });
const file = join(etcd.directory, 'snapshot.db');
const converted = join(etcd.directory, 'converted.db');

async function run(cluster: StoreCluster, ...commands: readonly string[]): Promise<string> {
  let output = '';
  for (const command of commands) output += (await cluster.etcdctl(command.split(' '))).stdout;
  return output;
}

/** Stops the member and removes its data. @returns the flags with which both programs restore it */
async function wipe(cluster: StoreCluster): Promise<readonly string[]> {
  const member = cluster.member('a');
  await cluster.stopMember(member, 'SIGKILL');
  await rm(member.dataDir, { recursive: true, force: true });
  return cluster.identityFlags(member);
}

/** @returns what the command prints */
async function toKvRaft(...flags: readonly string[]): Promise<string> {
  let printed = '';
  await restoreCommand([file, ...(await wipe(kvRaft)), ...flags], (line) => (printed = line));
  await kvRaft.startAll();
  return printed;
}

async function toEtcd(...flags: readonly string[]): Promise<string> {
  let printed = '';
  await backupCommand([converted, `--snapshot=${file}`, '--format=etcd', ...flags], (line) => (printed = line));
  await runProgram('etcdctl', ['snapshot', 'restore', converted, ...(await wipe(etcd))]);
  await etcd.startAll();
  return printed;
}

/** Keys at a revision with all their fields, and leases with their keys. */
async function contentOf(cluster: StoreCluster, revision = 0): Promise<unknown> {
  await using client = clientOf(cluster);
  const leases = [];
  for (const id of (await client.leaseLeases()).leases) {
    const { grantedTtl, keys } = await client.leaseTimeToLive({ id, keys: true });
    leases.push(`${id} ${grantedTtl} ${keys.map(String).toSorted().join()}`);
  }
  const { kvs } = await client.range({ ...all, revision });
  const keys = kvs.map((each) => ({ ...each, key: each.key.toString('hex'), value: each.value.toString('base64') }));
  return { keys, leases: leases.toSorted() };
}

async function revisionOf(cluster: StoreCluster): Promise<number> {
  await using client = clientOf(cluster);
  return (await client.range({ key: bytes('a') })).header.revision;
}

const LEASE = 0x7f_ff_ff_ff_ff_ff_ff_f1n;

await t.test("kv-raft restores etcd's snapshot with its keys, history, leases and revision", async (t) => {
  await using client = clientOf(etcd);
  for (const id of [LEASE, 5n, 6n]) await client.leaseGrant({ id, ttl: 600 });
  for (let round = 0; round < 30; round++) {
    const puts = Array.from({ length: 100 }, (_, i) => ({
      requestPut: { key: bytes(`k${(round * 100 + i) % 1700}`), value: Buffer.alloc((i * 37) % 900, round) },
    }));
    await client.txn({ success: puts });
  }
  await client.deleteRange({ key: bytes('k1'), rangeEnd: bytes('k11') });
  await client.put({ key: Buffer.of(0, 255, 128), value: Buffer.alloc(1_000_000, 200), lease: LEASE });
  await client.put({ key: bytes('k1'), lease: 5n });
  await client.put({ key: bytes('k1'), lease: LEASE });
  await client.deleteRange({ key: bytes('k2') });
  await client.compact({ revision: 20, physical: true });
  await run(etcd, `snapshot save ${file}`);
  await toKvRaft();
  t.equal(await revisionOf(kvRaft), await revisionOf(etcd));
  for (const revision of [0, 20, 32]) t.same(await contentOf(kvRaft, revision), await contentOf(etcd, revision));
  t.match(await contentOf(kvRaft), { leases: ['5 600 ', '6 600 ', new RegExp(`^${LEASE} 600 .+,k1$`, 'u')] });
  await t.rejects(contentOf(kvRaft, 19), /compacted/u);
});

await t.test(
  "etcd restores kv-raft's snapshot at a higher revision, and can then write, compact and expire leases",
  async (t) => {
    const before = await revisionOf(kvRaft);
    await run(kvRaft, `snapshot save ${file}`);
    await toEtcd('--bump-revision-to=179000000000000');
    // This checks the page structure, too.
    t.match(JSON.parse(await run(etcd, `snapshot status ${converted} -w json`)), { revision: 179_000_000_000_000 });
    t.equal(await revisionOf(etcd), 179_000_000_000_000);
    t.same(await contentOf(etcd), await contentOf(kvRaft));
    await t.rejects(contentOf(etcd, before), /compacted/u);
    for (const cluster of [etcd, kvRaft]) {
      await run(cluster, 'put new 1', 'del k --prefix', `lease revoke ${LEASE.toString(16)}`, 'put last 1', 'del last');
      await run(cluster, `compact ${await revisionOf(cluster)} --physical`);
      t.equal(await run(cluster, 'get \u0001 --from-key'), 'new\n1\n');
    }
  },
);

await t.test('the revision survives when the last change is a compacted deletion', async (t) => {
  await run(etcd, `snapshot save ${file}`);
  await toKvRaft();
  t.equal(await revisionOf(kvRaft), await revisionOf(etcd));
  t.same(await contentOf(kvRaft), await contentOf(etcd));
  await toKvRaft('--bump-revision=7', '--bump-revision-to=5', '--mark-compacted');
  t.equal(await revisionOf(kvRaft), (await revisionOf(etcd)) + 7, 'a lower --bump-revision-to does not apply');
  t.same(await contentOf(kvRaft), await contentOf(etcd));
});

await t.test('a damaged snapshot is refused; a copied database needs --skip-hash-check', async (t) => {
  const good = await readFile(file);
  await writeFile(file, Buffer.from(good).fill(1, 9000, 9008));
  await t.rejects(toKvRaft(), /expected sha256/u);
  await writeFile(file, good.subarray(0, 16_384));
  await t.rejects(toKvRaft('--skip-hash-check'), /damaged: it is truncated/u);
  await etcd.stopAll('SIGTERM');
  await copyFile(join(etcd.member('a').dataDir, 'member', 'snap', 'db'), file);
  await etcd.startAll();
  await t.rejects(toKvRaft(), /pass --skip-hash-check/u);
  await toKvRaft('--skip-hash-check');
  t.same(await contentOf(kvRaft), await contentOf(etcd));
});

await t.test('users and roles migrate both ways, and a password that cannot be migrated is reported', async (t) => {
  await run(etcd, 'user add root:secret', 'user add jane:secret', 'user add robot --no-password');
  await run(etcd, 'role add root', 'role add app', 'user grant-role root root', 'user grant-role jane app');
  await run(etcd, 'role grant-permission app read a --prefix', 'role grant-permission app readwrite z --from-key');
  const describe = ['user list', 'user get jane', 'role list', 'role get app'];
  const expected = await run(etcd, ...describe);
  await run(etcd, 'auth enable', `--user=root:secret snapshot save ${file}`);
  await t.rejects(toKvRaft(), /authentication is enabled.* jane, root\. Pass --disable-auth/u);
  t.match(await toKvRaft('--disable-auth'), /passwords of these users: jane, root;.*authentication is now disabled/u);
  t.equal(await run(kvRaft, ...describe), expected);

  await kvRaft.etcdctl(['user', 'passwd', 'root', '--interactive=false'], { input: 'other\n' });
  await run(kvRaft, 'auth enable', `--user=root:other snapshot save ${file}`);
  await t.rejects(toEtcd(), /etcd cannot verify the passwords of these users: root\./u);
  t.match(await toEtcd('--disable-auth'), /users: root;/u);
  t.equal(await run(etcd, ...describe), expected);
  await run(etcd, 'auth enable');
  t.equal(await run(etcd, '--user=jane:secret put z 1'), 'OK\n', "jane's password has survived the round trip");
  await t.rejects(run(etcd, '--user=jane:secret put a 1'), /permission denied/u);
});
