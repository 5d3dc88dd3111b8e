import { ConsensusError, type ConsensusErrorCode } from '../consensus.ts';
import { checkReadIndex } from '../raft/divergence.ts';
import type { ReadState } from '../raft/state.ts';
import { AbortGroups } from './abort-groups.ts';

/** Maximum number of pending linearizable reads on this member. */
const READS_PENDING_MAX = 50_000;
/** Maximum number of in-flight ReadIndex requests. Further reads join the next one. */
const ROUNDS_MAX = 64;
/** Ticks after which an unanswered ReadIndex request is assumed lost and retried. */
const ROUND_TICKS_MAX = 5;

interface Reader {
  readonly resolve: () => void;
  readonly reject: (error: ConsensusError) => void;
  readonly signal: AbortSignal;
  settled: boolean;
}

interface Round {
  readonly readers: Reader[];
  readonly tick: number;
  /** This member's commit index when it sent the request. */
  readonly committed: number;
}

/**
 * Linearizable reads that wait for a read index, and then for that index to be applied. Reads from one event loop turn share one
 * ReadIndex request (a round). Retrying is safe, because a later index also satisfies an earlier read.
 */
export class PendingReads {
  readonly #aborts = new AbortGroups<Reader>((reader) => this.#settle(reader, 'timeout'));
  #context: number;
  #waiting: Reader[] = [];
  readonly #rounds = new Map<number, Round>();
  /** Reads whose read index is not applied yet. */
  #applying: { readonly index: number; readonly readers: readonly Reader[] }[] = [];
  #size = 0;
  #tick = 0;

  /** `context` is the initial round number. It must be random, so that late responses from before a restart do not match. */
  constructor(context: number) {
    this.#context = context;
  }

  add(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.reject(new ConsensusError('timeout', { cause: signal.reason }));
    if (this.#size >= READS_PENDING_MAX) return Promise.reject(new ConsensusError('too-many-requests'));
    return new Promise<void>((resolve, reject) => {
      const reader: Reader = { resolve, reject, signal, settled: false };
      this.#aborts.add(signal, reader);
      this.#size++;
      this.#waiting.push(reader);
    });
  }

  /** Sends one ReadIndex request for all waiting reads. Call it only when a leader is known. */
  submit(committed: number, readIndex: (context: number) => void): void {
    if (this.#waiting.length === 0 || this.#rounds.size >= ROUNDS_MAX) return;
    const readers = this.#waiting.filter((reader) => !reader.settled);
    this.#waiting = [];
    if (readers.length === 0) return;
    const context = ++this.#context;
    this.#rounds.set(context, { readers, tick: this.#tick, committed });
    readIndex(context);
  }

  /** @throws LogConflictError */
  answered(state: ReadState, applied: number): void {
    const round = this.#rounds.get(state.context);
    if (round === undefined) return;
    checkReadIndex({ committed: round.committed, answered: state.index });
    this.#rounds.delete(state.context);
    if (state.index <= applied) for (const reader of round.readers) this.#settle(reader);
    else this.#applying.push({ index: state.index, readers: round.readers });
  }

  applied(index: number): void {
    if (this.#applying.length === 0) return;
    this.#applying = this.#applying.filter((each) => {
      if (each.index > index) return true;
      for (const reader of each.readers) this.#settle(reader);
      return false;
    });
  }

  tick(): void {
    this.#tick++;
    this.#requeueLost((round) => this.#tick - round.tick > ROUND_TICKS_MAX);
  }

  /** Requeues all in-flight rounds, which are lost when the leader changes. */
  leaderChanged(): void {
    this.#requeueLost(() => true);
  }

  #requeueLost(isLost: (round: Round) => boolean): void {
    for (const [context, round] of this.#rounds) {
      if (!isLost(round)) continue;
      this.#rounds.delete(context);
      for (const reader of round.readers) this.#waiting.push(reader);
    }
  }

  rejectAll(code: ConsensusErrorCode, cause?: unknown): void {
    const rounds = [...this.#rounds.values(), ...this.#applying].flatMap(({ readers }) => readers);
    for (const reader of [...this.#waiting, ...rounds]) this.#settle(reader, code, cause);
    this.#waiting = [];
    this.#rounds.clear();
    this.#applying = [];
  }

  #settle(reader: Reader, code?: ConsensusErrorCode, cause: unknown = reader.signal.reason): void {
    if (reader.settled) return;
    reader.settled = true;
    this.#size--;
    this.#aborts.delete(reader.signal, reader);
    if (code === undefined) reader.resolve();
    else reader.reject(new ConsensusError(code, cause === undefined ? {} : { cause }));
  }
}
