import { globSync } from 'node:fs';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { LocalCluster, patiently } from './local-cluster.ts';

await t.test('three members on localhost', async (t) => {
  await using cluster = await LocalCluster.start();
  const expected: string[] = [];
  const put = async (name: string, item: string): Promise<void> => {
    expected.push(item);
    t.equal(await cluster.get(name).member.propose(Buffer.from(item), patiently()), expected.length);
  };

  await t.test('a proposal at any member is applied by all', async () => {
    for (const name of ['m1', 'm2', 'm3']) await put(name, `from ${name}`);
    await cluster.allHave(expected);
  });

  await t.test('a read at any member sees every earlier acknowledged write', async (t) => {
    for (const name of ['m1', 'm2', 'm3']) {
      await put('m1', `before the read of ${name}`);
      const { member, machine } = cluster.get(name);
      await member.readIndex(patiently());
      t.equal(machine.items.length, expected.length);
    }
  });

  await t.test('members know each other by name and client URL', async (t) => {
    const named = (name: string): string[] => {
      const { members } = cluster.get(name).member.status();
      return members.map((member) => `${member.name} ${member.clientUrls.join()}`).sort();
    };
    for (const name of ['m1', 'm2', 'm3'])
      await eventually(() => named(name).join() === 'm1 http://client.m1,m2 http://client.m2,m3 http://client.m3');
    t.equal(new Set(['m1', 'm2', 'm3'].map((name) => cluster.get(name).member.status().clusterId)).size, 1);
  });

  await t.test('concurrent proposals keep their order and get their own results', async (t) => {
    const leader = await cluster.leader();
    const { member } = cluster.get(leader);
    const items = Array.from({ length: 500 }, (_, i) => `bulk ${i}`);
    const results = await Promise.all(items.map((item) => member.propose(Buffer.from(item), patiently())));
    const first = expected.length + 1;
    t.strictSame(
      results,
      items.map((_, i) => first + i),
    );
    expected.push(...items);
    await cluster.allHave(expected);
  });

  await t.test('a stopping leader transfers leadership, and catches up after its restart', async (t) => {
    const old = await cluster.leader();
    await cluster.stop(old);
    const next = await cluster.leader();
    t.not(next, old);
    await put(next, 'while one is away');
    await cluster.open(old);
    await cluster.allHave(expected);
  });

  await t.test('a restart of all members loses nothing', async () => {
    for (const name of ['m1', 'm2', 'm3']) await cluster.stop(name);
    await Promise.all(['m1', 'm2', 'm3'].map((name) => cluster.open(name)));
    await cluster.leader();
    await put('m2', 'after the restart');
    await cluster.allHave(expected);
  });
});

await t.test(
  'a member that lags behind the compacted log receives a snapshot, and restarts from one',
  slow,
  async (t) => {
    await using cluster = await LocalCluster.start({ snapshotCount: 50 });
    const leader = await cluster.leader();
    const { member } = cluster.get(leader);
    const away = ['m1', 'm2', 'm3'].find((name) => name !== leader) ?? '';
    await cluster.stop(away);
    const items = Array.from({ length: 300 }, (_, i) => `item ${i}`);
    for (let at = 0; at < items.length; at += 20)
      await Promise.all(items.slice(at, at + 20).map((item) => member.propose(Buffer.from(item), patiently())));
    await cluster.open(away);
    await cluster.allHave(items);
    await cluster.stop(away);
    await cluster.open(away);
    await cluster.allHave(items);
    t.ok(cluster.get(away).member.status().appliedIndex > 300);
  },
);

await t.test('a few large entries also trigger a snapshot', slow, async (t) => {
  const directory = t.testdir();
  await using cluster = await LocalCluster.start({ size: 1, directory });
  const { member } = cluster.get(await cluster.leader());
  const snapshots = (): number => globSync('**/*.snap', { cwd: directory }).length;
  const writeMiB = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await member.propose(Buffer.alloc(1 << 20, 'x'), patiently());
  };
  const before = snapshots();
  await writeMiB(30);
  t.equal(snapshots(), before);
  await writeMiB(3);
  await eventually(() => snapshots() === before + 1);
});

await t.test('a data dir that is in use is refused', async (t) => {
  await using cluster = await LocalCluster.start({ size: 1, directory: t.testdir() });
  await t.rejects(cluster.open('m1'), { message: /in use/u });
});
