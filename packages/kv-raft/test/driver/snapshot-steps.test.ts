import { setImmediate as nextTurn } from 'node:timers/promises';
import { systemClock } from '@naru/component';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import type { Disk, DiskFile } from '../../src/disk/disk.ts';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import { unsyncedDisk } from '../../src/disk/unsynced-disk.ts';
import { SingleMember } from './single-member.ts';

/** Counts the writes of some files, and can delay their completion. */
class Writes {
  count = 0;
  #written: Promise<void> | undefined;
  #gate: PromiseWithResolvers<void> | undefined;

  hold(): void {
    this.count = 0;
    this.#gate = Promise.withResolvers();
  }

  async release(): Promise<void> {
    await this.#written;
    this.#gate?.resolve();
  }

  of(file: DiskFile): DiskFile {
    const write = file.write.bind(file);
    file.write = async (bytes, position) => {
      this.count++;
      await (this.#written = write(bytes, position));
      await this.#gate?.promise;
    };
    return file;
  }
}

await t.test("a snapshot takes no further step while the log's write is pending", async (t) => {
  const [log, snapshot] = [new Writes(), new Writes()];
  const disk: Disk = {
    ...nodeDisk,
    create: async (path) => (path.includes('.snap') ? snapshot : log).of(await unsyncedDisk(nodeDisk).create(path)),
  };
  // A snapshot does not pause while the clock stands still.
  const clock = { ...systemClock, monotonic: () => 0 };
  await using member = await SingleMember.start(t.testdir(), ['--snapshot-count=10'], disk, clock);
  snapshot.hold();
  for (const key of 'abcde') await member.put(key, 600_000);
  for (const key of 'fghij') await member.put(key, 1);
  await eventually(() => snapshot.count === 1);

  log.hold();
  const put = member.put('k', 1);
  await eventually(() => log.count === 1);
  await snapshot.release();
  for (let i = 0; i < 100; i++) await nextTurn();
  t.equal(snapshot.count, 1);

  await log.release();
  await put;
  await eventually(() => member.files('snap/*.snap').length === 1);
  await member.restart();
  await t.resolves(member.expect('e', 600_000));
});
