/** Runs the operations that act on the whole cluster one at a time, in the order in which they were requested. */
export class OperationQueue implements AsyncDisposable {
  readonly #stop = new AbortController();
  #last: Promise<unknown> = Promise.resolve();

  /** The operation's signal aborts on disposal. @throws Error if the queue is disposed before the operation's turn. */
  async run<T>(operation: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { signal } = this.#stop;
    const result = this.#last.then(async () => {
      signal.throwIfAborted();
      return await operation(signal);
    });
    this.#last = result.then(
      () => undefined,
      () => undefined,
    );
    return await result;
  }

  /** Aborts the running operation and waits for it to end. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('the cluster has stopped'));
    await this.#last;
  }
}
