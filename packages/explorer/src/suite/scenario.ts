/** A test as the scenario of `explore()`. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster, ExploreSubject } from '@naru/testing-core';
import type { Step, Test } from '../steps/model.ts';
import { runTest, type TestOptions } from '../steps/run-test.ts';

/** Asserts are late when they take this much more than twice their time in the first run. */
const ASSERT_MARGIN_MS = 1000;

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

  async run({ signal: failed, sleep }: Parameters<ExploreSubject['scenario']>[0]): Promise<void> {
    await runTest(this.#test, {
      ...this.#options,
      sleep,
      signal: AbortSignal.any([this.#options.signal, failed]),
      endStep: async (step, asserted) => await this.#endStep(step, asserted),
    });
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
