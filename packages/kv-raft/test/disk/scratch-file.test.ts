import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readdirSync, readlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { createLogger } from '@naru/component';
import { ScratchFile } from '../../src/disk/scratch-file.ts';

const MiB = 1 << 20;
const logger = createLogger({ name: 'test', level: 'silent' });

/** The descriptor by which this process holds a file that has lost its name. */
function descriptorOf(path: string): string | undefined {
  return readdirSync('/proc/self/fd')
    .map((fd) => `/proc/self/fd/${fd}`)
    .find((link) => existsSync(link) && readlinkSync(link) === `${path} (deleted)`);
}

await t.test('appended bytes are read back intact across other appends and releases', async (t) => {
  const path = join(t.testdir(), 'scratch');
  const length = fc.oneof(fc.nat(100), fc.nat(MiB), fc.integer({ min: MiB / 4 - 8, max: MiB / 4 }));
  const step = fc.record({ length, release: fc.nat(8), wait: fc.constantFrom('no', 'turn', 'idle') });
  await fc.assert(
    fc.asyncProperty(fc.array(step, { minLength: 10, maxLength: 30 }), async (steps) => {
      using file = new ScratchFile(path, logger);
      const kept: (readonly [number, Buffer])[] = [];
      for (const [i, { length, release, wait }] of steps.entries()) {
        const bytes = Buffer.alloc(length, `item ${i},`);
        kept.push([file.append(bytes), bytes]);
        if (wait !== 'no') await (wait === 'turn' ? nextTurn() : file.idle());
        for (const [position, each] of kept.splice(release, 2)) file.release(position, each.length);
        for (const [position, each] of kept) assert(file.read(position, each.length).equals(each));
      }
    }),
    { seed: 1, numRuns: 40 },
  );
  t.notOk(existsSync(path), 'disposal removes the file');
});

await t.test('two files can share a path, and the earlier one’s disposal leaves it to the later one', async (t) => {
  const path = join(t.testdir(), 'scratch');
  using earlier = new ScratchFile(path, logger);
  using later = new ScratchFile(path, logger);
  for (const [i, file] of [earlier, later].entries()) {
    file.append(Buffer.alloc(MiB, i));
    await file.idle();
  }
  for (const [i, file] of [earlier, later].entries()) t.ok(file.read(0, MiB).equals(Buffer.alloc(MiB, i)));
  earlier[Symbol.dispose]();
  t.ok(existsSync(path));
});

await t.test('released space is reused', async (t) => {
  using file = new ScratchFile(join(t.testdir(), 'scratch'), logger);
  for (let i = 0; i < 30; i++) {
    const position = file.append(Buffer.alloc(MiB));
    await file.idle();
    file.release(position, MiB);
  }
  t.ok(file.fileBytes >= MiB && file.fileBytes < 2 * MiB, `${file.fileBytes} bytes`);
});

await t.test('bytes stay in memory until the disk accepts the write', async (t) => {
  const dir = join(t.testdir(), 'missing');
  using file = new ScratchFile(join(dir, 'scratch'), logger);
  const bytes = Buffer.alloc(MiB, 'first');
  const position = file.append(bytes);
  await file.idle();
  t.equal(file.fileBytes, 0);
  t.ok(file.read(position, MiB).equals(bytes));
  mkdirSync(dir);
  file.append(bytes);
  await file.idle();
  t.equal(file.fileBytes, 2 * MiB);
  t.ok(file.read(position, MiB).equals(bytes));
});

const onLinux = { skip: process.platform !== 'linux' && 'needs /proc' };
await t.test('reading damaged bytes throws, and disposal closes the file', onLinux, async (t) => {
  const path = join(t.testdir(), 'scratch');
  const file = new ScratchFile(path, logger, { isUnlinked: true });
  const position = file.append(Buffer.alloc(MiB));
  await file.idle();
  writeFileSync(descriptorOf(path) ?? '', 'a bad sector', { flag: 'r+' });
  t.throws(() => file.read(position, MiB), /scratch is damaged/u);
  file[Symbol.dispose]();
  await file.idle();
  t.equal(descriptorOf(path), undefined);
});
