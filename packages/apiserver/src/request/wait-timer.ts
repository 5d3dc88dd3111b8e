import type { Clock } from '@naru/component';

/** Measures for how long a request waits. Waits that overlap count once. */
export class WaitTimer {
  readonly #clock: Clock;
  #waits = 0;
  #sinceMs = 0;
  #endedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Includes a wait that has not ended. */
  get ms(): number {
    return this.#endedMs + (this.#waits === 0 ? 0 : this.#clock.monotonic() - this.#sinceMs);
  }

  async measure<T>(wait: Promise<T>): Promise<T> {
    if (this.#waits++ === 0) this.#sinceMs = this.#clock.monotonic();
    try {
      return await wait;
    } finally {
      if (--this.#waits === 0) this.#endedMs += this.#clock.monotonic() - this.#sinceMs;
    }
  }
}
