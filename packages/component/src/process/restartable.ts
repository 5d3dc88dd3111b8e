import type { Component } from './run-main.ts';

/** A component that can be stopped and started again. Calls take effect in the order in which they were made. */
export class Restartable<T extends Component = Component> implements AsyncDisposable {
  readonly #launch: () => Promise<T>;
  readonly #onFailure: (error: unknown) => void;
  #current: T | undefined;
  #queue: Promise<unknown> = Promise.resolve();
  #isDisposed = false;

  /** @param onFailure called when a running instance fails */
  constructor(launch: () => Promise<T>, onFailure: (error: unknown) => void) {
    this.#launch = launch;
    this.#onFailure = onFailure;
  }

  /** The running instance; undefined while the component is stopped. */
  get current(): T | undefined {
    return this.#current;
  }

  /** Does nothing if the component is running. @throws Error after disposal. */
  async start(): Promise<void> {
    await this.#enqueue(async () => {
      if (this.#isDisposed) throw new Error('the cluster has stopped');
      if (this.#current !== undefined) return;
      const instance = await this.#launch();
      this.#current = instance;
      instance.failed?.catch((error: unknown) => {
        if (this.#current === instance) this.#onFailure(error);
      });
    });
  }

  /** Does nothing if the component is stopped. */
  async stop(): Promise<void> {
    await this.#enqueue(async () => {
      const instance = this.#current;
      this.#current = undefined;
      await instance?.[Symbol.asyncDispose]();
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    await this.stop();
  }

  async #enqueue(step: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(step);
    this.#queue = done.catch(() => {});
    await done;
  }
}
