import { mkdtempSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import { removeTree } from '@naru/node';
import { VirtualClock } from '@naru/testkit';
import { CallQueues, STUCK_MS, unlessSlow } from '../src/volume/access/call-queues.ts';
import { VolumeAccess } from '../src/volume/access/volume-access.ts';

const rootDir = mkdtempSync(join(tmpdir(), 'kubelet-access-'));
t.teardown(async () => await removeTree(rootDir));

/** Calls that block until the test ends them. */
function blockingCalls() {
  const ends: ((value: string) => void)[] = [];
  const run = async (started?: () => void): Promise<string> => {
    started?.();
    return await new Promise((resolve) => ends.push(resolve));
  };
  return { ends, run };
}

await t.test('a stuck volume has one call in flight, and its other calls fail until that one returns', async (t) => {
  const clock = new VirtualClock();
  const queues = new CallQueues(clock);
  const { ends, run } = blockingCalls();
  const outcome = async (): Promise<string> => await queues.add('dead', run).catch((error: Error) => error.name);
  const outcomes = [outcome(), outcome()];
  const usage = unlessSlow(async (options) => await queues.add('dead', run, options));
  await clock.advance(2000);
  t.equal(await usage, undefined);
  await clock.advance(STUCK_MS);
  t.strictSame(new Set(await Promise.all([...outcomes, outcome()])), new Set(['VolumeStuckError']));
  t.equal(await queues.add('healthy', async () => 'ok'), 'ok');
  ends[0]?.('late');
  await clock.settle();
  t.equal(await queues.add('dead', async () => 'ok'), 'ok');
  t.equal(ends.length, 1, 'the failed calls never start');
});

await t.test('a call with onStuck is reported, and still gets its result', async (t) => {
  const clock = new VirtualClock();
  const { ends, run } = blockingCalls();
  let reports = 0;
  const mount = new CallQueues(clock).add('slow', run, { onStuck: () => reports++ });
  await clock.advance(10 * STUCK_MS);
  ends[0]?.('mounted');
  t.strictSame([await mount, reports], ['mounted', 1]);
});

await t.test('a burst runs four commands at once, and stuck ones lose their slots', async (t) => {
  const clock = new VirtualClock();
  const access = new VolumeAccess({ rootDir, clock });
  const { ends, run } = blockingCalls();
  const results = Promise.allSettled(Array.from({ length: 100 }, async () => await access.command(run)));
  await clock.settle();
  t.equal(ends.length, 4);
  ends[0]?.('done');
  await clock.settle();
  t.equal(ends.length, 5);
  await clock.advance(1000);
  t.equal(ends.length, 9);
  ends[1]?.('late');
  await clock.settle();
  access[Symbol.dispose]();
  t.equal((await results).filter(({ status }) => status === 'rejected').length, 98);
  t.equal(ends.length, 9, 'neither a late result nor disposal starts another');
});

// /proc is an external file system that every machine has, and /proc/self names the process that reads it.
await t.test('calls on external file systems share one helper process, which exits when idle', slow, async (t) => {
  const clock = new VirtualClock();
  using access = new VolumeAccess({ rootDir, clock });
  const [volume, loop] = [join(rootDir, 'link'), join(rootDir, 'loop')];
  symlinkSync('/usr/../proc/self', volume);
  symlinkSync('loop', loop);
  t.strictSame(
    [rootDir, loop, join(rootDir, 'missing'), join(volume, 'below')].map(
      (each) => access.locator.locate(each).isExternal,
    ),
    [false, false, false, true],
  );
  const caller = async (path: string) => (await access.call({ volume: path }, 'inspectFile', volume))?.realPath;
  const callers = new Set(
    await Promise.all(Array.from({ length: 100 }, async (_, i) => await caller(`${volume}/${i}`))),
  );
  t.equal(callers.size, 1);
  t.notOk(callers.has(await caller(rootDir)));
  t.equal(await caller(rootDir), `/proc/${process.pid}`);
  await t.rejects(access.call({ volume }, 'inodeOf', join(volume, 'missing')), /ENOENT/u);
  await clock.advance(3000);
  t.notOk(callers.has(await caller(volume)));
});
