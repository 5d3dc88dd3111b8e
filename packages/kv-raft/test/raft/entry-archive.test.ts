import t from '@naru/testkit/tap';
import { EntryArchive } from '../../src/raft/entry-archive.ts';
import { RaftLog } from '../../src/raft/log.ts';
import type { Entry, SnapshotMetadata } from '../../src/raft/message.ts';
import { MemoryScratch } from '../mvcc/memory-scratch.ts';

const confState = { voters: [1n], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
const snapshotAt = (index: number): SnapshotMetadata => ({ index, term: 1, confState });
const entryAt = (index: number): Entry => ({ index, term: 1, type: 'normal', data: Buffer.alloc(100, index) });

await t.test('applied entries beyond the limit are archived, read back, and released with the log', async (t) => {
  const scratch = new MemoryScratch();
  const entries = Array.from({ length: 20 }, (_, i) => entryAt(i + 1));
  const log = new RaftLog(snapshotAt(0), entries, new EntryArchive(scratch, { keptBytesMax: 300 }));
  const applyTo = (index: number): void => {
    log.commitTo(index);
    log.takeCommitted(Infinity);
    log.appliedTo(index);
  };
  const compactTo = (index: number): void => {
    log.snapshotSaved(snapshotAt(index));
    log.compact(index);
  };

  applyTo(10);
  t.equal(scratch.items.size, 7);
  t.strictSame(log.slice(1, Infinity), entries);
  t.strictSame(log.slice(2, 250), entries.slice(1, 3), 'archived entries count toward the size of a message');

  compactTo(4);
  t.equal(scratch.items.size, 3);
  compactTo(9);
  t.equal(scratch.items.size, 0);
  applyTo(15);
  t.equal(scratch.items.size, 3);
  t.strictSame(log.slice(10, Infinity), entries.slice(9));

  log.restore(snapshotAt(30));
  log.appliedTo(30);
  t.equal(scratch.items.size, 0);
});
