// Damaged records in the segments that a replay from a snapshot reads.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { ByteWriter } from '../../src/codec/bytes.ts';
import { nodeDisk } from '../../src/disk/node-disk.ts';
import { unsyncedDisk } from '../../src/disk/unsynced-disk.ts';
import type { Entry, HardState } from '../../src/raft/message.ts';
import { beginRecord, endRecord, writeItem } from '../../src/wal/record.ts';
import { replayWal } from '../../src/wal/replay.ts';
import { Wal } from '../../src/wal/wal.ts';

type Batch = Parameters<Wal['append']>[0];

const disk = unsyncedDisk(nodeDisk);
const entry = (index: number, term = 1): Entry => ({ index, term, type: 'normal', data: Buffer.from(`${index}`) });
const state = (commit: number, term = 1): HardState => ({ term, vote: 1n, commit });
const write = (index: number): Batch => ({ entries: [entry(index)], hardState: state(index - 1) });
/** Every log here has its snapshot at this index. */
const SNAPSHOT = 3;
const mark = { index: SNAPSHOT, term: 1 };
const CORRUPT = { name: 'WalCorruptError' };

/** Writes one record for each batch. `offsets` has their starts, and the end of the last. */
async function logOf(t: Test, batches: readonly Batch[], segmentBytes = Infinity) {
  const directory = t.testdir({});
  const wal = await Wal.create({ disk, directory, segmentBytes }, { memberId: 1n, clusterId: 2n });
  const offsets = [wal.segmentOffset];
  for (const batch of batches) {
    await wal.append(batch);
    offsets.push(wal.segmentOffset);
  }
  await wal.close();
  const path = join(directory, readdirSync(directory).toSorted()[0] ?? '');
  const intact = readFileSync(path);
  const startOf = (record: number): number => offsets[record] ?? 0;
  return {
    path,
    startOf,
    /** Inverts bytes of the first segment, and replays the log. */
    async replay(damaged: readonly number[], after = SNAPSHOT) {
      writeFileSync(
        path,
        intact.map((byte, at) => (damaged.includes(at) ? ~byte : byte)),
      );
      const { entries, hardState, lastIndex, skipped } = await replayWal(disk, directory, { after });
      return { entries, hardState, lastIndex, skippedAt: skipped?.offset };
    },
  };
}

const usual = [write(1), write(2), write(3), write(4), { snapshot: mark }, write(5), write(6)];
const recovered = { entries: [entry(4), entry(5), entry(6)], hardState: state(5), lastIndex: 6 };

await t.test('any byte of a covered record may be damaged', async (t) => {
  const log = await logOf(t, usual);
  const replays = [];
  for (let at = log.startOf(2); at < log.startOf(3); at++) replays.push(await log.replay([at]));
  t.same(
    replays,
    Array.from({ length: 68 }, () => ({ ...recovered, skippedAt: log.startOf(2) })),
  );
});

await t.test('several covered records may be damaged, adjacent or not', async (t) => {
  const log = await logOf(t, usual);
  for (const records of [
    [0, 1, 2],
    [0, 2],
  ])
    t.same(await log.replay(records.map(log.startOf)), { ...recovered, skippedAt: log.startOf(0) });
});

await t.test('a covered record at the end of a segment may be damaged', async (t) => {
  const log = await logOf(t, usual, 250);
  t.equal(readFileSync(log.path).length, log.startOf(3));
  t.same(await log.replay([log.startOf(2)]), { ...recovered, skippedAt: log.startOf(2) });
});

await t.test('a torn write after covered damage is truncated', async (t) => {
  const log = await logOf(t, usual);
  t.match(await log.replay([log.startOf(1), log.startOf(6)]), { lastIndex: 5, hardState: state(4) });
  t.equal(readFileSync(log.path).length, log.startOf(6));
});

await t.test('the records that a received snapshot replaces may be damaged', async (t) => {
  const log = await logOf(t, [...[1, 2, 3, 4, 5].map(write), { reset: mark, hardState: state(3, 2) }]);
  t.match(await log.replay([log.startOf(4)]), { entries: [], lastIndex: 3, hardState: state(3, 2) });
});

const losses: Record<string, readonly [Batch[], damaged: number]> = {
  'an entry after the snapshot': [usual, 3],
  'an entry after the record of the snapshot': [usual, 5],
  'the last entries': [
    [write(1), write(2), { entries: [entry(3), entry(4)] }, { snapshot: mark, hardState: state(3) }],
    2,
  ],
  'the last vote': [[write(1), { hardState: state(1, 2) }, { entries: [entry(2), entry(3)] }, { snapshot: mark }], 1],
  'a later snapshot': [[write(1), { reset: { index: 9, term: 1 } }, write(10), { snapshot: mark }], 1],
};
for (const [name, [batches, damaged]] of Object.entries(losses))
  await t.test(`a damaged record that may have held ${name} is corruption`, async (t) => {
    const log = await logOf(t, batches);
    await t.rejects(log.replay([log.startOf(damaged) + 30]), { ...CORRUPT, offset: log.startOf(damaged) });
  });

await t.test('a covered record is needed again if the snapshot is not used', async (t) => {
  const log = await logOf(t, usual);
  for (const after of [0, 1]) await t.rejects(log.replay([log.startOf(1)], after), CORRUPT);
});

await t.test('a value that looks like a record is not replayed, and nothing is truncated', async (t) => {
  const writer = new ByteWriter();
  beginRecord(writer);
  writeItem(writer, { type: 'entry', entry: entry(4, 9) });
  writeItem(writer, { type: 'hard-state', hardState: state(4, 9) });
  const value = { ...entry(2), data: endRecord(writer, 1000) };
  const log = await logOf(t, usual.with(1, { entries: [value] }));
  await t.rejects(log.replay([log.startOf(1)]), CORRUPT);
  t.equal(readFileSync(log.path).length, log.startOf(7));
});
