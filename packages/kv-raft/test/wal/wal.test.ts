import { appendFile, mkdtemp, readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import { SeededRandom, SimulatedDisk, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { testSeeds } from '@naru/testkit/scale';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import { readEntries, readEntry } from '../../src/raft/entry-archive.ts';
import type { Entry } from '../../src/raft/message.ts';
import { WalCorruptError } from '../../src/wal/replay.ts';
import { Wal, type WalOptions } from '../../src/wal/wal.ts';
import { openWal } from './open-wal.ts';

const metadata = { memberId: 0xabcn, clusterId: 0xdefn };

function entry(index: number, term = 1, text = `entry ${index}`): Entry {
  return { index, term, type: 'normal', data: Buffer.from(text) };
}

function entries(from: number, to: number, term = 1): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => entry(from + i, term));
}

await t.test('CRC-32C gives the standard check value, also incrementally', async (t) => {
  t.equal(crc32c(Buffer.from('123456789')), 0xe3069283);
  t.equal(crc32c(Buffer.from('6789'), crc32c(Buffer.from('12345'))), 0xe3069283);
  t.equal(crc32c(Buffer.alloc(0)), 0);
});

await t.test('the WAL on real files', async (t) => {
  const scratch = await mkdtemp(join(tmpdir(), 'kv-raft-wal-'));
  t.teardown(() => rm(scratch, { recursive: true }));
  let count = 0;
  const options = (more: Partial<WalOptions> = {}): WalOptions => ({
    disk: nodeDisk,
    directory: join(scratch, `${++count}`),
    ...more,
  });
  const lastSegment = async ({ directory }: WalOptions): Promise<string> =>
    join(directory, (await readdir(directory)).sort().at(-1) ?? '');

  await t.test('a replay archives the entries beyond the limit, and reads the last write of each', async (t) => {
    const at = options();
    const wal = await Wal.create(at, metadata);
    await wal.append({ entries: entries(1, 9) });
    await wal.append({ entries: entries(3, 5, 2) });
    await wal.close();
    const opened = await openWal(at, { keptBytesMax: 30 });
    t.same(
      opened.replay.entries.map((each) => 'data' in each),
      [true, true, false, false, false],
    );
    t.same(readEntries(opened.replay.entries), [...entries(1, 2), ...entries(3, 5, 2)]);
    await opened.wal.close();
  });

  await t.test('entries that are read together span records and segments, and each is checked', async (t) => {
    const at = options({ segmentBytes: 150_000 });
    const written = Array.from({ length: 40 }, (_, i) => entry(i + 1, 1, `<${i}>`.repeat(i === 9 ? 30_000 : 2000)));
    const wal = await Wal.create(at, metadata);
    for (let i = 0; i < written.length; i += 4) await wal.append({ entries: written.slice(i, i + 4) });
    await wal.close();
    const opened = await openWal(at, { keptBytesMax: 0 });
    t.same(readEntries(opened.replay.entries), written);
    const path = await lastSegment(at);
    await writeFile(path, (await readFile(path, 'latin1')).replace('<39>', '<00>'), 'latin1');
    t.throws(() => readEntries(opened.replay.entries), { name: 'DamagedFileError' });
    await opened.wal.close();
  });

  await t.test('appended entries are replayed in order after reopening', async (t) => {
    const at = options();
    const wal = await Wal.create(at, metadata);
    await wal.append({ entries: entries(1, 3), hardState: { term: 1, vote: 7n, commit: 2 } });
    await wal.append({ entries: [{ ...entry(4), type: 'conf-change' }] });
    wal.appendLazily({ hardState: { term: 1, vote: 7n, commit: 4 } });
    await wal.close();
    const { wal: again, replay } = await openWal(at);
    t.strictSame(replay.metadata, metadata);
    t.strictSame(replay.hardState, { term: 1, vote: 7n, commit: 4 });
    t.strictSame(
      replay.entries.map(readEntry).map(({ index, type, data }) => [index, type, Buffer.from(data).toString()]),
      [1, 2, 3, 4].map((i) => [i, i === 4 ? 'conf-change' : 'normal', `entry ${i}`]),
    );
    await again.append({ entries: [entry(5)] });
    await again.close();
    const last = await openWal(at);
    t.equal(last.replay.entries.length, 5);
    await last.wal.close();
  });

  await t.test('an empty segment is reported as corruption', async (t) => {
    const at = options();
    await (await Wal.create(at, metadata)).close();
    await truncate(await lastSegment(at), 0);
    await t.rejects(openWal(at), { name: 'WalCorruptError', offset: 0 });
  });

  await t.test('overwriting an entry truncates the entries after it', async (t) => {
    const at = options();
    const wal = await Wal.create(at, metadata);
    await wal.append({ entries: entries(1, 5, 1) });
    await wal.append({ entries: entries(3, 4, 2) });
    await wal.close();
    const { wal: again, replay } = await openWal(at);
    t.strictSame(
      replay.entries.map(({ index, term }) => [index, term]),
      [
        [1, 1],
        [2, 1],
        [3, 2],
        [4, 2],
      ],
    );
    await again.close();
  });

  await t.test('replay omits the entries that a snapshot covers, including overwritten ones', async (t) => {
    const at = options();
    const wal = await Wal.create(at, metadata);
    await wal.append({ entries: entries(1, 9, 1) });
    await wal.append({ entries: entries(3, 6, 2) });
    await wal.append({ snapshot: { index: 5, term: 2 } });
    await wal.close();
    for (const [after, kept] of [
      [0, [1, 2, 3, 4, 5, 6]],
      [2, [3, 4, 5, 6]],
      [5, [6]],
      [6, []],
      [7, []],
    ] as const) {
      const opened = await openWal(at, { after });
      t.strictSame(
        opened.replay.entries.map(({ index }) => index),
        kept,
      );
      t.equal(opened.replay.lastIndex, 6);
      await opened.wal.close();
    }
  });

  await t.test(
    'a torn tail of any length is truncated, and appends continue after the last whole record',
    async (t) => {
      const at = options();
      const wal = await Wal.create(at, metadata);
      await wal.append({ entries: entries(1, 2) });
      const path = await lastSegment(at);
      const whole = (await stat(path)).size;
      await wal.append({ entries: entries(3, 40) });
      await wal.close();
      const full = await readFile(path);
      for (let size = whole; size < full.length; size += 97) {
        await writeFile(path, full.subarray(0, size));
        const { wal: again, replay } = await openWal(at);
        t.equal(replay.entries.length, 2);
        t.equal(replay.tornBytes, size - whole);
        await again.append({ entries: entries(3, 3, 2) });
        await again.close();
        const last = await openWal(at);
        t.strictSame([last.replay.entries.length, last.replay.tornBytes], [3, 0]);
        await last.wal.close();
      }
    },
  );

  await t.test('trailing zeros from a crash are truncated', async (t) => {
    const at = options();
    const wal = await Wal.create(at, metadata);
    await wal.append({ entries: entries(1, 2) });
    await wal.close();
    await appendFile(await lastSegment(at), Buffer.alloc(5000));
    const { wal: again, replay } = await openWal(at);
    t.strictSame([replay.entries.length, replay.tornBytes], [2, 5000]);
    await again.close();
  });

  await t.test('a damaged byte anywhere before the last record stops the member, with file and offset', async (t) => {
    const at = options();
    const wal = await Wal.create(at, metadata);
    const path = await lastSegment(at);
    const damagedAt: number[] = [];
    for (let i = 1; i <= 3; i++) {
      damagedAt.push((await stat(path)).size);
      await wal.append({ entries: [entry(i)] });
    }
    await wal.close();
    const full = await readFile(path);
    const record = damagedAt[1] ?? 0;
    for (let offset = record; offset < (damagedAt[2] ?? 0); offset++) {
      const damaged = Buffer.from(full);
      damaged[offset] = (damaged[offset] ?? 0) ^ 0x10;
      await writeFile(path, damaged);
      const error: unknown = await openWal(at).catch((reason: unknown) => reason);
      t.ok(error instanceof WalCorruptError, `byte ${offset}`);
      t.match(error, { path, offset: record, message: new RegExp(`${path}.* offset ${record}`, 'u') });
      t.equal((await stat(path)).size, full.length, 'the file is not truncated');
    }
  });

  await t.test('segments are rotated and released up to a snapshot, and a missing one is detected', async (t) => {
    const at = options({ segmentBytes: 500 });
    const wal = await Wal.create(at, metadata);
    for (let i = 1; i <= 40; i++)
      await wal.append({ entries: [entry(i)], hardState: { term: 1, vote: 1n, commit: i } });
    const before = await readdir(at.directory);
    t.ok(before.length > 3, `${before.length} segments`);
    await wal.append({ snapshot: { index: 30, term: 1 } });
    await wal.release(30);
    const after = await readdir(at.directory);
    t.ok(after.length < before.length && after.length > 1);
    await wal.close();
    const { wal: again, replay } = await openWal(at);
    t.ok((replay.entries[0]?.index ?? 99) <= 31, 'everything after the snapshot is there');
    t.equal(replay.entries.at(-1)?.index, 40);
    t.strictSame(replay.marks, [{ index: 30, term: 1 }]);
    t.equal(replay.hardState.commit, 40);
    await again.close();
    const segments = (await readdir(at.directory)).sort();
    await rm(join(at.directory, segments[1] ?? ''));
    if (segments.length > 2) await t.rejects(openWal(at), WalCorruptError);
    await truncate(join(at.directory, segments[0] ?? ''), 60);
    await t.rejects(openWal(at), WalCorruptError, 'only the last segment can be torn');
  });

  await t.test("a segment that ends with a snapshot's mark stays as long as the snapshot is needed", async (t) => {
    const at = options({ segmentBytes: 400 });
    const wal = await Wal.create(at, metadata);
    let index = 0;
    const segments = async (): Promise<number> => (await readdir(at.directory)).length;
    while (wal.segmentOffset < 350) await wal.append({ entries: [entry(++index)] });
    t.equal(await segments(), 1);
    while ((await segments()) === 1) await wal.append({ snapshot: { index, term: 1 } });
    await wal.release(index);
    await wal.close();
    const { wal: again, replay } = await openWal(at);
    t.strictSame(replay.marks.at(-1), { index, term: 1 });
    await again.close();
  });

  await t.test('a snapshot from the leader replaces the log', async (t) => {
    const at = options();
    const wal = await Wal.create(at, metadata);
    await wal.append({ entries: entries(1, 5) });
    await wal.append({ reset: { index: 100, term: 3 }, entries: entries(101, 102, 3) });
    await wal.close();
    const { wal: again, replay } = await openWal(at);
    t.strictSame(
      replay.entries.map(({ index }) => index),
      [101, 102],
    );
    t.strictSame(replay.marks, [{ index: 100, term: 3 }]);
    await again.close();
  });

  await t.test('an entry that is not written yet does not get the place of a discarded one', async (t) => {
    const wal = await Wal.create(options(), metadata);
    await wal.append({ entries: entries(1, 9) });
    const discarded = wal.placeOf(entry(6));
    await wal.append({ reset: { index: 5, term: 2 } });
    t.throws(() => wal.placeOf(entry(6, 2)), /the entry must be in the WAL/u);
    await wal.append({ entries: [entry(6, 2)] });
    t.ok(wal.placeOf(entry(6, 2)).position > discarded.position);
    await wal.close();
  });

  await t.test('a directory lock is exclusive until it is released', async (t) => {
    const path = options().directory;
    await nodeDisk.makeDirectory(path);
    const lock = await nodeDisk.lock(path);
    await t.rejects(nodeDisk.lock(path), { message: /in use by another process/u });
    await lock[Symbol.asyncDispose]();
    await (await nodeDisk.lock(path))[Symbol.asyncDispose]();
  });
});

/** Advances the virtual clock until `work` settles. */
async function run<T>(clock: VirtualClock, work: Promise<T>): Promise<T> {
  const progress = { settled: false };
  const done = work.finally(() => {
    progress.settled = true;
  });
  done.catch(() => undefined);
  for (let i = 0; i < 10_000 && !progress.settled; i++) await clock.advance(1);
  return await done;
}

await t.test('the WAL on a simulated disk', async (t) => {
  const setUp = (seed: number, syncMs: readonly [number, number] = [0, 0]) => {
    const clock = new VirtualClock(undefined, { settleTurns: 3 });
    const random = new SeededRandom(seed);
    const disk = new SimulatedDisk({ clock, random, syncMs });
    const options: WalOptions = { disk, directory: '/wal', segmentBytes: 2000, monotonic: () => clock.monotonic() };
    return { clock, random, disk, options };
  };

  await t.test('queued appends share one sync (group commit)', async (t) => {
    const { clock, disk, options } = setUp(1, [5, 5]);
    const wal = await run(clock, Wal.create(options, metadata));
    const before = disk.counts.syncs;
    const first = wal.append({ entries: [entry(1)] });
    const others = entries(2, 20).map((each) => wal.append({ entries: [each] }));
    await run(clock, Promise.all([first, ...others]));
    t.equal(disk.counts.syncs - before, 2, 'one sync for the first append, and one for the other nineteen');
  });

  await t.test('acknowledged entries survive a crash at any moment', async (t) => {
    for (const seed of testSeeds(150, 30)) {
      const { clock, random, disk, options } = setUp(seed, [0, 3]);
      const wal = await run(clock, Wal.create(options, metadata));
      let acknowledged = 0;
      const count = random.integer(1, 60);
      for (let i = 1; i <= count; i++) {
        void wal.append({ entries: [entry(i, 1, 'x'.repeat(random.integer(0, 900)))] }).then(() => {
          acknowledged = Math.max(acknowledged, i);
        });
        if (random.chance(0.5)) await clock.advance(random.integer(0, 3));
      }
      disk.crash();
      const atCrash = acknowledged;
      const { replay } = await run(clock, openWal(options));
      t.ok(replay.entries.length >= atCrash, `seed ${seed}: ${replay.entries.length} of ${atCrash}`);
      for (const [i, { index }] of replay.entries.entries())
        if (index !== i + 1) t.fail(`seed ${seed}: entry ${index}`);
    }
  });

  for (const fault of ['write', 'sync', 'full'] as const)
    await t.test(`after a "${fault}" disk fault, no later append is acknowledged`, async (t) => {
      const { clock, disk, options } = setUp(3);
      const wal = await run(clock, Wal.create(options, metadata));
      await run(clock, wal.append({ entries: [entry(1)] }));
      disk.fault = fault;
      const error = { code: fault === 'full' ? 'ENOSPC' : 'EIO' };
      await t.rejects(run(clock, wal.append({ entries: [entry(2)] })), error);
      disk.fault = undefined;
      await t.rejects(
        run(clock, wal.append({ entries: [entry(3)] })),
        error,
        'the disk works again, but its contents are unknown',
      );
      disk.kill();
      const { replay } = await run(clock, openWal(options));
      t.ok(replay.entries.length >= 1 && replay.entries.length <= 2);
    });

  await t.test('entries that a failed sync left in the page cache are synced before later appends', async (t) => {
    const { clock, disk, options } = setUp(5);
    const wal = await run(clock, Wal.create(options, metadata));
    await run(clock, wal.append({ entries: [entry(1)] }));
    disk.fault = 'sync';
    await t.rejects(run(clock, wal.append({ entries: [entry(2)] })), { code: 'EIO' });
    disk.fault = undefined;
    disk.kill();
    const again = await run(clock, openWal(options));
    t.equal(again.replay.entries.length, 2, 'the entry is replayed from the page cache');
    await run(clock, again.wal.append({ entries: [entry(3)] }));
    disk.crash();
    const { replay } = await run(clock, openWal(options));
    t.strictSame(
      replay.entries.map(({ index }) => index),
      [1, 2, 3],
    );
  });

  await t.test('bit rot before the last record is detected', async (t) => {
    const { clock, disk, options } = setUp(4);
    const wal = await run(clock, Wal.create(options, metadata));
    for (let i = 1; i <= 3; i++) await run(clock, wal.append({ entries: [entry(i)] }));
    const path = disk.paths()[0] ?? '';
    disk.rot(path, disk.contents(path).length >> 1);
    disk.crash();
    await t.rejects(run(clock, openWal(options)), WalCorruptError);
  });
});
