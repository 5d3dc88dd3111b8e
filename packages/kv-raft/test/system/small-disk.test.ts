import { execFileSync } from 'node:child_process';
import { statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileSystemSize } from '@naru/node';
import { eventually, StoreCluster, type StoreMember } from '@naru/testkit';
import t from '@naru/testkit/tap';

const MIB = 2 ** 20;
const asRoot = { skip: process.getuid?.() === 0 ? false : 'needs root' };

/** Runs `use` with members that share a file system of this size. */
async function onDisk(size: number, mib: number, use: (cluster: StoreCluster) => Promise<void>): Promise<void> {
  await using cluster = await StoreCluster.prepare({ size });
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${mib}m`, 'naru-test', cluster.directory]);
  try {
    await cluster.startAll();
    await use(cluster);
  } finally {
    await cluster.stopAll('SIGKILL');
    execFileSync('umount', [cluster.directory]);
  }
}

async function put(cluster: StoreCluster, key: string, bytes: number, member = cluster.member('a')): Promise<void> {
  await cluster.post(member, '/v3/kv/put', { key: btoa(key), value: Buffer.alloc(bytes, key).toString('base64') });
}

await t.test('a large value is rewritten far beyond the size of the disk', asRoot, async (t) => {
  await onDisk(1, 64, async (cluster) => {
    for (let i = 1; i <= 150; i++) {
      await put(cluster, 'key', MIB);
      if (i % 4 === 0) await cluster.post(cluster.member('a'), '/v3/kv/compaction', { revision: i });
    }
    t.match(await cluster.status(cluster.member('a')), { header: { revision: '151' } });
  });
});

await t.test('a member starts and accepts small writes with less free space than it has data', asRoot, async (t) => {
  await onDisk(1, 64, async (cluster) => {
    for (let i = 0; i < 12; i++) await put(cluster, `large-${i}`, MIB);
    await cluster.stopAll('SIGTERM');
    const { availableBytes } = fileSystemSize(statfsSync(cluster.directory));
    writeFileSync(join(cluster.directory, 'other'), Buffer.alloc(availableBytes - 10 * MIB));
    await cluster.startAll();
    for (let i = 0; i < 20; i++) await put(cluster, 'small', 400);
    await t.rejects(put(cluster, 'large', MIB), /database space exceeded/u);
    t.match(cluster.member('a').output, /the disk is nearly full/u);
  });
});

await t.test(
  'three members that fill their shared disk refuse writes, restart, and recover after deletes',
  asRoot,
  async (t) => {
    await onDisk(3, 256, async (cluster) => {
      const fill = async (member: StoreMember, writer: number): Promise<void> => {
        for (let i = 0; i < 256; i++) await put(cluster, `${i % 2}/${member.name}/${writer}/${i}`, MIB, member);
      };
      const writers = cluster.members.flatMap((member) => [1, 2, 3].map(async (each) => await fill(member, each)));
      await Promise.all(writers.map(async (each) => await t.rejects(each, /database space exceeded/u)));
      await cluster.leader();
      await cluster.stopAll('SIGKILL');
      await cluster.startAll();
      const deleted = await cluster.post(cluster.member('a'), '/v3/kv/deleterange', {
        key: btoa('0'),
        range_end: btoa('1'),
      });
      const { revision } = (deleted as { header: { revision: string } }).header;
      await cluster.post(cluster.member('a'), '/v3/kv/compaction', { revision });
      // Over half of this fits only once the members have replaced their files, which they do one after the other.
      for (let i = 0; i < 20; i++)
        await eventually(async () => await put(cluster, `again-${i}`, MIB), { deadlineMs: 60_000 });
      await cluster.converged();
    });
  },
);
