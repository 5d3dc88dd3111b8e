import type { Cancel, Clock } from '@naru/component';

/** Deadline granularity. Requests that start within one slice share a signal. */
const SLICE_MS = 250;

/** Provides timeout signals that are cheap enough to use for every request. As in `startTimeout`, a stall counts as one tick. */
export class Deadlines implements Disposable {
  readonly #timeoutMs: number;
  readonly #reason: () => Error;
  readonly #clock: Clock;
  /** The slices that have not timed out, oldest first. */
  readonly #slices: { readonly controller: AbortController; readonly startMs: number }[] = [];
  #tickedMs = 0;
  #cancelTick: Cancel | undefined;

  constructor(options: { readonly clock: Clock; readonly timeoutMs: number; readonly reason: () => Error }) {
    this.#clock = options.clock;
    this.#timeoutMs = options.timeoutMs;
    this.#reason = options.reason;
  }

  /** A signal that aborts after the timeout, or up to about 250 ms earlier. */
  signal(): AbortSignal {
    const newest = this.#slices.at(-1);
    if (newest?.startMs === this.#tickedMs) return newest.controller.signal;
    const controller = new AbortController();
    this.#slices.push({ controller, startMs: this.#tickedMs });
    this.#cancelTick ??= this.#tickLater();
    return controller.signal;
  }

  [Symbol.dispose](): void {
    this.#cancelTick?.();
  }

  #tickLater(): Cancel {
    const tickMs = Math.floor(this.#timeoutMs / Math.ceil(this.#timeoutMs / SLICE_MS));
    return this.#clock.after(tickMs, () => {
      this.#tickedMs += tickMs;
      const [oldest] = this.#slices;
      const isDue = oldest !== undefined && this.#tickedMs + tickMs > oldest.startMs + this.#timeoutMs;
      if (isDue) this.#slices.shift();
      this.#cancelTick = this.#slices.length === 0 ? undefined : this.#tickLater();
      if (isDue) oldest.controller.abort(this.#reason());
    });
  }
}
