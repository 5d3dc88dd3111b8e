/** A test as the scenario of `explore()`. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster, ExploreSubject } from '@naru/testing-core';
import { stepsOf, type Step, type Test } from '../steps/model.ts';
import { runTest, type TestOptions } from '../steps/run-test.ts';

/** Asserts are late when they take this much more than twice their time in the first run. */
const ASSERT_MARGIN_MS = 1000;

export class Scenario {
  #runs = 0;
  /** Undefined between two runs. */
  #step: Step | undefined;
  readonly #cluster: Cluster;
  readonly #test: Test;
  readonly #options: Omit<TestOptions, 'endStep'>;
  readonly #assertMs = new Map<Step, number>();

  constructor(cluster: Cluster, test: Test, options: Omit<TestOptions, 'endStep'>) {
    this.#cluster = cluster;
    this.#test = test;
    this.#options = options;
  }

  /** The run and the step that are in progress. */
  get position(): string {
    if (this.#step === undefined) return `run ${this.#runs + 1}, starting the operator`;
    const names = stepsOf(this.#test).map(({ name }) => name);
    const index = names.indexOf(this.#step.name);
    return `run ${this.#runs}, ${index === -1 ? 'step' : `step ${index + 1} of ${names.length}`} (${this.#step.name})`;
  }

  async run({ signal: failed, sleep }: Parameters<ExploreSubject['scenario']>[0]): Promise<void> {
    this.#runs++;
    await runTest(this.#test, {
      ...this.#options,
      sleep,
      signal: AbortSignal.any([this.#options.signal, failed]),
      beginStep: (step) => (this.#step = step),
      endStep: async (step, asserted) => await this.#endStep(step, asserted),
    }).finally(() => (this.#step = undefined));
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
