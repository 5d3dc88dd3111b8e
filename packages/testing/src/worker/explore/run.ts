/** One run of the scenario, without faults or with at most one in each step. */
import { messageOf } from '@naru/component/message-of';
import type { EmbeddedSnapshot } from '@naru/embedded';
import { ClusterError } from '../../cluster-error.ts';
import type { Fault } from '../../operators.ts';
import type { CallContext } from '../backend.ts';
import { isWrite, type Call } from '../faults/fault.ts';
import type { ArmedFault } from '../faults/injector.ts';
import { Operator, type OperatorOptions } from '../faults/operator.ts';
import { until } from '../until.ts';
import { CREATED, type Difference, type State } from './comparison.ts';
import { converge, stateOf, type ConvergenceOptions, type Goal, type Idleness } from './convergence.ts';
import type { History } from './history.ts';
import { newOutputFile, sizeOf } from './output.ts';
import { endingOf, recover, releaseIfLooping, untilSilent, untilWatching, watchedBy, type Pace } from './recovery.ts';
import { Span } from './span.ts';

/** An operator that watches, has written nothing and has been silent for this long has finished its start. */
const START_SILENCE_MS = 500;
/** How often a command is checked for an exit while the scenario has control. */
const EXIT_POLL_MS = 100;
/** Stands for the start of an operator that finds its objects already there. */
const RESTART_ENDING = 'restart';

export interface RunOptions extends ConvergenceOptions, Pick<OperatorOptions, 'proxy' | 'standIn' | 'control'> {
  readonly context: CallContext;
  readonly snapshot: EmbeddedSnapshot;
  readonly scenario: () => Promise<void>;
  readonly invariant: () => Promise<void>;
  /** The endings after which the operator has been seen to stay idle. A run adds those that it has waited for. */
  readonly finalEndings: Set<string>;
  /** Whether a step with a fault waits for late damage even after a final ending. */
  readonly isPatient: boolean;
  /** Undefined for the first run. */
  readonly reference?: (Run & { readonly isStable?: Pace['isStable']; readonly history?: History }) | undefined;
  /** Without any, a step that differs from the reference does not end the run. */
  readonly faults?: readonly Fault[];
  readonly silenceMs?: number;
}

export interface Run {
  /** The objects after each step. */
  readonly states: readonly State[];
  /** The kinds that the operator watches after its start. */
  readonly watched: ReadonlySet<string>;
  readonly calls: readonly Call[];
  readonly reactionMs: number;
  /** The waits that have lasted for the whole patience. */
  readonly idleness: readonly Idleness[];
  /** The caller must delete it. */
  readonly outputFile: string;
  /** The size of that file at the latest fault. */
  readonly outputAtFault: number;
  /** One for each fault. */
  readonly armed: readonly ArmedFault[];
  readonly failure: { readonly reason: string; readonly cause: unknown } | undefined;
  readonly differences: readonly Difference[];
  readonly hasCrashed: boolean;
  /** Whether the scenario could not go on without the operator seeing each of its steps. That is no failure. */
  readonly needsEachStep: boolean;
  /** Whether the user's function is still running, so that no other run may follow. */
  readonly isAbandoned: boolean;
}

class Runner {
  readonly #options: RunOptions;
  readonly #outputFile = newOutputFile();
  readonly #operator: Operator;
  readonly #pace: Pace;
  /** Such a fault is alone in its run. */
  readonly #span: Span | undefined;
  readonly #states: State[] = [];
  readonly #idleness: Idleness[] = [];
  /** The fields that have differed for the whole patience. A run without faults does not wait for them again. */
  readonly #lasting = new Set<string>();
  readonly #happened = new Set<ArmedFault>();
  readonly #failed = Promise.withResolvers<never>();
  #watched: ReadonlySet<string> = new Set();
  #differences: readonly Difference[] = [];
  #outputAtFault = 0;
  /** Since when the user's function has had control; Infinity while it waits in `settle`. */
  #resumedMs = 0;
  #isAbandoned = false;
  /** Set when a fault happens. Each settling of the cluster waits for it. */
  #recover: (() => Promise<void>) | undefined;
  /** Ends the settling that a fault has begun. The step's own would be queued behind it. */
  #background: AbortController | undefined;
  /** The fault that has happened since the objects last matched. */
  #pending: ArmedFault | undefined;
  /** Kept here, since the scenario may catch the rejection of `settle`. */
  #failure: Run['failure'];

  constructor(options: RunOptions) {
    this.#options = options;
    const { patienceMs, silenceMs = 0, reference, finalEndings } = options;
    const { watched = new Set<string>(), calls = [], isStable = () => true } = reference ?? {};
    this.#pace = { patienceMs, silenceMs, watched, calls, isStable, finalEndings };
    const onFault = (armed: ArmedFault): void => this.#onFault(armed);
    this.#operator = new Operator({ ...options, reportsCrashes: true, outputFile: this.#outputFile, onFault });
    this.#failed.promise.catch(() => undefined);
    const spanning = options.faults?.find(({ releaseStep }) => releaseStep !== undefined);
    this.#span = spanning && new Span(spanning, (armed) => this.#beginRecovery(armed));
  }

  async run(): Promise<Run> {
    const { context, cluster, journal, snapshot, faults = [], scenario, invariant } = this.#options;
    const { injector } = this.#operator;
    await cluster.restore(snapshot);
    journal.reset();
    // What follows from the operator's start can appear in step 0 or 1.
    journal.phase = 'in step 1';
    using _ = cluster.time.attach({
      // The step's own call of `ready` reports an operator that has failed.
      idle: async () => await this.#recover?.().catch(() => undefined),
      nextTimer: async () => await Promise.resolve(undefined),
      advanceTo: async () => await Promise.resolve(),
    });
    const armed = faults.map((fault) => injector.arm(fault));
    const failed = this.#failed.promise;
    // At a restart, it would be taken for the scenario's, and wait for the start that calls it.
    const refuse = async (): Promise<void> =>
      await Promise.reject(new ClusterError('the operator function must not call settle()'));
    context.scenario = { checkpoint: refuse, failed };
    this.#operator.restart();
    await this.#attempt('', async () => await this.#endStep());
    context.scenario = { checkpoint: async (timeoutMs) => await this.#checkpoint(timeoutMs), failed };
    await this.#runUsers(
      'the scenario',
      async () => await scenario().catch((error: unknown) => this.#scenarioThrew(error)),
    );
    context.scenario = undefined;
    if (this.#span?.hasScenarioFailed !== true) {
      await this.#attempt('', async () => await this.#endStep({ isLast: true }));
      await this.#runUsers('the invariant', invariant);
    }
    // The operator's actions during its shutdown are not part of the run.
    const calls = [...injector.calls];
    for (const each of armed) each.release();
    await this.#operator[Symbol.asyncDispose]().catch((error: unknown) =>
      this.#fail('the operator did not stop: ', error),
    );
    return {
      states: this.#states,
      watched: this.#watched,
      calls,
      reactionMs: injector.reactionMs,
      idleness: this.#idleness,
      outputFile: this.#outputFile,
      outputAtFault: this.#outputAtFault,
      armed,
      failure: this.#failure,
      differences: this.#differences,
      hasCrashed: this.#operator.hasCrashed,
      needsEachStep: this.#span?.isImpossible === true,
      isAbandoned: this.#isAbandoned,
    };
  }

  async #checkpoint(timeoutMs: number | undefined): Promise<void> {
    this.#resumedMs = Infinity;
    await this.#attempt('', async () => await this.#endStep({ timeoutMs }));
    this.#resumedMs = performance.now();
    if (this.#failure !== undefined) throw new ClusterError(this.#failure.reason);
  }

  /** A scenario may assert the results of a step that the operator has never seen. */
  #scenarioThrew(error: unknown): void {
    if (this.#failure !== undefined || this.#span?.hasHidden !== true) throw error;
    this.#span.hasScenarioFailed = true;
  }

  #onFault(armed: ArmedFault): void {
    // A stale list happens once for each kind.
    if (this.#happened.has(armed)) return;
    this.#happened.add(armed);
    this.#outputAtFault = sizeOf(this.#outputFile);
    void releaseIfLooping(this.#operator, armed);
    if (this.#span === undefined) this.#beginRecovery(armed);
    else this.#span.begin(armed, () => this.#resumedMs);
  }

  #beginRecovery(armed: ArmedFault): void {
    const { cluster, timeoutMs } = this.#options;
    const { length } = this.#operator.injector.calls;
    let recovery: Promise<void> | undefined;
    this.#pending = armed;
    this.#recover = async () => await (recovery ??= recover(this.#operator, armed, this.#pace, length));
    // The scenario may be in `waitFor`, which does not settle. The step's own settling reports any error.
    this.#background = new AbortController();
    cluster.time.settle({ timeout: timeoutMs, signal: this.#background.signal }).catch(() => undefined);
  }

  /** Runs a function of the user. Its limit is twice the timeout, so that a wait in it can report its own timeout first. */
  async #runUsers(name: string, run: () => Promise<void>): Promise<void> {
    const limitMs = 2 * this.#options.timeoutMs;
    let isDone = false;
    const running = this.#attempt(`${name} threw: `, run).finally(() => (isDone = true));
    this.#resumedMs = performance.now();
    const isLate = (): boolean => performance.now() > this.#resumedMs + limitMs;
    const watch = async (): Promise<void> => {
      while (!(await until(() => isDone || isLate(), EXIT_POLL_MS)))
        await this.#attempt('', async () => await this.#operator.ready());
    };
    await Promise.race([running, watch()]);
    this.#isAbandoned ||= !isDone;
    if (!isDone) this.#fail('', `${name} has not finished a step after ${limitMs} ms`);
  }

  /** Does nothing after a failure. */
  async #attempt(prefix: string, work: () => Promise<void>): Promise<void> {
    if (this.#failure !== undefined) return;
    await work().catch((error: unknown) => this.#fail(prefix, error));
  }

  #fail(prefix: string, error: unknown): void {
    this.#failure ??= { reason: prefix + messageOf(error), cause: (error as Error).cause };
    this.#failed.reject(new ClusterError(this.#failure.reason));
  }

  async #endStep(step: Step = {}): Promise<void> {
    const { journal } = this.#options;
    const { injector } = this.#operator;
    const index = injector.step;
    await this.#operator.ready();
    if (index === 0) await untilWatching(this.#operator, this.#pace);
    const state = (await this.#skipStep(step)) ?? (await this.#finishStep(step));
    if (index === 0) this.#watched = watchedBy(this.#operator);
    this.#states.push(state);
    if (injector.faults.some(({ fault, stale }) => fault.restartStep === index && stale !== undefined)) {
      journal.phase = 'after the restart';
      this.#operator.restart();
      await this.#operator.ready();
      await untilWatching(this.#operator, this.#pace);
      await this.#finishStep(step);
    }
    // A later restart must not get a stale list.
    for (const each of injector.faults) if (each.fault.restartStep === index) each.release();
    journal.phase = `in step ${++injector.step}`;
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
      if (injector.calls.length > length || this.#pending !== undefined) state = await this.#converge(step);
    }
    const damage = reference?.history?.differences(index, state) ?? [];
    if (damage.length > 0) this.#differ(damage, step);
    return state;
  }

  async #converge(step: Step): Promise<State> {
    const { faults = [], finalEndings, timeoutMs } = this.#options;
    this.#background?.abort();
    const options = { ...this.#options, timeoutMs: step.timeoutMs ?? timeoutMs };
    const { state, differences, idleness, error } = await converge(this.#operator, options, this.#goalOf(step));
    if (error !== undefined) {
      this.#differences = differences;
      throw error;
    }
    // The first run has waited for the end of the start only if the operator wrote early in it.
    const isKnown =
      this.#operator.injector.step > 0 || this.#pace.calls.some((each) => each.step === 0 && isWrite(each));
    if (differences.length > 0 && faults.length > 0 && isKnown) this.#differ(differences, step);
    for (const { label, path } of differences) if (path !== undefined) this.#lasting.add(`${label}:${path}`);
    if (idleness !== undefined) this.#idleness.push(idleness);
    if (idleness !== undefined && differences.length === 0) for (const each of this.#endings()) finalEndings.add(each);
    this.#pending = undefined;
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
    const isNew = ({ label, path }: Difference): boolean => faults.length > 0 || !this.#lasting.has(`${label}:${path}`);
    return {
      differencesOf: (state) =>
        this.#span?.skipped === undefined
          ? comparison.differences(expected, state).filter(isNew)
          : comparison.despiteSkipped(expected, state, this.#span.skipped),
      isOver: (differences, state) => {
        // Nothing undoes a deletion, so there is no need to wait once the objects are back.
        const hasDeleted = (): boolean =>
          reference?.history?.differences(injector.step, state).some(({ path }) => path === undefined) === true;
        if (differences.length > 0) return differences.every(({ path }) => path === CREATED) && hasDeleted();
        return this.#pending === undefined || (!isPatient && this.#endings().every((each) => finalEndings.has(each)));
      },
    };
  }

  #endings(): readonly string[] {
    const hasRestarted = ['restart', 'stale-list'].includes(this.#pending?.fault.type ?? '');
    return [endingOf(this.#operator), ...(hasRestarted ? [RESTART_ENDING] : [])];
  }

  #differ(differences: readonly Difference[], { isLast }: Step): never {
    this.#differences = differences;
    const when = isLast ? 'at the end' : `after step ${this.#operator.injector.step}`;
    throw new ClusterError(`the objects differ from the run without faults ${when}`);
  }
}

interface Step {
  readonly timeoutMs?: number | undefined;
  readonly isLast?: true;
}

/** Restores the snapshot, and runs the scenario with a new operator. */
export async function runScenario(options: RunOptions): Promise<Run> {
  return await new Runner(options).run();
}
