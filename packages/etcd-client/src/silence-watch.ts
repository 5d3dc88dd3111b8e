/** A member is probed after it has completed none of its pending requests for this long. */
const SILENT_MS = 1000;

/** Cancels a pending request, which rejects with `reason`. */
type Cancel = (reason: Error) => void;

/**
 * Detects an unresponsive member and cancels its pending requests. Some requests are legitimately slow, so a delay alone proves
 * nothing. It triggers a single probe, which a healthy member answers immediately.
 */
export class SilenceWatch {
  readonly #isThere: () => Promise<boolean>;
  readonly #waiting = new Set<Cancel>();
  #answeredMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #asking = false;

  constructor(isThere: () => Promise<boolean>) {
    this.#isThere = isThere;
  }

  begin(cancel: Cancel): void {
    if (this.#waiting.size === 0) this.#answeredMs = performance.now();
    this.#waiting.add(cancel);
    this.#timer ??= setInterval(() => void this.#check(), SILENT_MS).unref();
  }

  end(cancel: Cancel): void {
    this.#waiting.delete(cancel);
    this.#answeredMs = performance.now();
  }

  async #check(): Promise<void> {
    if (this.#waiting.size === 0) {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
    const answeredMs = this.#answeredMs;
    if (this.#waiting.size === 0 || this.#asking || performance.now() - answeredMs < SILENT_MS) return;
    this.#asking = true;
    const isThere = await this.#isThere();
    this.#asking = false;
    if (isThere) this.#answeredMs = performance.now();
    else if (this.#answeredMs === answeredMs)
      for (const cancel of this.#waiting) cancel(new Error('the member is not responding'));
  }
}
