export interface Read {
  readonly from: bigint;
  readonly context: number;
}

/** A read that is waiting for a quorum to confirm the leader's leadership. */
interface PendingRead extends Read {
  readonly index: number;
  readonly round: number;
}

/** Maximum number of pending reads on the leader. Further requests are dropped, and their senders retry. */
export const PENDING_READS_MAX = 10_000;

/**
 * The leader's pending ReadIndex requests (Raft thesis, 6.4). Each heartbeat carries the latest round number. A response to round
 * n acknowledges all rounds up to n, so one heartbeat exchange confirms every earlier read.
 */
export class ReadRounds {
  /** The latest round number. It restarts at 0 with each leadership term. */
  round = 0;
  /** Whether the latest round still has to be sent in a heartbeat. */
  needsBroadcast = false;
  #pending: PendingRead[] = [];
  /** Reads received before the leader committed an entry in its term. Until then its commit index may be stale. */
  #early: Read[] = [];

  get size(): number {
    return this.#pending.length + this.#early.length;
  }

  /** Opens a round for a read at `index`. */
  add(read: { readonly from: bigint; readonly context: number; readonly index: number }): void {
    this.round++;
    this.needsBroadcast = true;
    this.#pending.push({ ...read, round: this.round });
  }

  postpone(read: Read): void {
    this.#early.push(read);
  }

  takeEarly(): readonly Read[] {
    return this.#early.splice(0);
  }

  /** Removes and returns the reads of all rounds up to `round`. */
  takeAcked(round: number): readonly PendingRead[] {
    const waiting = this.#pending.findIndex((read) => read.round > round);
    return this.#pending.splice(0, waiting === -1 ? this.#pending.length : waiting);
  }

  clear(): void {
    this.round = 0;
    this.needsBroadcast = false;
    this.#pending = [];
    this.#early = [];
  }
}
