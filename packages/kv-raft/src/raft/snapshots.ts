import { configOf } from './conf-change.ts';
import { checkCommitted } from './divergence.ts';
import type { MsgSnap } from './message.ts';
import type { RaftState } from './state.ts';

/** The wait after a failed transfer starts at one tick, and doubles up to this many election timeouts. */
const BACKOFF_ELECTIONS_MAX = 30;

/** Handles a MsgSnap on a follower. The driver has already received the snapshot's content. */
export function handleSnapshot(state: RaftState, message: MsgSnap): void {
  const { log } = state;
  const { snapshot } = message;
  const answer = { type: 'MsgAppResp', from: state.id, to: message.from, term: state.term } as const;
  checkCommitted(log, snapshot);
  if (snapshot.index > log.committed) {
    if (log.matches(snapshot.index, snapshot.term)) {
      // The log already contains the snapshot's entries, so only the commit index advances.
      log.commitTo(snapshot.index);
    } else {
      log.restore(snapshot);
      state.tracker.setConfig(configOf(snapshot.confState), log.lastIndex + 1);
    }
  }
  state.send({ ...answer, index: log.committed, reject: false, rejectHint: 0, logTerm: 0 });
}

/** Moves a follower back to the probe state after the driver reports whether its snapshot was delivered. */
export function reportSnapshot(state: RaftState, id: bigint, ok: boolean): void {
  const progress = state.tracker.progress.get(id);
  if (state.role !== 'leader' || progress?.state !== 'snapshot') return;
  if (!ok) {
    const ticksMax = BACKOFF_ELECTIONS_MAX * state.options.electionTicks;
    progress.pendingSnapshot = 0;
    progress.snapshotBackoffTicks = Math.min(ticksMax, 2 * progress.snapshotBackoffTicks || 1);
    progress.snapshotWaitTicks = progress.snapshotBackoffTicks;
  }
  progress.becomeProbe();
  // Pause appends until the next append or heartbeat response.
  progress.probeSent = true;
}
