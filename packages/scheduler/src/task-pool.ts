/**
 * Runs up to `concurrency` tasks concurrently and queues up to `waitingMax` more. Tasks must handle their own errors: a rejection
 * is unhandled and terminates the process.
 */
export class TaskPool implements AsyncDisposable {
  readonly #concurrency: number;
  readonly #waitingMax: number;
  readonly #onFree: (() => void) | undefined;
  readonly #waiting: (() => Promise<void>)[] = [];
  readonly #running = new Set<Promise<void>>();

  constructor(options: {
    readonly concurrency: number;
    readonly waitingMax: number;
    /** Called after each task, when the pool has room. */
    readonly onFree?: () => void;
  }) {
    this.#concurrency = options.concurrency;
    this.#waitingMax = options.waitingMax;
    this.#onFree = options.onFree;
  }

  get hasRoom(): boolean {
    return this.#running.size < this.#concurrency || this.#waiting.length < this.#waitingMax;
  }

  /** Starts or queues the task. Returns false, without running it, if the queue is full. */
  run(task: () => Promise<void>): boolean {
    if (!this.hasRoom) return false;
    if (this.#running.size < this.#concurrency) this.#start(task);
    else this.#waiting.push(task);
    return true;
  }

  /** Discards the queued tasks and waits for the running ones. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#waiting.length = 0;
    while (this.#running.size > 0) await Promise.allSettled(this.#running);
  }

  #start(task: () => Promise<void>): void {
    const running = task().finally(() => {
      this.#running.delete(running);
      const next = this.#waiting.shift();
      if (next !== undefined) this.#start(next);
      this.#onFree?.();
    });
    this.#running.add(running);
  }
}
