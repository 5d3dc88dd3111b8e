// Member processes that start without their log.
import { cp, readdir, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { EtcdClient } from '@naru/etcd-client';
import { eventually } from '@naru/testkit';
import t from 'tap';
import { readWhole } from '../../src/disk/disk.ts';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import type { Entry } from '../../src/raft/message.ts';
import { recordAt } from '../../src/wal/record.ts';
import { replayWal } from '../../src/wal/replay.ts';
import { Members, type MemberProcess } from './members.ts';

t.setTimeout(600_000);

const DEADLINE = { deadlineMs: 60_000 };
const options = {
  ports: { from: 22_240, to: 22_259 },
  flags: ['--election-timeout=500', '--heartbeat-interval=50'],
};
const key = Buffer.from('precious');

async function put(member: MemberProcess, value: string): Promise<void> {
  await using client = new EtcdClient({ endpoints: [member.clientUrl] });
  await eventually(async () => await client.put({ key, value: Buffer.from(value) }), DEADLINE);
}

async function get(member: MemberProcess): Promise<string | undefined> {
  await using client = new EtcdClient({ endpoints: [member.clientUrl] });
  const { kvs } = await eventually(async () => await client.range({ key }), DEADLINE);
  return kvs[0]?.value.toString();
}

async function says(member: MemberProcess, pattern: RegExp): Promise<void> {
  await eventually(() => pattern.test(member.output), DEADLINE);
}

async function exitCode(member: MemberProcess): Promise<number | null | undefined> {
  await eventually(() => member.child?.exitCode !== null && member.child?.stdout?.readableEnded === true, DEADLINE);
  return member.child?.exitCode;
}

async function killAll(cluster: Members): Promise<void> {
  await Promise.all(cluster.members.map(async (each) => await cluster.stopMember(each, 'SIGKILL')));
  for (const member of cluster.members) member.output = '';
}

await t.test('a write that one member missed survives the loss of another member’s directory', async (t) => {
  await using cluster = await Members.startWith(options);
  const directory = ({ name }: MemberProcess, suffix = ''): string => join(cluster.dataDir, name + suffix);
  const copyAll = async (from: string, to: string): Promise<void> => {
    for (const member of cluster.members) {
      await rm(directory(member, to), { recursive: true, force: true });
      await cp(directory(member, from), directory(member, to), { recursive: true });
    }
  };
  for (const lagging of cluster.members) {
    const others = cluster.members.filter((each) => each !== lagging);
    for (const member of cluster.members) await put(member, 'before');
    await cluster.stopMember(lagging, 'SIGKILL');
    for (const member of others) await put(member, `missed by ${lagging.name}`);
    await killAll(cluster);
    await copyAll('', '.saved');
    for (const wiped of others)
      for (const state of ['new', 'existing'])
        await t.test(`${lagging.name} lags, ${wiped.name} is wiped, --initial-cluster-state=${state}`, async (t) => {
          const flags = [`--initial-cluster-state=${state}`];
          await rm(directory(wiped), { recursive: true });
          // The worst order: no peer answers at first, and then only the one that lacks the write.
          cluster.startMember(wiped, flags);
          await says(wiped, /waiting for peers|"purpose":"client"/u);
          cluster.startMember(lagging, flags);
          await says(lagging, /"purpose":"client"/u);
          for (const intact of others) if (intact !== wiped) cluster.startMember(intact, flags);
          t.equal(await get(lagging), `missed by ${lagging.name}`);
          t.equal(await exitCode(wiped), 1);
          t.match(wiped.output, /has already been bootstrapped.*remove the member and add it again/u);
          t.same(await readdir(join(directory(wiped), 'member', 'wal')), []);
          await killAll(cluster);
          await copyAll('.saved', '');
        });
    await cluster.startAll();
  }
});

await t.test('a member whose committed log conflicts with the leader’s stops and keeps its files', async (t) => {
  await using cluster = await Members.startWith(options);
  const [a, b, c] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  // The old log stays longer than the new one, so the leader's last entry falls among its committed entries.
  for (let i = 0; i < 100; i++) await put(c, 'only here');
  await cluster.stopMember(c, 'SIGTERM');
  await killAll(cluster);
  // A majority loses its directories, which no member can detect: they found the cluster again.
  for (const member of [a, b]) {
    await rm(join(cluster.dataDir, member.name), { recursive: true });
    cluster.startMember(member);
  }
  await cluster.leader();
  const walDirectory = join(cluster.dataDir, 'c', 'member', 'wal');
  const committed = async (): Promise<readonly Entry[]> => {
    const { entries, hardState } = await replayWal(nodeDisk, walDirectory);
    return entries.filter(({ index }) => index <= hardState.commit);
  };
  const before = await committed();
  // The others reach a later term, so that this member cannot win an election, and that entry conflicts. Each election adds a term.
  const { term } = (await replayWal(nodeDisk, walDirectory)).hardState;
  for (let i = 0; i < term; i++) {
    const leader = await cluster.leader();
    await cluster.stopMember(leader, 'SIGKILL');
    cluster.startMember(leader);
  }
  await cluster.leader();
  cluster.startMember(c);
  t.equal(await exitCode(c), 1);
  t.match(c.output, /committed log conflicts with the leader's.*keep its data directory/u);
  t.strictSame(await committed(), before);
  t.ok(before.some(({ data }) => Buffer.from(data).includes('only here')));
});

await t.test('founders may start at any time', async (t) => {
  await using cluster = await Members.prepare({ ...options, flags: [...options.flags, '--snapshot-count=5'] });
  const [a, b, c] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const memberDirectory = join(cluster.dataDir, 'c', 'member');

  await t.test('one alone waits, says what for, and stops on SIGTERM', async (t) => {
    cluster.startMember(a, ['--listen-metrics-urls=http://127.0.0.1:0']);
    await says(a, /waiting for peers/u);
    const port = /"port":(\d+),"purpose":"metrics"/u.exec(a.output)?.[1];
    const probes = { '/livez': 200, '/health?serializable=true': 200, '/readyz': 503, '/health': 503 };
    for (const [path, status] of Object.entries(probes))
      t.equal((await fetch(`http://127.0.0.1:${port}${path}`, { method: 'HEAD' })).status, status, path);
    t.match(a.output, /2 members must confirm that the cluster is new/u);
    t.match(a.output, b.peerUrl);
    t.equal(await cluster.stopMember(a, 'SIGTERM'), 0);
  });

  await t.test('a majority founds the cluster, and the last founder joins it later', async (t) => {
    for (const member of [a, b]) cluster.startMember(member);
    for (let i = 0; i < 8; i++) await put(a, 'early');
    cluster.startMember(c, ['--initial-cluster-state=new']);
    t.equal(await get(c), 'early', 'new');

    // As `naru member replace` does it: the same name and URL, a new ID.
    await cluster.stopMember(c, 'SIGKILL');
    await rm(memberDirectory, { recursive: true });
    const ID = await cluster.addAgain(c, { isLearner: true });
    cluster.startMember(c, ['--initial-cluster-state=existing']);
    // A learner refuses linearizable reads.
    await cluster.changeMembers('promote', { ID }, c);
    t.equal(await get(c), 'early', 'existing');
  });

  await t.test('a log that was cut down to its header, or deleted, is refused while snapshots remain', async (t) => {
    await eventually(async () => (await readdir(join(memberDirectory, 'snap'))).some((each) => each.endsWith('.snap')));
    await cluster.stopMember(c, 'SIGKILL');
    const [name = ''] = await readdir(join(memberDirectory, 'wal'));
    const segment = join(memberDirectory, 'wal', name);
    await truncate(segment, recordAt(await readWhole(nodeDisk, segment), 0)?.end);
    for (const remove of [[], ['wal']]) {
      for (const each of remove) await rm(join(memberDirectory, each), { recursive: true });
      c.output = '';
      cluster.startMember(c);
      t.equal(await exitCode(c), 1);
      t.match(c.output, /has snapshots but no log/u);
    }
  });
});

await t.test('a cluster of one never begins again with --initial-cluster-state=existing', async (t) => {
  await using cluster = await Members.prepare({ ...options, size: 1 });
  const [only] = cluster.members as [MemberProcess];
  cluster.startMember(only, ['--initial-cluster-state=existing']);
  t.equal(await exitCode(only), 1);
  t.match(only.output, /no other member to ask; restore a backup/u);
});
