import type { Cancel, Clock } from '@naru/component';

/** An idle member's ticks are this much longer, and so are its heartbeat interval and its election timeout. */
const IDLE_FACTOR = 2;
/** The ticks with nothing but heartbeats after which a member is idle. */
const QUIET_TICKS = 3;

/**
 * Ticks a member, at half the rate while it is idle. Members need not agree on that: an election timeout spans at least five
 * ticks, and so more than two of an idle leader's heartbeats.
 */
export class Ticker {
  readonly #clock: Clock;
  readonly #tickMs: number;
  readonly #tick: () => boolean;
  #quietTicks = 0;
  #tickedMs = 0;
  #cancel: Cancel | undefined;

  /** @param tick returns whether the tick counts as a quiet one */
  constructor(clock: Clock, tickMs: number, tick: () => boolean) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#tick = tick;
  }

  get #isIdle(): boolean {
    return this.#quietTicks >= QUIET_TICKS;
  }

  start(): void {
    this.#tickedMs = this.#clock.monotonic();
    this.#tickAfter(this.#tickMs * (this.#isIdle ? IDLE_FACTOR : 1));
  }

  /** Returns to the full rate. The ticks keep their phase, or followers that lose their leader would campaign at the same moment. */
  noteActivity(): void {
    const wasIdle = this.#isIdle;
    this.#quietTicks = 0;
    if (!wasIdle || this.#cancel === undefined) return;
    this.#tickAfter(this.#tickMs - ((this.#clock.monotonic() - this.#tickedMs) % this.#tickMs));
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  #tickAfter(ms: number): void {
    this.#cancel?.();
    this.#cancel = this.#clock.after(ms, () => {
      if (this.#tick()) this.#quietTicks++;
      if (this.#cancel !== undefined) this.start();
    });
  }
}
