// Member processes that start without their log.
import { readdir, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { eventually, StoreCluster, type StoreMember } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { readWhole } from '../../src/disk/disk.ts';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import { readEntry } from '../../src/raft/entry-archive.ts';
import type { Entry } from '../../src/raft/message.ts';
import { recordAt } from '../../src/wal/record.ts';
import { replayWal } from '../../src/wal/replay.ts';
import { checkWipedMember, get, logs, put } from './wiped-member.ts';

const options = { flags: ['--election-timeout=500', '--heartbeat-interval=50'] };

await t.test('a write that one member missed survives the loss of another member’s data directory', async (t) => {
  await checkWipedMember(t, { lagging: 'a', wiped: ['b'], states: ['new', 'existing'] });
});

await t.test('a member whose committed log conflicts with the leader’s stops and keeps its files', async (t) => {
  await using cluster = await StoreCluster.start(options);
  const [a, b, c] = cluster.members as [StoreMember, StoreMember, StoreMember];
  // The old log stays longer than the new one, so the leader's last entry falls among its committed entries.
  for (let i = 0; i < 100; i++) await put(c, 'only here');
  await cluster.stopMember(c, 'SIGTERM');
  await cluster.stopAll('SIGKILL');
  // A majority loses its directories, which no member can detect: they found the cluster again.
  for (const member of [a, b]) {
    await rm(member.dataDir, { recursive: true });
    cluster.startMember(member);
  }
  await cluster.leader();
  const walDirectory = join(c.dataDir, 'member', 'wal');
  const committed = async (): Promise<readonly Entry[]> => {
    const { entries, hardState } = await replayWal(nodeDisk, walDirectory);
    return entries.filter(({ index }) => index <= hardState.commit).map(readEntry);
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
  t.equal(await cluster.exitOf(c), 1);
  t.match(c.output, /committed log conflicts with the leader's.*keep its data directory/u);
  t.strictSame(await committed(), before);
  t.ok(before.some(({ data }) => Buffer.from(data).includes('only here')));
});

await t.test('founders may start at any time', async (t) => {
  await using cluster = await StoreCluster.prepare({ flags: [...options.flags, '--snapshot-count=5'] });
  const [a, b, c] = cluster.members as [StoreMember, StoreMember, StoreMember];
  const memberDirectory = join(c.dataDir, 'member');

  await t.test('a lone founder waits, logs the reason, and stops on SIGTERM', async (t) => {
    cluster.startMember(a, ['--listen-metrics-urls=http://127.0.0.1:0']);
    await logs(a, /waiting for peers/u);
    const port = /"port":(\d+),"purpose":"metrics"/u.exec(a.output)?.[1];
    const probes = { '/livez': 200, '/health?serializable=true': 200, '/readyz': 503, '/health': 503 };
    for (const [path, status] of Object.entries(probes))
      t.equal((await fetch(`http://127.0.0.1:${port}${path}`, { method: 'HEAD' })).status, status, path);
    t.match(a.output, /2 members must confirm that the cluster is new/u);
    t.match(a.output, containing(b.peerUrl));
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
      cluster.startMember(c);
      t.equal(await cluster.exitOf(c), 1);
      t.match(c.output, /has snapshots but no log/u);
    }
  });
});

await t.test('a cluster of one never bootstraps again with --initial-cluster-state=existing', async (t) => {
  await using cluster = await StoreCluster.prepare({ ...options, size: 1 });
  const [only] = cluster.members as [StoreMember];
  cluster.startMember(only, ['--initial-cluster-state=existing']);
  t.equal(await cluster.exitOf(only), 1);
  t.match(only.output, /no other member to ask; restore a backup/u);
});
