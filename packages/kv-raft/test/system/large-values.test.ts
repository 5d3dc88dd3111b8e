import assert from 'node:assert/strict';
import { existsSync, globSync, readlinkSync } from 'node:fs';
import t from '@naru/testkit/tap';
import { collectGarbage } from '@naru/component';
import { eventually } from '@naru/testkit';
import type { Disk } from '../../src/disk/disk.ts';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import { MIB, SingleMember } from '../driver/single-member.ts';

function usedBytes(): number {
  // Buffers are freed in the background, and the next collection waits for that.
  collectGarbage();
  collectGarbage();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

const openFilesIn = (dir: string): string[] =>
  globSync('/proc/self/fd/*')
    .filter((each) => existsSync(each))
    .map((each) => readlinkSync(each))
    .filter((each) => each.startsWith(dir));

const keys = Array.from({ length: 100 }, (_, i) => `key-${i}`);

await t.test(
  'values stay on disk when they are written, read and reloaded, and a stop closes their files',
  async (t) => {
    await using member = await SingleMember.start(t.testdir(), ['--snapshot-count=60']);
    const before = usedBytes();
    for (const key of keys) await member.put(key, MIB / 2);
    await eventually(() => member.files('snap/*.snap').length === 1);
    for (const when of ['before', 'after']) {
      if (when === 'after') await member.restart();
      for (const key of keys) await member.expect(key, MIB / 2);
      const grownMiB = (usedBytes() - before) / MIB;
      t.ok(grownMiB < 20, `${grownMiB} MiB for 50 MiB of values, ${when} a restart`);
    }
    await member.stop();
    t.same(openFilesIn(t.testdirName), []);
  },
);

await t.test('a stop during the corruption check closes the files', async (t) => {
  let onRead = (): void => undefined;
  const disk: Disk = {
    ...nodeDisk,
    openReader(path) {
      const reader = nodeDisk.openReader?.(path) ?? assert.fail();
      const read: typeof reader.read = (target, position) => {
        // A log entry is longer than its value.
        if (target.length === MIB / 2) onRead();
        return reader.read(target, position);
      };
      return { ...reader, read };
    },
  };
  await using member = await SingleMember.start(t.testdir(), ['--snapshot-count=60'], disk);
  for (const key of keys) await member.put(key, MIB / 2);
  await member.restart();
  await new Promise<void>((resolve) => (onRead = resolve));
  await member.stop();
  t.same(openFilesIn(t.testdirName), []);
});
