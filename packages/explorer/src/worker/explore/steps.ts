/** Ends each step of a run: waits for the operator and its recovery, and compares the objects with the fault-free run. */
import { ClusterError, type Fault } from '@naru/testing-core';
import { stepName, type Names } from '../../names.ts';
import { isWrite, type Call } from '../faults/fault.ts';
import type { ArmedFault } from '../faults/injector.ts';
import type { Operator } from '../faults/operator.ts';
import { CREATED, type Difference, type State } from './comparison.ts';
import { converge, stateOf, type ConvergenceOptions, type Goal, type Idleness } from './convergence.ts';
import type { History } from './history.ts';
import { endingOf, recover, untilSilent, untilWatching, watchedBy, type Pace } from './recovery.ts';
import type { Span } from './span.ts';

/** An operator that watches, has written nothing and has been silent for this long has finished its start. */
const START_SILENCE_MS = 500;
/** Stands for the start of an operator that finds its objects already there. */
const RESTART_ENDING = 'restart';

/** The part of a run that later runs are compared with. */
export interface Trace {
  /** The objects after each step. */
  readonly states: readonly State[];
  /** The kinds that the operator watches after its start. */
  readonly watched: ReadonlySet<string>;
  readonly calls: readonly Call[];
}

export interface StepOptions extends ConvergenceOptions {
  /** The endings after which the operator has been seen to stay idle. A run adds those that it has waited for. */
  readonly finalEndings: Set<string>;
  /** Whether a step with a fault waits for late damage even after a final ending. */
  readonly isPatient: boolean;
  /** Undefined for the first run. */
  readonly reference?: (Trace & { readonly isStable?: Pace['isStable']; readonly history?: History }) | undefined;
  /** Without any, a step that differs from the reference does not end the run. */
  readonly faults?: readonly Fault[];
  readonly silenceMs?: number;
  readonly names?: Names;
}

export interface Step {
  readonly timeoutMs?: number | undefined;
  readonly isLast?: true;
}

type Recovery =
  | { readonly name: 'no fault' }
  /** The objects have not matched since the fault. */
  | {
      readonly name: 'recovering';
      readonly fault: Fault;
      readonly recover: () => Promise<void>;
      /** Ends the settling that the fault has begun. The step's own would be queued behind it. */
      readonly background: AbortController;
    }
  /** The objects have matched. If the fault came just before that, its watch has yet to be released. */
  | { readonly name: 'matched'; readonly recover: () => Promise<void> };

export class StepError extends ClusterError {
  readonly differences: readonly Difference[];

  constructor(message: string, differences: readonly Difference[]) {
    super(message);
    this.differences = differences;
  }
}

export class Steps {
  readonly states: State[] = [];
  readonly idleness: Idleness[] = [];
  watched: Trace['watched'] = new Set();
  readonly #options: StepOptions;
  readonly #operator: Operator;
  readonly #span: Span | undefined;
  readonly #pace: Pace;
  /** The fields that have differed for the whole patience. A run without faults does not wait for them again. */
  readonly #lasting = new Set<string>();
  #recovery: Recovery = { name: 'no fault' };

  constructor(operator: Operator, span: Span | undefined, options: StepOptions) {
    this.#options = options;
    this.#operator = operator;
    this.#span = span;
    const { patienceMs, silenceMs = 0, reference, finalEndings } = options;
    const { watched = new Set<string>(), calls = [], isStable = () => true } = reference ?? {};
    this.#pace = { patienceMs, silenceMs, watched, calls, isStable, finalEndings };
  }

  beginRecovery(armed: ArmedFault): void {
    const { cluster, timeoutMs } = this.#options;
    const { length } = this.#operator.injector.calls;
    const background = new AbortController();
    let recovered: Promise<void> | undefined;
    this.#recovery = {
      name: 'recovering',
      fault: armed.fault,
      recover: async () => await (recovered ??= recover(this.#operator, armed, this.#pace, length)),
      background,
    };
    // The scenario may be in `waitFor`, which does not settle. The step's own settling reports any error.
    cluster.time.settle({ timeout: timeoutMs, signal: background.signal }).catch(() => undefined);
  }

  /** Lets the operator recover from the latest fault. Each settling of the cluster must wait for it. */
  async idle(): Promise<void> {
    // The step's own call of `ready` reports an operator that has failed.
    if (this.#recovery.name !== 'no fault') await this.#recovery.recover().catch(() => undefined);
  }

  /** @throws StepError if the objects differ or keep changing, and ClusterError if the operator has failed */
  async end(step: Step = {}): Promise<void> {
    const { journal } = this.#options;
    const { injector } = this.#operator;
    const index = injector.step;
    await this.#operator.ready();
    if (index === 0) await untilWatching(this.#operator, this.#pace);
    const state = (await this.#skipStep(step)) ?? (await this.#finishStep(step));
    if (index === 0) this.watched = watchedBy(this.#operator);
    this.states.push(state);
    if (injector.faults.some(({ fault, stale }) => fault.restartStep === index && stale !== undefined)) {
      journal.phase = 'after the restart';
      this.#operator.restart();
      await this.#operator.ready();
      await untilWatching(this.#operator, this.#pace);
      await this.#finishStep(step);
    }
    // A later restart must not get a stale list.
    for (const each of injector.faults) if (each.fault.restartStep === index) each.release();
    journal.phase = `in ${stepName(++injector.step, this.#options.names)}`;
  }

  get #isRecovering(): boolean {
    return this.#recovery.name === 'recovering';
  }

  /** Ends a step without the operator, if a watch is to be held back beyond it. */
  async #skipStep({ timeoutMs = this.#options.timeoutMs }: Step): Promise<State | undefined> {
    const { cluster, journal, comparison, reference } = this.#options;
    const { step } = this.#operator.injector;
    if (this.#span?.covers(step) !== true) return undefined;
    // The fault happens when the proxy gets the event.
    await cluster.settle({ timeout: timeoutMs });
    await untilSilent(this.#operator, this.#pace);
    return this.#span.skips(step, reference?.states ?? [], comparison) ? stateOf(this.#operator, journal) : undefined;
  }

  async #finishStep(step: Step): Promise<State> {
    const { faults = [], reference } = this.#options;
    const { injector } = this.#operator;
    const index = injector.step;
    let state = await this.#converge(step);
    // The operator may still be repeating writes. If those counted toward the next step, a fault would hit another request.
    const isNear = ({ fault, trigger }: ArmedFault): boolean =>
      trigger === undefined && [index, index + 1].includes(fault.step ?? index);
    const needsSilence = faults.length === 0 || injector.faults.some(isNear) || this.#span?.skipped !== undefined;
    if (reference !== undefined && needsSilence) {
      const { length } = injector.calls;
      await untilSilent(this.#operator, this.#pace);
      if (injector.calls.length > length || this.#isRecovering) state = await this.#converge(step);
    }
    const damage = reference?.history?.differences(index, state) ?? [];
    if (damage.length > 0) this.#differ(damage, step);
    return state;
  }

  async #converge(step: Step): Promise<State> {
    const { faults = [], finalEndings, timeoutMs } = this.#options;
    if (this.#recovery.name === 'recovering') this.#recovery.background.abort();
    const options = { ...this.#options, timeoutMs: step.timeoutMs ?? timeoutMs };
    const { state, differences, idleness, error } = await converge(this.#operator, options, this.#goalOf(step));
    if (error !== undefined) throw new StepError(error.message, differences);
    // The first run has waited for the end of the start only if the operator wrote early in it.
    const isKnown =
      this.#operator.injector.step > 0 || this.#pace.calls.some((each) => each.step === 0 && isWrite(each));
    if (differences.length > 0 && faults.length > 0 && isKnown) this.#differ(differences, step);
    for (const { label, path } of differences) if (path !== undefined) this.#lasting.add(`${label}:${path}`);
    if (idleness !== undefined) this.idleness.push(idleness);
    if (idleness !== undefined && differences.length === 0) for (const each of this.#endings()) finalEndings.add(each);
    if (this.#recovery.name === 'recovering') this.#recovery = { name: 'matched', recover: this.#recovery.recover };
    return state;
  }

  #goalOf({ isLast }: Step): Goal {
    const { reference, faults = [], comparison, finalEndings, isPatient, patienceMs } = this.#options;
    const { injector } = this.#operator;
    const expected = isLast ? reference?.states.at(-1) : reference?.states[injector.step];
    if (expected === undefined) {
      const silenceMs = Math.min(START_SILENCE_MS, patienceMs);
      const hasStarted = (): boolean =>
        injector.step === 0 &&
        injector.watches.size > 0 &&
        !injector.calls.some(isWrite) &&
        performance.now() >= injector.activeMs + silenceMs;
      return { differencesOf: () => [], isOver: hasStarted };
    }
    const counts = ({ label, path, isShortcut }: Difference): boolean =>
      faults.length > 0 ? isShortcut !== true : !this.#lasting.has(`${label}:${path}`);
    return {
      differencesOf: (state) =>
        this.#span?.skipped === undefined
          ? comparison.differences(expected, state).filter(counts)
          : comparison.despiteSkipped(expected, state, this.#span.skipped),
      isOver: (differences, state) => {
        // Nothing undoes a deletion, so there is no need to wait once the objects are back.
        const hasDeleted = (): boolean =>
          reference?.history?.differences(injector.step, state).some(({ path }) => path === undefined) === true;
        if (differences.length > 0) return differences.every(({ path }) => path === CREATED) && hasDeleted();
        return !this.#isRecovering || (!isPatient && this.#endings().every((each) => finalEndings.has(each)));
      },
    };
  }

  #endings(): readonly string[] {
    const hasRestarted =
      this.#recovery.name === 'recovering' && ['restart', 'stale-list'].includes(this.#recovery.fault.type);
    return [endingOf(this.#operator), ...(hasRestarted ? [RESTART_ENDING] : [])];
  }

  #differ(differences: readonly Difference[], { isLast }: Step): never {
    const when = isLast ? 'at the end' : `after ${stepName(this.#operator.injector.step, this.#options.names)}`;
    throw new StepError(`the objects differ from the run without faults ${when}`, differences);
  }
}
