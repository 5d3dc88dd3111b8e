import type { Clock } from '@naru/component';

interface OperationQueueOptions {
  readonly concurrency: number;
  /** After this time, an operation gives up its slot, so that hung ones do not block the others. */
  readonly slotMs: number;
  readonly clock: Clock;
  /** After it has aborted, operations reject at their turn. */
  readonly signal?: AbortSignal;
}

/** Runs a bounded number of operations at once, in the order of their arrival. */
export class OperationQueue {
  readonly #options: OperationQueueOptions;
  readonly #waiting = new Set<() => void>();
  #running = 0;

  constructor(options: OperationQueueOptions) {
    this.#options = options;
  }

  /** Like `run`, for an operation with a result. */
  async result<T>(operation: () => Promise<T>): Promise<T> {
    const { promise, resolve } = Promise.withResolvers<T>();
    await this.run(async () => resolve(await operation()));
    return await promise;
  }

  /** @returns false, without running the operation, as soon as `cancel` aborts before its turn */
  async run(operation: () => Promise<void>, cancel?: AbortSignal): Promise<boolean> {
    const { concurrency, slotMs, clock, signal } = this.#options;
    if (cancel?.aborted === true) return false;
    if (this.#running < concurrency) this.#running++;
    else if (!(await this.#wait(cancel))) return false;
    using slot = new DisposableStack();
    slot.defer(() => this.#release());
    signal?.throwIfAborted();
    slot.defer(clock.after(slotMs, () => slot.dispose()));
    await operation();
    return true;
  }

  async #wait(cancel: AbortSignal | undefined): Promise<boolean> {
    return await new Promise((resolve) => {
      const leave = (): void => {
        this.#waiting.delete(leave);
        cancel?.removeEventListener('abort', leave);
        resolve(cancel?.aborted !== true);
      };
      this.#waiting.add(leave);
      cancel?.addEventListener('abort', leave);
    });
  }

  /** Passes the slot to the next operation, if any. */
  #release(): void {
    const [next] = this.#waiting;
    if (next === undefined) this.#running--;
    else next();
  }
}
