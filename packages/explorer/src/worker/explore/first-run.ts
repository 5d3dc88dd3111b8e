/**
 * The waits of the first run, which has no earlier one to tell it when a step is over. A long wait in every step would be slow, so it
 * waits long only where the operator may well be working in silence, and learns the patience from that.
 */
import { formatSeconds, type Patience } from '../../explore/patience.ts';
import { optionName, stepName, type Names } from '../../names.ts';
import { isIncidental, type Call } from '../faults/fault.ts';
import type { State } from './comparison.ts';
import type { Converged } from './convergence.ts';
import { transitionsIn } from './status.ts';

const LONG_WAITS_MAX = 3;
/** A pause above this share of the patience may be the rest of one that began in an earlier step. */
const SUSPICIOUS_SHARE = 0.6;

export class FirstRun {
  /** The steps that may have been cut short. */
  readonly warnings: string[] = [];
  /** Whether a change has come so late that it may belong to an earlier step. */
  hasLateChange = false;
  readonly isThorough: boolean;
  readonly #patience: Patience;
  readonly #names: Names;
  readonly #transitions = new Set<string>();
  #longWaits = 0;
  #hasWaitedBriefly = false;

  /** @param isThorough whether every step gets a long wait */
  constructor(patience: Patience, names: Names, { isThorough }: { readonly isThorough: boolean }) {
    this.#patience = patience;
    this.#names = names;
    this.isThorough = isThorough;
  }

  /** How long the step goes on without progress. */
  waitMs(step: number, state: State, calls: readonly Call[]): number {
    return this.#waitsLong(step, state, calls) ? this.#patience.longMs : this.#patience.ms;
  }

  endStep(step: number, { state, pauseMs }: Converged, calls: readonly Call[]): void {
    const waitedMs = this.waitMs(step, state, calls);
    this.hasLateChange ||= this.#hasWaitedBriefly && pauseMs > SUSPICIOUS_SHARE * this.#patience.ms;
    if (this.#waitsLong(step, state, calls)) this.#longWaits++;
    else if (step > 0) this.#hasWaitedBriefly = true;
    this.#patience.learn(pauseMs);
    if (step === 0) return;
    for (const each of this.#newTransitions(state, calls)) {
      this.#transitions.add(each);
      this.warnings.push(
        `${stepName(step, this.#names)} may have been cut short: after ${formatSeconds(waitedMs)} without progress, ${each}; if the operator needs longer, raise ${optionName('patience', this.#names)}`,
      );
    }
  }

  /** Up to the operator's first reaction, and when a status says that it has not finished. */
  #waitsLong(step: number, state: State, calls: readonly Call[]): boolean {
    if (step === 0) return false;
    if (this.isThorough) return true;
    const hasReacted = calls.some(
      (each) => each.step > 0 && each.step < step && each.effect !== undefined && !isIncidental(each.kind),
    );
    return this.#longWaits < LONG_WAITS_MAX && (!hasReacted || this.#newTransitions(state, calls).length > 0);
  }

  #newTransitions(state: State, calls: readonly Call[]): readonly string[] {
    return transitionsIn(state, calls).filter((each) => !this.#transitions.has(each));
  }
}
