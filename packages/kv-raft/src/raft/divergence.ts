import type { RaftLog } from './log.ts';
import type { Entry } from './message.ts';

/**
 * This member has committed entries that the leader lacks. Raft rules that out unless members have lost acknowledged entries or
 * votes. The member must stop, because its files may be the only copy of acknowledged writes.
 */
export class LogConflictError extends Error {
  override readonly name = 'LogConflictError';

  constructor(detail: string) {
    super(
      `the committed log conflicts with the leader's: ${detail}. Other members have lost data, and this one may hold the only copy of acknowledged writes: keep its data directory`,
    );
  }
}

/**
 * Checks an entry of the leader's log against this member's committed entries: its term, and its data if present.
 * @throws LogConflictError
 */
export function checkCommitted(
  log: RaftLog,
  leaders: Pick<Entry, 'index' | 'term'> & Partial<Pick<Entry, 'data'>>,
): void {
  const { index, term, data } = leaders;
  if (index > log.committed) return;
  // Terms never decrease along a log, so the last compacted entry bounds those before it.
  const isKnown = index >= log.compactedIndex;
  const own = log.term(Math.max(index, log.compactedIndex)) ?? 0;
  if (isKnown ? own !== term : own < term)
    throw new LogConflictError(
      `entry ${index} has term ${term} on the leader, but ${isKnown ? '' : 'at most '}${own} on this member`,
    );
  if (data === undefined || index <= log.compactedIndex) return;
  // A member that lost its vote can elect a second leader in one term.
  if (log.slice(index, 0, index).some((entry) => Buffer.compare(entry.data, data) !== 0))
    throw new LogConflictError(`entry ${index} of term ${term} has different data on the leader`);
}

/**
 * Checks that the leader's ReadIndex response is not below this member's commit index at the time of the request.
 * @throws LogConflictError
 */
export function checkReadIndex(indexes: { readonly committed: number; readonly answered: number }): void {
  const { committed, answered } = indexes;
  if (answered < committed)
    throw new LogConflictError(
      `the commit index is ${answered} on the leader, but already ${committed} on this member`,
    );
}
