import { readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { readStoppedCluster } from '../../src/backup/stopped-cluster.ts';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import { MIB, SingleMember } from './single-member.ts';

function flipByteOf(key: string, path = ''): void {
  const bytes = readFileSync(path);
  bytes[bytes.indexOf(key.repeat(100)) + 50] = 0;
  writeFileSync(path, bytes);
}

async function takeSnapshot(member: SingleMember): Promise<string> {
  for (let i = 0; i < 20; i++) await member.put('small', 1);
  const path = await eventually(() => member.files('snap/*.snap')[0] ?? false);
  await member.restart();
  return path;
}

const damages = {
  damaged: (path: string) => flipByteOf('a', path),
  truncated: (path: string) => truncateSync(path, 500),
};

for (const [name, damage] of Object.entries(damages))
  await t.test(`a member fails when it reads a ${name} snapshot, and a restart repairs it`, slow, async (t) => {
    await using member = await SingleMember.start(t.testdir(), ['--snapshot-count=20']);
    await member.put('a', 100_000);
    damage(await takeSnapshot(member));
    await t.rejects(member.expect('a', 100_000), { name: 'EtcdError' });
    await t.rejects(Promise.resolve(member.server.failed), { message: /\.snap is damaged .*: check the disk/u });
    await member.restart();
    await member.expect('a', 100_000);
  });

await t.test('a member fails when its snapshot reads a damaged value from the log, and refuses to start', async (t) => {
  await using member = await SingleMember.start(t.testdir(), ['--snapshot-count=5']);
  await member.put('a', 100_000);
  flipByteOf('a', member.files('wal/*')[0]);
  await member.put('small', 1);
  await t.rejects(Promise.resolve(member.server.failed), { message: /\.wal is damaged/u });
  await t.rejects(member.restart(), { name: 'WalCorruptError' });
});

await t.test('damage to a segment that a snapshot covers does no harm', slow, async (t) => {
  await using member = await SingleMember.start(t.testdir(), ['--snapshot-count=20']);
  for (const key of 'abcde') await member.put(key, MIB);
  await takeSnapshot(member);
  flipByteOf('a', member.files('wal/*')[0]);
  await member.restart();
  await t.resolves(member.expect('a', MIB));
});

await t.test(
  'a damaged record that a snapshot in the same segment covers stops neither member nor backup',
  slow,
  async (t) => {
    const dataDir = t.testdir();
    await using member = await SingleMember.start(dataDir, ['--snapshot-count=20']);
    await member.put('a', 4000);
    await takeSnapshot(member);
    await member.put('b', 4000);
    await member.stop();
    flipByteOf('a', member.files('wal/*')[0]);
    const { state, warnings } = await readStoppedCluster([dataDir]);
    using store = state.store;
    t.same([store.get('a', store.revision)?.value, store.keyCount, warnings], ['a'.repeat(4000), 3, []]);
    await member.restart();
    await member.put('c', 4000);
    await member.restart();
    for (const key of 'abc') await t.resolves(member.expect(key, 4000));
  },
);

await t.test('the scratch files of earlier releases are removed, and no value is written twice', slow, async (t) => {
  await using member = await SingleMember.start(t.testdir({ member: { scratch: 'x', 'log-scratch': 'x' } }));
  for (const key of 'abcdef') await member.put(key, MIB);
  await member.client.put({ key: Buffer.from('a'), ignoreValue: true });
  await member.restart();
  await member.expect('a', MIB);
  t.same(
    member.files('{*scratch,snap/*}').map((each) => basename(each)),
    [],
  );
});

await t.test('a custom disk without synchronous reads keeps the values in memory', slow, async (t) => {
  const disk = { ...nodeDisk, openReader: undefined, space: undefined };
  await using member = await SingleMember.start(t.testdir(), ['--snapshot-count=20', '--log-cache-bytes=0'], disk);
  await member.put('a', 100_000);
  await takeSnapshot(member);
  await t.resolves(member.expect('a', 100_000));
});
