import { NONE, type MsgReadIndex, type MsgReadIndexResp } from './message.ts';
import { PENDING_READS_MAX, type Read } from './read-rounds.ts';
import type { RaftState } from './state.ts';

/** Starts a local ReadIndex request, which yields a ReadState. The request may be dropped silently; the driver retries. */
export function requestRead(state: RaftState, context: number): void {
  if (state.role === 'leader') addRead(state, { from: state.id, context });
  else if (state.leaderId !== NONE)
    state.send({ type: 'MsgReadIndex', from: state.id, to: state.leaderId, term: 0, context });
}

/** Handles a follower's ReadIndex request. A non-leader drops it, because the follower retries with the current leader. */
export function handleReadRequest(state: RaftState, message: MsgReadIndex): void {
  if (state.role === 'leader') addRead(state, message);
}

export function handleReadResponse(state: RaftState, message: MsgReadIndexResp): void {
  state.readStates.push({ context: message.context, index: message.index });
}

function hasCommittedInTerm(state: RaftState): boolean {
  return state.log.term(state.log.committed) === state.term;
}

function addRead(state: RaftState, read: Read): void {
  if (state.reads.size >= PENDING_READS_MAX) return;
  if (!hasCommittedInTerm(state)) state.reads.postpone(read);
  else openRound(state, read);
}

function openRound(state: RaftState, read: Read): void {
  state.reads.add({ from: read.from, context: read.context, index: state.log.committed });
  const own = state.tracker.progress.get(state.id);
  if (own !== undefined) own.ackedRound = state.reads.round;
  // A single voter is its own quorum and responds immediately. Otherwise the next flush broadcasts the round.
  answerReads(state);
}

/** Starts the reads that were postponed until the leader committed an entry in its term. */
export function releaseEarlyReads(state: RaftState): void {
  for (const read of state.reads.takeEarly()) openRound(state, read);
}

/** Answers the reads whose round a quorum has acknowledged. */
export function answerReads(state: RaftState): void {
  for (const { from, context, index } of state.reads.takeAcked(state.tracker.ackedRound())) {
    if (from === state.id) state.readStates.push({ context, index });
    else state.send({ type: 'MsgReadIndexResp', from: state.id, to: from, term: state.term, context, index });
  }
}
