/** Ends each step of a run: waits for the operator and its recovery, and compares the objects with the fault-free run. */
import { ClusterError, type Fault } from '@naru/testing-core';
import { stepName, type Names } from '../../names.ts';
import { isWrite, type Call } from '../faults/fault.ts';
import type { ArmedFault } from '../faults/injector.ts';
import type { Operator } from '../faults/operator.ts';
import type { Difference, State } from './comparison.ts';
import {
  converge,
  stateOf,
  type Converged,
  type ConvergenceOptions,
  type Idleness,
  type Judge,
} from './convergence.ts';
import type { FirstRun } from './first-run.ts';
import type { History } from './history.ts';
import {
  isRequest,
  lastRequestSignature,
  recover,
  untilLastPass,
  untilSilent,
  untilWatching,
  watchedBy,
  type BaselineTiming,
} from './recovery.ts';
import type { MultiStepFault } from './multi-step-fault.ts';
import { Sleeps } from './sleeps.ts';

/** An operator that watches, has written nothing and has been silent for this long has finished its start. */
const START_SILENCE_MS = 500;
/** Stands for the start of an operator that finds its objects already there. */
const RESTART_SIGNATURE = 'restart';

/** The part of a run that later runs are compared with. */
export interface Trace {
  /** The objects after each step. */
  readonly states: readonly State[];
  /** The objects after each of the scenario's sleeps. */
  readonly afterSleeps: readonly State[];
  /** What the operator watches after its start. */
  readonly watched: ReadonlySet<string>;
  readonly calls: readonly Call[];
}

export interface StepOptions extends ConvergenceOptions {
  /** How long to wait for progress. */
  readonly patienceMs: number;
  /** The same, while the objects differ from the reference. */
  readonly repairMs: number;
  /** In the first run, it decides both. */
  readonly firstRun?: FirstRun | undefined;
  /** The values of `lastRequestSignature` after which the operator has been seen to stay idle. A run adds those that it has waited for. */
  readonly knownIdleAfter: Set<string>;
  /** Whether a step with a fault waits for late damage even after a request in `knownIdleAfter`. */
  readonly isPatient: boolean;
  /** Whether a trial's sleep may end once the objects match. It turns out false if a scenario sleeps for something else. */
  readonly sleeps: { mayEndEarly: boolean };
  /** Undefined for the first run. */
  readonly reference?:
    | (Trace & { readonly isStable?: BaselineTiming['isStable']; readonly history?: History })
    | undefined;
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
      readonly armed: ArmedFault;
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
  readonly sleeps: Sleeps;
  readonly idleness: Idleness[] = [];
  /** The longest time without progress that a change has followed. */
  pauseMs = 0;
  watched: Trace['watched'] = new Set();
  readonly #options: StepOptions;
  readonly #operator: Operator;
  readonly #multiStep: MultiStepFault | undefined;
  readonly #timing: BaselineTiming;
  /** The fields and objects that have differed for the whole patience. A run without faults does not wait for them again. */
  readonly #varying = new Set<string>();
  #recovery: Recovery = { name: 'no fault' };

  constructor(operator: Operator, multiStep: MultiStepFault | undefined, options: StepOptions) {
    this.#options = options;
    this.#operator = operator;
    this.#multiStep = multiStep;
    const { patienceMs, silenceMs = 0, reference, knownIdleAfter, faults = [], isPatient, sleeps } = options;
    const { watched = new Set<string>(), calls = [], isStable = () => true } = reference ?? {};
    this.#timing = { patienceMs, silenceMs, watched, calls, isStable, knownIdleAfter };
    const mayEndEarly = faults.length > 0 && !isPatient && sleeps.mayEndEarly;
    this.sleeps = new Sleeps(operator, {
      ...options,
      silenceMs,
      targets: mayEndEarly ? (reference?.afterSleeps ?? []) : [],
      isEqual: (expected, state) => this.#differences(expected, state).length === 0,
    });
  }

  beginRecovery(armed: ArmedFault): void {
    const { cluster, timeoutMs } = this.#options;
    const { length } = this.#operator.injector.calls;
    const background = new AbortController();
    let recovered: Promise<void> | undefined;
    this.#recovery = {
      name: 'recovering',
      armed,
      recover: async () => await (recovered ??= recover(this.#operator, armed, this.#timing, length)),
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
    if (index === 0) await untilWatching(this.#operator, this.#timing);
    const state = (await this.#skipStep(step)) ?? (await this.#finishStep(step));
    if (index === 0) this.watched = watchedBy(this.#operator);
    this.states.push(state);
    const stale = injector.faults.find((each) => each.fault.restartStep === index && each.stale !== undefined);
    if (stale !== undefined) await this.#restartWith(stale, step);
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
    if (this.#multiStep?.covers(step) !== true) return undefined;
    // The fault happens when the proxy gets the event.
    await cluster.settle({ timeout: timeoutMs });
    await untilSilent(this.#operator, this.#timing);
    return this.#multiStep.skips(step, reference?.states ?? [], comparison)
      ? stateOf(this.#operator, journal)
      : undefined;
  }

  /** Restarts the process whose first lists are to be stale. The objects must then match this step again. */
  async #restartWith(stale: ArmedFault, step: Step): Promise<void> {
    this.#options.journal.phase = 'after the restart';
    this.#operator.restart(stale);
    await this.#operator.ready();
    await untilWatching(this.#operator, this.#timing);
    await this.#finishStep(step);
  }

  /** The objects match before the operator has sent its last requests. If it sends more, they must match again. */
  async #finishStep(step: Step): Promise<State> {
    const { calls } = this.#operator.injector;
    const state = await this.#converge(step);
    if (!this.#needsLastRequests()) return state;
    const { length } = calls;
    await this.#untilLastRequests();
    return calls.length > length || this.#isRecovering ? await this.#converge(step) : state;
  }

  /**
   * A fault finds its request by counting within a step. So the requests must be in their own step if trials are planned from this
   * run, or a fault is still to come in this step or the next. The first run has waited for them already.
   */
  #needsLastRequests(): boolean {
    const { faults = [], reference } = this.#options;
    const { step } = this.#operator.injector;
    if (reference === undefined) return false;
    if (faults.length === 0 || this.#multiStep?.skipped !== undefined) return true;
    return this.#hasPendingFault(step) || this.#hasPendingFault(step + 1);
  }

  async #untilLastRequests(): Promise<void> {
    const { faults = [] } = this.#options;
    const { step, calls } = this.#operator.injector;
    // The next pass of an operator that polls or requeues belongs to this step.
    await untilLastPass(this.#operator, this.#timing, () => faults.length === 0 || this.#hasPendingFault(step));
    const hasRequests = [...calls, ...this.#timing.calls].some((each) => each.step === step && isRequest(each));
    if (hasRequests || this.#isRecovering) await untilSilent(this.#operator, this.#timing);
  }

  /** Whether a fault still waits for its trigger in a step. */
  #hasPendingFault(step: number): boolean {
    const { faults } = this.#operator.injector;
    return faults.some(({ fault, trigger }) => trigger === undefined && (fault.step ?? step) === step);
  }

  async #converge(step: Step): Promise<State> {
    const { timeoutMs, names } = this.#options;
    if (this.#recovery.name === 'recovering') this.#recovery.background.abort();
    const options = { ...this.#options, timeoutMs: step.timeoutMs ?? timeoutMs };
    const converged = await converge(this.#operator, options, this.#judgeOf(step));
    if (converged.failure !== undefined) {
      const when = step.isLast ? 'at the end' : `after ${stepName(this.#operator.injector.step, names)}`;
      const { message = `the objects differ from the run without faults ${when}`, differences } = converged.failure;
      throw new StepError(message, differences);
    }
    this.#learnFrom(converged);
    if (this.#recovery.name === 'recovering') this.#recovery = { name: 'matched', recover: this.#recovery.recover };
    return converged.state;
  }

  #learnFrom(converged: Converged): void {
    const { knownIdleAfter, firstRun } = this.#options;
    const { differences, idleness, pauseMs } = converged;
    const { injector, options } = this.#operator;
    firstRun?.endStep(injector.step, converged, injector.calls);
    this.pauseMs = Math.max(this.pauseMs, pauseMs);
    for (const { label, path } of differences) this.#varying.add(`${label}:${path}`);
    if (idleness === undefined) return;
    this.idleness.push(idleness);
    if (differences.length > 0) return;
    for (const { deployment } of options.programs)
      for (const each of this.#signatures(deployment)) knownIdleAfter.add(each);
  }

  #judgeOf({ isLast }: Step): Judge {
    const { reference, faults = [], firstRun, patienceMs, repairMs } = this.#options;
    const { step, calls } = this.#operator.injector;
    const expected = isLast ? reference?.states.at(-1) : reference?.states[step];
    // The first run has waited for the end of the start only if the operator wrote early in it.
    const isComplete = step > 0 || this.#timing.calls.some((each) => each.step === 0 && isWrite(each));
    return {
      differencesOf: (state) => (expected === undefined ? [] : this.#differences(expected, state)),
      observe: (state) => ({
        damage: () => reference?.history?.differences(step, state) ?? [],
        isStrict: faults.length > 0 && isComplete,
        mayAct: expected === undefined ? !this.#hasStarted() : this.#mayReactToFault(),
      }),
      waitMs: (state, { length }) => firstRun?.waitMs(step, state, calls) ?? (length > 0 ? repairMs : patienceMs),
    };
  }

  #differences(expected: State, state: State): readonly Difference[] {
    const { faults = [], comparison } = this.#options;
    const skipped = this.#multiStep?.skipped;
    if (skipped !== undefined) return comparison.despiteSkipped(expected, state, skipped);
    return comparison
      .differences(expected, state)
      .filter(({ label, path, isSkippedRollout }) =>
        faults.length > 0 ? isSkippedRollout !== true : !this.#varying.has(`${label}:${path}`),
      );
  }

  #hasStarted(): boolean {
    const { step, watches, calls, activeMs } = this.#operator.injector;
    const silenceMs = Math.min(START_SILENCE_MS, this.#options.patienceMs);
    return step === 0 && watches.size > 0 && !calls.some(isWrite) && performance.now() >= activeMs + silenceMs;
  }

  #mayReactToFault(): boolean {
    const { isPatient, knownIdleAfter } = this.#options;
    if (this.#recovery.name !== 'recovering') return false;
    return isPatient || this.#signatures(this.#recovery.armed.deployment).some((each) => !knownIdleAfter.has(each));
  }

  /** What a process has done last, as the entries of `knownIdleAfter`. */
  #signatures(deployment: string | undefined): readonly string[] {
    const armed = this.#recovery.name === 'recovering' ? this.#recovery.armed : undefined;
    const hasRestarted =
      armed?.affects({ deployment }) === true && ['restart', 'stale-list'].includes(armed.fault.type);
    const last = lastRequestSignature(this.#operator, deployment);
    return hasRestarted ? [last, `${RESTART_SIGNATURE} ${deployment}`] : [last];
  }
}
