import t from '@naru/testkit/tap';
import type { Place } from '../../src/codec/extent.ts';
import { RaftLog } from '../../src/raft/log.ts';
import type { Entry, SnapshotMetadata } from '../../src/raft/message.ts';
import { MemorySources } from '../mvcc/memory-sources.ts';

const confState = { voters: [1n], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
const snapshotAt = (index: number): SnapshotMetadata => ({ index, term: 1, confState });
const entryAt = (index: number): Entry => ({ index, term: 1, type: 'normal', data: Buffer.alloc(100, index) });

await t.test('applied entries beyond the limit are read back from the WAL', async (t) => {
  const sources = new MemorySources();
  const entries = Array.from({ length: 20 }, (_, i) => entryAt(i + 1));
  const source = sources.of(Buffer.concat(entries.map(({ data }) => data)));
  source.retain();
  const placeOf = ({ index }: Pick<Entry, 'index'>): Place => ({ source, position: (index - 1) * 100 });
  const log = new RaftLog(snapshotAt(0), entries, { keptBytesMax: 300, placeOf });
  const archived = (): number => {
    sources.readBytes = 0;
    log.slice(log.firstIndex, Infinity);
    return sources.readBytes / 100;
  };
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
  t.equal(archived(), 7);
  t.strictSame(log.slice(1, Infinity), entries);
  t.strictSame(log.slice(2, 250), entries.slice(1, 3), 'archived entries count toward the size of a message');

  compactTo(4);
  t.equal(archived(), 3);
  compactTo(9);
  t.equal(archived(), 0);
  applyTo(15);
  t.equal(archived(), 3);
  t.strictSame(log.slice(10, Infinity), entries.slice(9));

  log.restore(snapshotAt(30));
  log.appliedTo(30);
  t.equal(archived(), 0);
});
