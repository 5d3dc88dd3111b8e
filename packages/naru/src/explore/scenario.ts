/** A kuttl test as the scenario of `explore()`. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster } from '@naru/testing';
import type { Test } from '../kuttl/load-suite.ts';
import type { Step } from '../kuttl/load-test.ts';
import { runTest, type TestOptions } from '../kuttl/run-test.ts';

/** Asserts are late when they take this much more than twice their time in the first run. */
const ASSERT_MARGIN_MS = 1000;
const LONGEST_WAIT = '24h';

export class Scenario {
  readonly #cluster: Cluster;
  readonly #test: Test;
  readonly #options: Omit<TestOptions, 'endStep'>;
  readonly #assertMs = new Map<Step, number>();

  constructor(cluster: Cluster, test: Test, options: Omit<TestOptions, 'endStep'>) {
    this.#cluster = cluster;
    this.#test = test;
    this.#options = options;
  }

  async run(): Promise<void> {
    const failed = new AbortController();
    const done = Promise.withResolvers<true>();
    // explore() rejects the scenario's waits as soon as the run has failed. This one lasts as long as the scenario.
    const waiting = this.#cluster
      .waitFor('Namespace/default', async () => await done.promise, { timeout: LONGEST_WAIT })
      .catch((error: unknown) => failed.abort(error));
    try {
      await runTest(this.#test, {
        ...this.#options,
        signal: AbortSignal.any([this.#options.signal, failed.signal]),
        endStep: async (step, asserted) => await this.#endStep(step, asserted),
      });
    } finally {
      done.resolve(true);
      await waiting;
    }
  }

  /** Late asserts go on during `settle()`, which fails long before their timeout and names the damage. */
  async #endStep(step: Step, asserted: Promise<void>): Promise<void> {
    const startMs = performance.now();
    const usualMs = this.#assertMs.get(step);
    if (usualMs === undefined) {
      await asserted;
      this.#assertMs.set(step, performance.now() - startMs);
    } else await Promise.race([asserted, delay(2 * usualMs + ASSERT_MARGIN_MS, undefined, { ref: false })]);
    await this.#cluster.settle();
    await asserted;
  }
}
