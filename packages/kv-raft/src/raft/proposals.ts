import { decodeConfChange, isJoint } from './conf-change.ts';
import { entryBytes } from './log.ts';
import { NONE, type DropReason, type MsgProp, type MsgPropReject, type Proposal } from './message.ts';
import { appendProposals } from './replication.ts';
import type { RaftState } from './state.ts';

/** The result of `propose`. Dropped proposals are in no log. Forwarded ones are confirmed only when they are applied. */
export type ProposeOutcome =
  | { readonly outcome: 'appended' }
  | { readonly outcome: 'forwarded' }
  | { readonly outcome: 'dropped'; readonly reason: DropReason };

/** Appends the proposals atomically on the leader. A follower forwards them in a MsgProp with this context. */
export function propose(state: RaftState, proposals: readonly Proposal[], context: number): ProposeOutcome {
  if (state.role !== 'leader') {
    if (state.leaderId === NONE) return { outcome: 'dropped', reason: 'no-leader' };
    state.send({ type: 'MsgProp', from: state.id, to: state.leaderId, term: 0, proposals, context });
    return { outcome: 'forwarded' };
  }
  const reason = refusal(state, proposals);
  if (reason !== undefined) return { outcome: 'dropped', reason };
  appendProposals(state, proposals);
  return { outcome: 'appended' };
}

/** Returns the reason for the leader to drop these proposals, if any. If they are accepted, updates `pendingConfIndex`. */
function refusal(state: RaftState, proposals: readonly Proposal[]): DropReason | undefined {
  // The leader was removed from the configuration.
  if (!state.tracker.progress.has(state.id)) return 'no-leader';
  if (state.leadTransferee !== NONE) return 'transferring';
  const bytes = proposals.reduce((sum, proposal) => sum + entryBytes(proposal), 0);
  // Always accept a batch when nothing is uncommitted, or an oversized batch could never be proposed.
  if (state.uncommittedBytes > 0 && state.uncommittedBytes + bytes > state.options.uncommittedBytesMax)
    return 'too-many-requests';
  let { pendingConfIndex } = state;
  for (const [at, { type, data }] of proposals.entries()) {
    if (type !== 'conf-change') continue;
    const { changes } = decodeConfChange(data);
    const leaving = changes.length === 0;
    if (pendingConfIndex > state.log.applied || isJoint(state.tracker.config) !== leaving) return 'conf-change-pending';
    if (changes.some((change) => change.type === 'add-voter' && lags(state, change.id))) return 'learner-not-ready';
    pendingConfIndex = state.log.lastIndex + 1 + at;
  }
  state.pendingConfIndex = pendingConfIndex;
  return undefined;
}

/** Fraction of the leader's log that a learner needs to be promoted, so that the quorum does not wait for it to catch up. */
const LEARNER_READY_SHARE = 0.9;

function lags(state: RaftState, id: bigint): boolean {
  const progress = state.tracker.progress.get(id);
  return progress?.isLearner === true && progress.match < state.log.lastIndex * LEARNER_READY_SHARE;
}

/** Handles proposals forwarded by a follower. A non-leader rejects them instead of forwarding again, which prevents loops. */
export function handleProposal(state: RaftState, message: MsgProp): void {
  const outcome =
    state.role === 'leader' ? propose(state, message.proposals, message.context) : ({ reason: 'no-leader' } as const);
  if (!('reason' in outcome)) return;
  const { context } = message;
  state.send({ type: 'MsgPropReject', from: state.id, to: message.from, term: 0, context, reason: outcome.reason });
}

export function handleProposalReject(state: RaftState, message: MsgPropReject): void {
  state.rejectedProposals.push({ context: message.context, reason: message.reason });
}
