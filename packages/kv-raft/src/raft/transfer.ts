import { hup } from './election.ts';
import { NONE, type MsgTransferLeader } from './message.ts';
import { maybeSendTimeoutNow } from './replication.ts';
import type { RaftState } from './state.ts';

/** Starts a leadership transfer to a voter (Raft thesis, 3.10). A follower forwards the request to the leader. */
export function transferLeader(state: RaftState, transferee: bigint): void {
  if (state.role !== 'leader') {
    if (state.leaderId === NONE) return;
    state.send({ type: 'MsgTransferLeader', from: state.id, to: state.leaderId, term: 0, transferee });
    return;
  }
  if (transferee === state.id) {
    state.leadTransferee = NONE;
    return;
  }
  if (!state.tracker.isVoter(transferee) || state.leadTransferee === transferee) return;
  // Proposals are blocked during the transfer, so it is aborted after one election timeout.
  state.electionElapsed = 0;
  state.leadTransferee = transferee;
  maybeSendTimeoutNow(state, transferee);
}

export function handleTransferLeader(state: RaftState, message: MsgTransferLeader): void {
  if (state.role === 'leader') transferLeader(state, message.transferee);
}

export function handleTimeoutNow(state: RaftState): void {
  if (state.role === 'follower') hup(state, { transfer: true });
}

/** Returns the recently active voter with the highest match index, provided that the index exceeds `above`. */
export function bestTransferee(state: RaftState, above = -1): bigint | undefined {
  let best: { readonly id: bigint; readonly match: number } | undefined;
  if (state.role !== 'leader') return undefined;
  for (const [id, { match, recentActive }] of state.tracker.progress) {
    if (id === state.id || !recentActive || match <= above || !state.tracker.config.voters.has(id)) continue;
    if (best === undefined || match > best.match) best = { id, match };
  }
  return best?.id;
}
