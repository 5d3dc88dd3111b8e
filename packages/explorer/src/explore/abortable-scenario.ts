import { ClusterError, type ExploreSubject } from '@naru/testing-core';

type Sleep = (duration: number | string) => Promise<void>;

/** Gives each call of the user's scenario its own signal, which cannot be sent from the worker's thread. */
export class AbortableScenario implements Disposable {
  readonly #scenario: ExploreSubject['scenario'];
  readonly #sleep: Sleep;
  #latest = new AbortController();
  #isRunning = false;

  constructor(scenario: ExploreSubject['scenario'], sleep: Sleep) {
    this.#sleep = sleep;
    this.#scenario = scenario;
  }

  async run(): Promise<void> {
    this.#latest = new AbortController();
    this.#isRunning = true;
    try {
      await this.#scenario({ signal: this.#latest.signal, sleep: this.#sleep });
    } finally {
      this.#isRunning = false;
    }
  }

  abort(reason: string): void {
    this.#latest.abort(new ClusterError(reason));
  }

  /** A scenario outlives the exploration if the cluster is stopped during a run. */
  [Symbol.dispose](): void {
    if (this.#isRunning) this.abort('the exploration has ended');
  }
}
