import { entryBytes } from './log.ts';
import type { Entry } from './message.ts';

/**
 * How the leader replicates to a follower. `probe`: one append at a time, until the match index is found. `replicate`: appends
 * are pipelined up to the in-flight limits. `snapshot`: appends are paused while a snapshot is in flight.
 */
type ProgressState = 'probe' | 'replicate' | 'snapshot';

export interface InflightBounds {
  readonly messagesMax: number;
  readonly bytesMax: number;
}

interface Inflight {
  readonly lastIndex: number;
  readonly bytes: number;
}

/** The leader's view of one member's replication progress. */
export class Progress {
  /** Highest index known to be on the member's disk. Invariant: match < next. */
  match = 0;
  /** The next index to send. */
  next: number;
  state: ProgressState = 'probe';
  /** In the `snapshot` state: the index of the in-flight snapshot. */
  pendingSnapshot = 0;
  /** The wait after the last failed snapshot, in ticks; 0 if none has failed since the member last connected or caught up. */
  snapshotBackoffTicks = 0;
  /** The rest of that wait. */
  snapshotWaitTicks = 0;
  /** Whether the member has responded since the last quorum check. */
  recentActive = false;
  isLearner: boolean;
  /** In the `probe` state: appends are paused until the probe or the next heartbeat gets a response. */
  probeSent = false;
  /** The highest commit index that was sent. */
  sentCommit = 0;
  /** Forces an append, even an empty one. Its response reveals whether earlier appends were lost. */
  pingNeeded = false;
  /** The latest ReadIndex round that the member has acknowledged. */
  ackedRound = 0;
  readonly #bounds: InflightBounds;
  #inflights: Inflight[] = [];
  #inflightBytes = 0;

  constructor(options: { readonly next: number; readonly isLearner: boolean; readonly bounds: InflightBounds }) {
    this.next = options.next;
    this.isLearner = options.isLearner;
    this.#bounds = options.bounds;
  }

  #reset(state: ProgressState): void {
    this.state = state;
    this.probeSent = false;
    this.pendingSnapshot = 0;
    this.pingNeeded = false;
    this.#inflights = [];
    this.#inflightBytes = 0;
  }

  becomeProbe(): void {
    // After a successful snapshot, probe from the index that follows it.
    const next = this.state === 'snapshot' ? Math.max(this.match + 1, this.pendingSnapshot + 1) : this.match + 1;
    this.#reset('probe');
    this.next = next;
    this.sentCommit = Math.min(this.sentCommit, this.match);
  }

  becomeReplicate(): void {
    this.#reset('replicate');
    this.next = this.match + 1;
    this.resetSnapshotBackoff();
  }

  resetSnapshotBackoff(): void {
    this.snapshotBackoffTicks = 0;
    this.snapshotWaitTicks = 0;
  }

  becomeSnapshot(index: number): void {
    this.#reset('snapshot');
    this.pendingSnapshot = index;
    this.next = index + 1;
    this.sentCommit = index;
  }

  /** Whether sending entries to this member is paused. */
  get isPaused(): boolean {
    switch (this.state) {
      case 'probe':
        return this.probeSent;
      case 'replicate':
        return this.inflightsFull;
      case 'snapshot':
        return true;
      default:
        return this.state satisfies never;
    }
  }

  get inflightsFull(): boolean {
    return this.#inflights.length >= this.#bounds.messagesMax || this.#inflightBytes >= this.#bounds.bytesMax;
  }

  /** Records a sent append: pauses probing, or advances `next` and the in-flight window. */
  sent(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    if (this.state === 'probe') {
      this.probeSent = true;
    } else if (this.state === 'replicate' && last !== undefined) {
      this.next = last.index + 1;
      const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
      this.#inflights.push({ lastIndex: last.index, bytes });
      this.#inflightBytes += bytes;
    }
  }

  /** Records that the member's log matches up to `index`. @returns whether `match` advanced */
  maybeUpdate(index: number): boolean {
    this.next = Math.max(this.next, index + 1);
    if (index <= this.match) return false;
    this.match = index;
    this.probeSent = false;
    return true;
  }

  freeInflightsTo(index: number): void {
    let count = 0;
    for (const inflight of this.#inflights) {
      if (inflight.lastIndex > index) break;
      this.#inflightBytes -= inflight.bytes;
      count++;
    }
    if (count > 0) this.#inflights.splice(0, count);
  }

  /**
   * Lowers `next` after the member rejected an append at index `rejected`. Its log may match at `hint`.
   * @returns false if the rejection is stale
   */
  maybeDecrease(rejected: number, hint: number): boolean {
    if (this.state === 'snapshot') return false;
    if (this.state === 'replicate') {
      if (rejected <= this.match) return false;
      this.next = this.match + 1;
      return true;
    }
    // Ignore rejections that are not for the outstanding probe.
    if (this.next - 1 !== rejected) return false;
    this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
    this.probeSent = false;
    return true;
  }
}
