import { NONE, type MsgVote, type MsgVoteResp } from './message.ts';
import { appendProposals } from './replication.ts';
import type { RaftState } from './state.ts';

/** Advances a non-leader's election timer, and campaigns when it expires. */
export function tickElection(state: RaftState): void {
  state.electionElapsed++;
  if (!state.isPromotable || state.electionElapsed < state.randomizedElectionTicks) return;
  state.electionElapsed = 0;
  if (state.role === 'candidate') state.electionSpread = Math.min(SPREAD_MAX, 2 * state.electionSpread);
  state.resetRandomizedElectionTicks();
  hup(state, { transfer: false });
}

/**
 * Upper bound on the randomized part of the election timeout, in election timeouts. The range doubles after each failed election.
 * Otherwise candidates would keep disrupting each other when voting takes longer than the timeout, as on slow disks.
 */
const SPREAD_MAX = 16;

/** The maximum wait before campaigning when a follower suspects there is no leader, as a fraction of the election timeout. */
const SUSPICION_SHARE = 0.3;

/**
 * Shortens the first election timeout after startup, because there is no leader when all members start together. If there is a
 * leader, its heartbeat arrives in time or its followers refuse the pre-vote.
 */
export function shortenFirstElectionTimeout(state: RaftState): void {
  const { electionTicks, random } = state.options;
  state.randomizedElectionTicks = 1 + Math.floor(random() * SUSPICION_SHARE * electionTicks);
}

/**
 * Expires the leader lease and schedules an early election. Called when the connection to the leader breaks, which happens
 * immediately if its process dies. A message from the leader cancels the election. A false alarm is harmless, because followers
 * that still receive heartbeats refuse the pre-vote.
 */
export function suspectLeader(state: RaftState): void {
  if (state.role !== 'follower' || !state.inLease) return;
  const { electionTicks, random } = state.options;
  state.electionElapsed = electionTicks;
  state.randomizedElectionTicks = electionTicks + 1 + Math.floor(random() * SUSPICION_SHARE * electionTicks);
}

/** Starts an election, unless this member is the leader, is not a voter, or has an unapplied configuration change. */
export function hup(state: RaftState, options: { readonly transfer: boolean }): void {
  if (state.role === 'leader' || !state.isPromotable) return;
  // With a committed but unapplied configuration change, the member would count votes against the wrong quorum.
  if (state.log.hasConfChange(state.log.applied + 1, state.log.committed)) return;
  // A leadership transfer skips the pre-vote, because the leader has confirmed that this member's log is up to date.
  if (options.transfer) campaign(state, { transfer: true });
  else preCampaign(state);
}

function preCampaign(state: RaftState): void {
  state.becomePreCandidate();
  if (state.tracker.recordVote(state.tracker.preVotes, state.id, true) === 'won') {
    campaign(state, { transfer: false });
    return;
  }
  requestVotes(state, { type: 'MsgPreVote', term: state.term + 1, transfer: false });
}

function campaign(state: RaftState, options: { readonly transfer: boolean }): void {
  state.becomeCandidate();
  // The candidate's own vote counts only once it is persisted, like any other vote.
  state.send({ type: 'MsgVoteResp', from: state.id, to: state.id, term: state.term, reject: false });
  requestVotes(state, { type: 'MsgVote', term: state.term, transfer: options.transfer });
}

function requestVotes(state: RaftState, request: Pick<MsgVote, 'type' | 'term' | 'transfer'>): void {
  const { lastIndex, lastTerm } = state.log;
  for (const id of state.tracker.progress.keys()) {
    if (id === state.id || !state.tracker.isVoter(id)) continue;
    state.send({ ...request, from: state.id, to: id, index: lastIndex, logTerm: lastTerm });
  }
}

/** Handles a MsgVote for the current term, or a MsgPreVote for a later one. */
export function handleVoteRequest(state: RaftState, message: MsgVote): void {
  const free = state.vote === NONE && state.leaderId === NONE;
  const canVote = state.vote === message.from || free || (message.type === 'MsgPreVote' && message.term > state.term);
  const grant = canVote && state.log.isUpToDate(message.index, message.logTerm);
  const type = message.type === 'MsgVote' ? 'MsgVoteResp' : 'MsgPreVoteResp';
  // A granted pre-vote carries the requested term. Otherwise the candidate could discard it as stale.
  const term = grant ? message.term : state.term;
  state.send({ type, from: state.id, to: message.from, term, reject: !grant });
  if (grant && message.type === 'MsgVote') {
    state.electionElapsed = 0;
    state.vote = message.from;
  }
}

/** Tallies a vote or pre-vote response, and acts on the result. */
export function handleVoteResponse(state: RaftState, message: MsgVoteResp): void {
  const { tracker, role } = state;
  if (role !== 'candidate' && role !== 'pre-candidate') return;
  if (message.type === 'MsgPreVoteResp') {
    if (role !== 'pre-candidate') return;
    const result = tracker.recordVote(tracker.preVotes, message.from, !message.reject);
    if (result === 'won') campaign(state, { transfer: false });
    else if (result === 'lost') state.becomeFollower(state.term, NONE);
    return;
  }
  // Late votes for the current term still count during the next pre-vote, because no other candidate can get them.
  if (state.vote !== state.id) return;
  const result = tracker.recordVote(tracker.votes, message.from, !message.reject);
  if (result === 'won') lead(state);
  else if (result === 'lost' && role === 'candidate') state.becomeFollower(state.term, NONE);
}

/**
 * Becomes leader and appends a no-op entry, because only current-term entries commit by counting replicas (Raft thesis, 3.6.2).
 */
function lead(state: RaftState): void {
  state.becomeLeader();
  appendProposals(state, [{ type: 'normal', data: new Uint8Array(0) }]);
}
