import t from '@naru/testkit/tap';
import { PendingReads } from '../../src/driver/pending-reads.ts';
import { emptyConfState } from '../../src/raft/conf-change.ts';
import { LogConflictError } from '../../src/raft/divergence.ts';
import { RaftLog } from '../../src/raft/log.ts';
import type { Entry, Message } from '../../src/raft/message.ts';
import type { Raft } from '../../src/raft/raft.ts';
import { flushAppends } from '../../src/raft/replication.ts';
import { RaftState } from '../../src/raft/state.ts';
import { Cluster } from './cluster.ts';

const entry = (index: number, term: number, text = 'x'): Entry => ({
  index,
  term,
  type: 'normal',
  data: Buffer.from(text),
});
const envelope = { from: 1n, to: 3n, term: 5 } as const;
const append = (index: number, logTerm: number, ...entries: Entry[]): Message => ({
  type: 'MsgApp',
  ...envelope,
  index,
  logTerm,
  entries,
  commit: 0,
});
const snapshot = (index: number, term: number): Message => ({
  type: 'MsgSnap',
  ...envelope,
  snapshot: { index, term, confState: emptyConfState },
});

/** Entries 1 to 4 are committed, 5 is not. */
function follower(): Raft {
  const { raft } = new Cluster(3).node(3);
  const entries = [entry(1, 1), entry(2, 2), entry(3, 2), entry(4, 2), entry(5, 2)];
  raft.step({ type: 'MsgApp', ...envelope, index: 0, logTerm: 0, entries, commit: 4 });
  return raft;
}

/** Has only a snapshot of entry 4. */
function compactedFollower(): Raft {
  const { raft } = new Cluster(3).node(3);
  raft.step(snapshot(4, 2));
  return raft;
}

await t.test('a follower fails when the leader contradicts one of its committed entries', (t) => {
  const conflicts: readonly (readonly [string, Raft, Message])[] = [
    ['an entry of another term', follower(), append(2, 2, entry(3, 5))],
    ['an entry of the same term with other data', follower(), append(2, 2, entry(3, 2, 'y'))],
    ['another term before the entries', follower(), append(3, 5)],
    ['another term at the commit index', follower(), append(4, 5)],
    ['a snapshot of another term', follower(), snapshot(3, 5)],
    ['a later term within the snapshot', compactedFollower(), append(1, 1, entry(2, 5))],
  ];
  for (const [name, raft, message] of conflicts) {
    t.throws(() => raft.step(message), LogConflictError, name);
    t.equal(raft.commitIndex, 4);
  }
  t.end();
});

await t.test('late messages and the replacement of uncommitted entries are no conflict', (t) => {
  for (const raft of [follower(), compactedFollower()]) {
    raft.step(append(0, 0, entry(1, 1), entry(2, 2)));
    raft.step(append(3, 2, entry(4, 2), entry(5, 5)));
    raft.step(snapshot(3, 2));
    raft.step(append(4, 2, entry(5, 5), entry(6, 5)));
    t.match(raft.status, { commitIndex: 4, lastIndex: 6 });
  }
  t.end();
});

await t.test("a follower fails when the leader's read index is below its own earlier commit index", (t) => {
  const reads = new PendingReads(0);
  const ask = (): number => {
    let asked = 0;
    void reads.add(new AbortController().signal);
    reads.submit(4, (context) => (asked = context));
    return asked;
  };
  t.doesNotThrow(
    () => reads.answered({ context: ask(), index: 4 }, 9),
    "the follower's commit index may have advanced since the request",
  );
  t.throws(() => reads.answered({ context: ask(), index: 3 }, 4), LogConflictError);
  t.end();
});

await t.test('the bootstrap entries reach an empty member in one message', (t) => {
  const founding = [1, 2, 3].map((index): Entry => ({ ...entry(index, 1, 'x'.repeat(100)), type: 'conf-change' }));
  const log = new RaftLog({ index: 0, term: 0, confState: emptyConfState }, [...founding, entry(4, 2)]);
  const inflight = { messagesMax: 1, bytesMax: 1 };
  const limits = { messageBytesMax: 1, uncommittedBytesMax: 1, applyBytesMax: 1, inflight };
  const state = new RaftState(
    { id: 1n, electionTicks: 10, heartbeatTicks: 1, random: () => 0, ...limits },
    { log, hardState: { term: 2, vote: 1n, commit: 4 }, confState: { ...emptyConfState, voters: [1n, 2n] } },
  );
  flushAppends(state);
  t.same(
    state.messages.map((message) => (message.type === 'MsgApp' ? message.entries : message)),
    [founding],
  );
  t.end();
});
