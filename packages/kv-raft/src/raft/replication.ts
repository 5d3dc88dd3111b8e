import { checkCommitted } from './divergence.ts';
import { entryBytes } from './log.ts';
import type { Entry, MsgApp, MsgAppResp, MsgHeartbeat, MsgHeartbeatResp, Proposal } from './message.ts';
import type { Progress } from './progress.ts';
import { answerReads, releaseEarlyReads } from './read-index.ts';
import type { RaftState } from './state.ts';

/** Assigns indexes and the current term to proposals, and appends them to the leader's log. */
export function appendProposals(state: RaftState, proposals: readonly Proposal[]): void {
  let index = state.log.lastIndex;
  const entries = proposals.map(({ type, data }): Entry => ({ index: ++index, term: state.term, type, data }));
  state.log.append(entries);
  for (const entry of entries) state.uncommittedBytes += entryBytes(entry);
}

/** Advances the leader's own match index to its stable index. Its local write counts like a follower's acknowledgment. */
export function acknowledgeOwn(state: RaftState): void {
  const own = state.tracker.progress.get(state.id);
  if (own !== undefined && own.maybeUpdate(state.log.stableIndex)) maybeCommit(state);
}

/**
 * Advances the commit index to the highest index stored on a quorum. Only entries of the current term commit by counting
 * replicas; earlier entries commit with them (Raft thesis, 3.6.2).
 */
export function maybeCommit(state: RaftState): void {
  const index = Math.min(state.tracker.committedIndex(), state.log.lastIndex);
  const before = state.log.committed;
  if (index <= before || state.log.term(index) !== state.term) return;
  state.log.commitTo(index);
  for (const entry of state.log.slice(before + 1, Number.POSITIVE_INFINITY, index))
    if (entry.term === state.term) state.uncommittedBytes -= entryBytes(entry);
  releaseEarlyReads(state);
}

/** Sends each follower its pending entries, up to the in-flight limits. Deferring this until the Ready batches the appends. */
export function flushAppends(state: RaftState): void {
  for (const [id, progress] of state.tracker.progress) {
    if (id === state.id) continue;
    while (!progress.isPaused && progress.next <= state.log.lastIndex && sendAppend(state, id, progress));
    // A commit index update is sent even when the in-flight window is full, because an empty append takes no slot.
    const mayTalk = progress.state === 'replicate' || (progress.state === 'probe' && !progress.probeSent);
    if (mayTalk && (progress.pingNeeded || progress.sentCommit < state.log.committed))
      sendEmptyAppend(state, id, progress);
  }
  if (state.reads.needsBroadcast) broadcastHeartbeat(state);
}

/** Sends one batch of entries, or a snapshot if they are compacted. @returns whether another append may be pipelined */
function sendAppend(state: RaftState, to: bigint, progress: Progress): boolean {
  const index = progress.next - 1;
  const logTerm = state.log.term(index);
  if (logTerm === undefined) return sendSnapshot(state, to, progress);
  // Send all bootstrap entries in one message. With only the first, the member that it adds would consider itself the sole voter.
  const founding = index === 0 ? state.log.bootstrapEntries() : [];
  const batch = state.log.slice(progress.next, state.options.messageBytesMax);
  const entries = batch.length < founding.length ? founding : batch;
  progress.sent(entries);
  send(state, to, progress, { index, logTerm, entries });
  return progress.state === 'replicate';
}

/** Sends an append without entries, to propagate the commit index and detect lost appends. */
function sendEmptyAppend(state: RaftState, to: bigint, progress: Progress): void {
  const index = progress.next - 1;
  const logTerm = state.log.term(index);
  if (logTerm === undefined) return;
  progress.sent([]);
  send(state, to, progress, { index, logTerm, entries: [] });
}

function send(
  state: RaftState,
  to: bigint,
  progress: Progress,
  append: Pick<MsgApp, 'index' | 'logTerm' | 'entries'>,
): void {
  const commit = state.log.committed;
  progress.sentCommit = commit;
  progress.pingNeeded = false;
  state.send({ type: 'MsgApp', from: state.id, to, term: state.term, ...append, commit });
}

/** Sends the latest snapshot to a follower that needs compacted entries, provided that it was recently active. */
function sendSnapshot(state: RaftState, to: bigint, progress: Progress): boolean {
  if (!progress.recentActive || progress.snapshotWaitTicks > 0) return false;
  const { snapshot } = state.log;
  progress.becomeSnapshot(snapshot.index);
  state.send({ type: 'MsgSnap', from: state.id, to, term: state.term, snapshot });
  return false;
}

/** Handles a MsgApp from the current leader. */
export function handleAppend(state: RaftState, message: MsgApp): void {
  const { log } = state;
  const answer = { type: 'MsgAppResp', from: state.id, to: message.from, term: state.term } as const;
  checkCommitted(log, { index: message.index, term: message.logTerm });
  if (message.index < log.committed) {
    for (const entry of message.entries) checkCommitted(log, entry);
    state.send({ ...answer, index: log.committed, reject: false, rejectHint: 0, logTerm: 0 });
    return;
  }
  const last = log.maybeAppend(message.index, message.logTerm, message.entries);
  if (last !== undefined) {
    log.commitTo(Math.min(message.commit, last));
    state.send({ ...answer, index: last, reject: false, rejectHint: 0, logTerm: 0 });
    return;
  }
  // Entries with a term above the leader's `logTerm` cannot match its log, so the hint skips all of them.
  const hint = log.findConflictByTerm(Math.min(message.index, log.lastIndex), message.logTerm);
  state.send({ ...answer, index: message.index, reject: true, rejectHint: hint.index, logTerm: hint.term ?? 0 });
}

/** Updates a follower's progress on the leader, and commits if possible. */
export function handleAppendResponse(state: RaftState, message: MsgAppResp): void {
  const progress = state.tracker.progress.get(message.from);
  if (progress === undefined) return;
  progress.recentActive = true;
  if (message.reject) {
    // Skip the leader's entries with a term above the follower's term at the hint, because they cannot match.
    const hint =
      message.logTerm > 0
        ? state.log.findConflictByTerm(Math.min(message.rejectHint, state.log.lastIndex), message.logTerm).index
        : message.rejectHint;
    if (progress.maybeDecrease(message.index, hint) && progress.state === 'replicate') progress.becomeProbe();
    return;
  }
  if (message.index > state.log.lastIndex) return;
  const news = progress.maybeUpdate(message.index);
  if (!news && !(progress.state === 'probe' && progress.match === message.index)) return;
  switch (progress.state) {
    case 'probe':
      progress.becomeReplicate();
      break;
    case 'snapshot':
      // The follower may also have caught up through appends that were already in flight.
      if (progress.match + 1 >= state.log.firstIndex) {
        progress.becomeProbe();
        progress.becomeReplicate();
      }
      break;
    case 'replicate':
      progress.freeInflightsTo(message.index);
      break;
  }
  maybeCommit(state);
  maybeSendTimeoutNow(state, message.from);
}

/** Sends MsgTimeoutNow to the target of a leadership transfer once its log is up to date (Raft thesis, 3.10). */
export function maybeSendTimeoutNow(state: RaftState, id: bigint): void {
  if (state.leadTransferee !== id) return;
  if (state.tracker.progress.get(id)?.match !== state.log.lastIndex) return;
  state.send({ type: 'MsgTimeoutNow', from: state.id, to: id, term: state.term });
}

/** Sends a heartbeat with the latest ReadIndex round to every other member. */
export function broadcastHeartbeat(state: RaftState): void {
  state.reads.needsBroadcast = false;
  for (const [id, progress] of state.tracker.progress) {
    if (id === state.id) continue;
    // Cap the commit index at the follower's match index, because its log may differ beyond that.
    const commit = Math.min(progress.match, state.log.committed);
    state.send({ type: 'MsgHeartbeat', from: state.id, to: id, term: state.term, commit, round: state.reads.round });
  }
}

export function handleHeartbeat(state: RaftState, message: MsgHeartbeat): void {
  // A heartbeat's commit index never exceeds what this member acknowledged, so a shorter log has lost entries.
  if (message.commit > state.log.lastIndex)
    throw new Error(
      `entries are missing: the log ends at index ${state.log.lastIndex}, but this member acknowledged index ${message.commit}; the log was truncated or replaced by an older copy: remove the member and add it again`,
    );
  state.log.commitTo(message.commit);
  state.send({
    type: 'MsgHeartbeatResp',
    from: state.id,
    to: message.from,
    term: state.term,
    round: message.round,
  });
}

export function handleHeartbeatResponse(state: RaftState, message: MsgHeartbeatResp): void {
  const progress = state.tracker.progress.get(message.from);
  if (progress === undefined) return;
  progress.recentActive = true;
  progress.probeSent = false;
  // The follower is behind: an append was lost or is still in flight.
  if (progress.match < state.log.lastIndex) progress.pingNeeded = true;
  if (message.round > progress.ackedRound) {
    progress.ackedRound = message.round;
    answerReads(state);
  }
}
