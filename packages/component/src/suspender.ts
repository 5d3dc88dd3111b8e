/** A component whose work can be stopped and rebuilt while its informers and listeners keep running. */
export interface Suspendable {
  /** Stops the work and discards its state. Resolves when it has ended. */
  suspend(): Promise<void>;
  /** Starts the work again from the informers' caches. */
  resume(): Promise<void>;
}

/** Implements `Suspendable` for a task that can be aborted and run again. */
export class Suspender implements Suspendable {
  #run: { readonly stop: AbortController; readonly ended: Promise<unknown> } | undefined;
  /** Set while suspended. */
  #resumed: PromiseWithResolvers<void> | undefined;

  /**
   * Runs `task` until it ends by itself or `signal` aborts. A suspension aborts the task's signal, and the task runs again on
   * resumption. Calls must not overlap.
   * @returns the task's result, or undefined if `signal` aborted during a suspension
   */
  async run<T>(task: (signal: AbortSignal) => Promise<T>, signal: AbortSignal): Promise<T | undefined> {
    const abort = (): void => {
      this.#run?.stop.abort(signal.reason);
      this.#resumed?.resolve();
    };
    signal.addEventListener('abort', abort, { once: true });
    try {
      while (!signal.aborted) {
        if (this.#resumed !== undefined) {
          await this.#resumed.promise;
          continue;
        }
        const stop = new AbortController();
        const ended = task(stop.signal);
        this.#run = { stop, ended };
        const wasSuspended = (): boolean => stop.signal.aborted && !signal.aborted;
        try {
          const result = await ended;
          if (!wasSuspended()) return result;
        } catch (error) {
          if (!wasSuspended() || error !== stop.signal.reason) throw error;
        }
      }
      return undefined;
    } finally {
      signal.removeEventListener('abort', abort);
    }
  }

  async suspend(): Promise<void> {
    this.#resumed ??= Promise.withResolvers();
    this.#run?.stop.abort(new Error('the component is suspended'));
    // `run` reports a failure.
    await this.#run?.ended.catch(() => undefined);
  }

  async resume(): Promise<void> {
    this.#resumed?.resolve();
    this.#resumed = undefined;
  }
}
