import { systemClock, type Clock } from '@naru/component';

/** A member is probed after it has completed none of its pending requests for this long. */
const PROBE_AFTER_MS = 1000;
const CHECK_INTERVAL_MS = 250;

/** Cancels a pending request, which rejects with `reason`. */
type Cancel = (reason: Error) => void;

/**
 * Detects an unresponsive member and cancels its pending requests. Some requests are legitimately slow, so a delay alone proves
 * nothing. It triggers a single probe, which a healthy member answers immediately.
 */
export class HangDetector implements Disposable {
  readonly #isResponsive: () => Promise<boolean>;
  readonly #clock: Clock;
  readonly #waiting = new Set<Cancel>();
  #lastResponseMs = 0;
  #cancelTimer: (() => void) | undefined;
  #probing = false;

  constructor(isResponsive: () => Promise<boolean>, clock: Clock = systemClock) {
    this.#isResponsive = isResponsive;
    this.#clock = clock;
  }

  begin(cancel: Cancel): void {
    if (this.#waiting.size === 0) this.#lastResponseMs = this.#clock.monotonic();
    this.#waiting.add(cancel);
    this.#cancelTimer ??= this.#checkLater();
  }

  /** Ends a request that got no response, which says nothing about the member. */
  abandon(cancel: Cancel): void {
    this.#waiting.delete(cancel);
  }

  /** Ends a request that got its response. */
  end(cancel: Cancel): void {
    this.#waiting.delete(cancel);
    this.#lastResponseMs = this.#clock.monotonic();
  }

  [Symbol.dispose](): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #checkLater(): () => void {
    return this.#clock.after(CHECK_INTERVAL_MS, () => void this.#check());
  }

  async #check(): Promise<void> {
    this.#cancelTimer = this.#waiting.size === 0 ? undefined : this.#checkLater();
    const lastResponseMs = this.#lastResponseMs;
    if (this.#waiting.size === 0 || this.#probing || this.#clock.monotonic() - lastResponseMs < PROBE_AFTER_MS) return;
    this.#probing = true;
    const isResponsive = await this.#isResponsive();
    this.#probing = false;
    if (isResponsive) this.#lastResponseMs = this.#clock.monotonic();
    else if (this.#lastResponseMs === lastResponseMs)
      for (const cancel of this.#waiting) cancel(new Error('the member is not responding'));
  }
}
