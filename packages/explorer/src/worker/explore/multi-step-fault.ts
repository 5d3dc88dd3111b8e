/** A watch fault that lasts beyond its step, so that the operator sees the changes of several steps as one. */
import { until } from '@naru/component/poll';
import type { Fault } from '@naru/testing-core';
import type { ArmedFault } from '../faults/injector.ts';
import type { Comparison, Difference, State } from './comparison.ts';

/** A scenario that keeps control for this long while the watch is held back is waiting for the operator. */
const WAIT_MS = 500;

export class MultiStepFault {
  /** How the steps that the operator has not seen change the objects in the fault-free run. Undefined until it has missed one. */
  skipped: readonly Difference[] | undefined;
  /** Whether the scenario has thrown for want of a step's results. That is no failure. */
  hasScenarioFailed = false;
  readonly #fault: Fault;
  readonly #onEnd: (armed: ArmedFault) => void;
  #armed: ArmedFault | undefined;
  #isOver = false;

  /** @param onEnd begins the recovery */
  constructor(fault: Fault, onEnd: (armed: ArmedFault) => void) {
    this.#fault = fault;
    this.#onEnd = onEnd;
  }

  /** Whether the operator has missed a step, or is missing one now. */
  get hasHidden(): boolean {
    return this.skipped !== undefined || (this.#armed !== undefined && !this.#isOver);
  }

  /** Whether the scenario could not go on without the operator seeing each of its steps. */
  get isImpossible(): boolean {
    return this.hasScenarioFailed || (this.#armed !== undefined && this.skipped === undefined);
  }

  covers(step: number): boolean {
    return step >= (this.#fault.step ?? 0) && step <= (this.#fault.releaseStep ?? 0);
  }

  /** Call it when the fault happens. @param resumedMs since when the scenario has had control */
  begin(armed: ArmedFault, resumedMs: () => number): void {
    this.#armed = armed;
    // An event can come after its step has been left to the operator.
    if (this.#isOver) return this.#onEnd(armed);
    const isWaiting = (): boolean => performance.now() > resumedMs() + WAIT_MS;
    void until(() => this.#isOver || armed.isReleased || isWaiting(), Infinity).then(() => this.#end());
  }

  /**
   * Call it at the end of each step that it covers, when the cluster is idle.
   * @param states those of the fault-free run
   * @returns whether the step ends without the operator
   */
  skips(step: number, states: readonly State[], comparison: Comparison): boolean {
    const [before, after] = [states[Math.max((this.#fault.step ?? 0) - 1, 0)], states[step]];
    const isLast = step === this.#fault.releaseStep || step >= states.length - 1;
    if (!isLast && !this.#isOver && this.#armed?.isHolding === true && before !== undefined && after !== undefined) {
      this.skipped = comparison.differences(before, after);
      return true;
    }
    this.#end();
    return false;
  }

  #end(): void {
    const armed = this.#isOver ? undefined : this.#armed;
    this.#isOver = true;
    if (armed?.isReleased === false) this.#onEnd(armed);
  }
}
