import type { Cancel, Clock } from '@naru/component';
import { every } from './every.ts';

/** Election timeouts without a leader after which streams that require one are closed, as in etcd. */
const ELECTIONS_WITHOUT_MAX = 3;

interface LeaderMonitorOptions {
  readonly hasLeader: () => boolean;
  readonly electionTimeoutMs: number;
  readonly clock: Clock;
}

/**
 * Closes streams that require a leader (`hasleader` metadata) after three election timeouts without one. A partitioned member
 * receives no new events, so its clients should fail over to another member.
 */
export class LeaderMonitor implements Disposable {
  readonly #streams = new Set<() => void>();
  readonly #cancel: Cancel;
  readonly #hasLeader: () => boolean;
  #without = 0;

  constructor({ hasLeader, electionTimeoutMs, clock }: LeaderMonitorOptions) {
    this.#hasLeader = hasLeader;
    this.#cancel = every(clock, electionTimeoutMs, () => {
      this.#without = hasLeader() ? 0 : this.#without + 1;
      if (this.#without >= ELECTIONS_WITHOUT_MAX) for (const end of this.#streams) end();
    });
  }

  get hasLeader(): boolean {
    return this.#hasLeader();
  }

  /** Registers `end` to be called when the leader is lost. @returns a function that unregisters it */
  add(end: () => void): () => void {
    this.#streams.add(end);
    return () => void this.#streams.delete(end);
  }

  [Symbol.dispose](): void {
    this.#cancel();
    this.#streams.clear();
  }
}
