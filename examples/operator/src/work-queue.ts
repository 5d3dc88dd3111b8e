const RETRY_MIN_MS = 50;
const RETRY_MAX_MS = 30_000;

/** Processes keys one at a time. A waiting key is queued only once, and a failed one is retried with exponential backoff. */
export class WorkQueue {
  readonly #process: (key: string) => Promise<void>;
  readonly #onError: (error: unknown) => void;
  readonly #waiting = new Set<string>();
  readonly #retries = new Map<string, { readonly delayMs: number; readonly timer: NodeJS.Timeout }>();
  #last = Promise.resolve();
  #isStopped = false;

  constructor(process: (key: string) => Promise<void>, onError: (error: unknown) => void) {
    this.#process = process;
    this.#onError = onError;
  }

  add(key: string): void {
    if (this.#waiting.has(key)) return;
    this.#waiting.add(key);
    this.#last = this.#last.then(async () => await this.#run(key));
  }

  /** Drops the waiting keys, and resolves when the current one is done. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#last;
    for (const { timer } of this.#retries.values()) clearTimeout(timer);
  }

  async #run(key: string): Promise<void> {
    if (this.#isStopped) return;
    this.#waiting.delete(key);
    const retry = this.#retries.get(key);
    this.#retries.delete(key);
    clearTimeout(retry?.timer);
    try {
      await this.#process(key);
    } catch (error) {
      this.#onError(error);
      const delayMs = retry === undefined ? RETRY_MIN_MS : Math.min(2 * retry.delayMs, RETRY_MAX_MS);
      this.#retries.set(key, { delayMs, timer: setTimeout(() => this.add(key), delayMs) });
    }
  }
}
