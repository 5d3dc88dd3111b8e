/** The scenario's sleeps. In a trial, one ends as soon as the objects are what they were after it without faults. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Operator } from '../faults/operator.ts';
import type { State } from './comparison.ts';
import { stateOf, type ConvergenceOptions } from './convergence.ts';
import { untilSilent } from './recovery.ts';

const POLL_MS = 100;

interface SleepOptions extends Pick<ConvergenceOptions, 'cluster' | 'journal' | 'timeoutMs'> {
  readonly silenceMs: number;
  /** By sleep, the objects with which it may end early. */
  readonly targets: readonly State[];
  readonly isEqual: (expected: State, actual: State) => boolean;
}

export class Sleeps {
  /** The objects after each sleep. */
  readonly states: State[] = [];
  hasShortened = false;
  readonly #operator: Operator;
  readonly #options: SleepOptions;

  constructor(operator: Operator, options: SleepOptions) {
    this.#operator = operator;
    this.#options = options;
  }

  async sleep(ms: number, isOver: () => boolean): Promise<void> {
    const { cluster, journal, timeoutMs, silenceMs, targets, isEqual } = this.#options;
    const expected = targets[this.states.length];
    const matches = (): boolean => expected !== undefined && isEqual(expected, stateOf(this.#operator, journal));
    const endMs = performance.now() + ms;
    for (let leftMs = ms; leftMs > 0 && !isOver(); leftMs = endMs - performance.now()) {
      await delay(Math.min(leftMs, POLL_MS));
      if (!matches()) continue;
      await cluster.settle({ timeout: timeoutMs });
      await untilSilent(this.#operator, { silenceMs });
      if (!matches()) continue;
      this.hasShortened ||= performance.now() < endMs;
      break;
    }
    this.states.push(stateOf(this.#operator, journal));
  }
}
