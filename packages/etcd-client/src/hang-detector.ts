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
  readonly #waiting = new Set<Cancel>();
  #lastResponseMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #probing = false;

  constructor(isResponsive: () => Promise<boolean>) {
    this.#isResponsive = isResponsive;
  }

  begin(cancel: Cancel): void {
    if (this.#waiting.size === 0) this.#lastResponseMs = performance.now();
    this.#waiting.add(cancel);
    this.#timer ??= setInterval(() => void this.#check(), CHECK_INTERVAL_MS).unref();
  }

  /** Ends a request that got no response, which says nothing about the member. */
  abandon(cancel: Cancel): void {
    this.#waiting.delete(cancel);
  }

  /** Ends a request that got its response. */
  end(cancel: Cancel): void {
    this.#waiting.delete(cancel);
    this.#lastResponseMs = performance.now();
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  async #check(): Promise<void> {
    if (this.#waiting.size === 0) {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
    const lastResponseMs = this.#lastResponseMs;
    if (this.#waiting.size === 0 || this.#probing || performance.now() - lastResponseMs < PROBE_AFTER_MS) return;
    this.#probing = true;
    const isResponsive = await this.#isResponsive();
    this.#probing = false;
    if (isResponsive) this.#lastResponseMs = performance.now();
    else if (this.#lastResponseMs === lastResponseMs)
      for (const cancel of this.#waiting) cancel(new Error('the member is not responding'));
  }
}
