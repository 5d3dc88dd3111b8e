/** One run of the scenario, without faults or with at most one in each step. */
import { messageOf } from '@naru/component/message-of';
import { until } from '@naru/component/poll';
import type { EmbeddedSnapshot } from '@naru/embedded';
import { ClusterError } from '@naru/testing-core';
import type { CallContext, ScenarioHooks } from '@naru/testing-core/worker';
import { stepName } from '../../names.ts';
import type { Source } from '../faults/fault.ts';
import type { ArmedFault } from '../faults/injector.ts';
import { Operator, type OperatorOptions } from '../faults/operator.ts';
import type { Difference } from './comparison.ts';
import type { Idleness } from './convergence.ts';
import { newOutputFile, sizeOf } from './output.ts';
import { releaseIfLooping } from './recovery.ts';
import {
  afterAbandonment,
  afterCheckpoint,
  afterFailure,
  afterResume,
  hasFailed,
  starting,
  waitingSinceMs,
  type RunFailure,
} from './run-state.ts';
import { MultiStepFault } from './multi-step-fault.ts';
import { StepError, Steps, type Step, type StepOptions, type Trace } from './steps.ts';

/** How often a command is checked for an exit while the scenario has control. */
const EXIT_POLL_MS = 100;

/** What all runs of an exploration share. */
export type SharedOptions = Omit<RunOptions, 'patienceMs' | 'repairMs'>;

export interface RunOptions extends StepOptions, Pick<OperatorOptions, 'programs' | 'control'> {
  readonly context: CallContext;
  readonly snapshot: EmbeddedSnapshot;
  readonly scenario: () => Promise<void>;
  /** Aborts the signal of the scenario's latest call. */
  readonly abortScenario: (reason: string) => void;
  readonly invariant: () => Promise<void>;
}

export interface Run extends Trace {
  /** The longest time without progress that a change has followed. */
  readonly pauseMs: number;
  /** The waits that have lasted for the whole patience. */
  readonly idleness: readonly Idleness[];
  /** The caller must delete it. */
  readonly outputFile: string;
  /** The size of that file at the latest fault. */
  readonly outputAtFault: number;
  /** One for each fault. */
  readonly armed: readonly ArmedFault[];
  readonly failure: RunFailure | undefined;
  readonly differences: readonly Difference[];
  readonly crashed: Source | undefined;
  readonly hasShortenedSleep: boolean;
  /** Whether the scenario could not go on without the operator seeing each of its steps. That is no failure. */
  readonly needsEachStep: boolean;
  /** Whether the user's function is still running, so that no other run may follow. */
  readonly isAbandoned: boolean;
}

class Runner {
  readonly #options: RunOptions;
  readonly #outputFile = newOutputFile();
  readonly #operator: Operator;
  readonly #steps: Steps;
  /** Such a fault is alone in its run. */
  readonly #multiStep: MultiStepFault | undefined;
  readonly #happened = new Set<ArmedFault>();
  readonly #failed = Promise.withResolvers<never>();
  #state = starting;
  #outputAtFault = 0;

  constructor(options: RunOptions) {
    this.#options = options;
    const onFault = (armed: ArmedFault): void => this.#onFault(armed);
    this.#operator = new Operator({ ...options, reportsCrashes: true, outputFile: this.#outputFile, onFault });
    this.#failed.promise.catch(() => undefined);
    const multiStep = options.faults?.find(({ releaseStep }) => releaseStep !== undefined);
    this.#multiStep = multiStep && new MultiStepFault(multiStep, (armed) => this.#steps.beginRecovery(armed));
    this.#steps = new Steps(this.#operator, this.#multiStep, options);
  }

  async run(): Promise<Run> {
    const { context, cluster, journal, snapshot, faults = [], scenario, invariant } = this.#options;
    const { injector } = this.#operator;
    await cluster.restore(snapshot);
    journal.reset();
    // What follows from the operator's start can appear in step 0 or 1.
    journal.phase = `in ${stepName(1, this.#options.names)}`;
    using _ = cluster.time.attach({
      idle: async () => await this.#steps.idle(),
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
    await this.#attempt('', async () => await this.#steps.end());
    const isOver = (): boolean => hasFailed(this.#state) || context.scenario !== hooks;
    const hooks: ScenarioHooks = {
      checkpoint: async (timeoutMs) => await this.#checkpoint(timeoutMs),
      sleep: async (ms) => await Promise.race([this.#steps.sleeps.sleep(ms, isOver), failed]),
      failed,
    };
    context.scenario = hooks;
    await this.#runUsers(
      'the scenario',
      async () => await scenario().catch((error: unknown) => this.#scenarioThrew(error)),
    );
    context.scenario = undefined;
    if (this.#multiStep?.hasScenarioFailed !== true) {
      await this.#endStep({ isLast: true });
      await this.#runUsers('the invariant', invariant);
    }
    // The operator's actions during its shutdown are not part of the run.
    const calls = [...injector.calls];
    for (const each of armed) each.release();
    await this.#operator[Symbol.asyncDispose]().catch((error: unknown) =>
      this.#fail('the operator did not stop: ', error),
    );
    const failure = hasFailed(this.#state) ? this.#state.failure : undefined;
    return {
      states: this.#steps.states,
      afterSleeps: this.#steps.sleeps.states,
      hasShortenedSleep: this.#steps.sleeps.hasShortened,
      watched: this.#steps.watched,
      calls,
      pauseMs: this.#steps.pauseMs,
      idleness: this.#steps.idleness,
      outputFile: this.#outputFile,
      outputAtFault: this.#outputAtFault,
      armed,
      failure,
      differences: failure?.differences ?? [],
      crashed: this.#operator.crashed,
      needsEachStep: this.#multiStep?.isImpossible === true,
      isAbandoned: this.#state.name === 'abandoned',
    };
  }

  async #checkpoint(timeoutMs: number | undefined): Promise<void> {
    await this.#endStep({ timeoutMs });
    this.#state = afterResume(this.#state, performance.now());
    if (hasFailed(this.#state)) throw new ClusterError(this.#state.failure.reason);
  }

  async #endStep(step: Step): Promise<void> {
    this.#state = afterCheckpoint(this.#state);
    await this.#attempt('', async () => await this.#steps.end(step));
  }

  /** A scenario may assert the results of a step that the operator has never seen. */
  #scenarioThrew(error: unknown): void {
    if (hasFailed(this.#state) || this.#multiStep?.hasHidden !== true) throw error;
    this.#multiStep.hasScenarioFailed = true;
  }

  #onFault(armed: ArmedFault): void {
    // A stale list happens once for each kind.
    if (this.#happened.has(armed)) return;
    this.#happened.add(armed);
    this.#outputAtFault = sizeOf(this.#outputFile);
    void releaseIfLooping(this.#operator, armed);
    if (this.#multiStep === undefined) this.#steps.beginRecovery(armed);
    // The operator's start cannot be hidden from it, so such a fault in step 0 ends at once.
    else this.#multiStep.begin(armed, () => (this.#state.name === 'starting' ? 0 : waitingSinceMs(this.#state)));
  }

  /** Runs a function of the user. Its limit is twice the timeout, so that a wait in it can report its own timeout first. */
  async #runUsers(name: string, run: () => Promise<void>): Promise<void> {
    const limitMs = 2 * this.#options.timeoutMs;
    let isDone = false;
    // The user of a tool that names the steps has written no function.
    const prefix = this.#options.names?.steps === undefined ? `${name} threw: ` : '';
    const running = this.#attempt(prefix, run).finally(() => (isDone = true));
    this.#state = afterResume(this.#state, performance.now());
    const isLate = (): boolean => performance.now() > waitingSinceMs(this.#state) + limitMs;
    const watch = async (): Promise<void> => {
      while (!(await until(() => isDone || isLate(), EXIT_POLL_MS)))
        await this.#attempt('', async () => await this.#operator.ready());
    };
    await Promise.race([running, watch()]);
    if (isDone) return;
    this.#fail('', `${name} has not finished a step after ${limitMs} ms`);
    this.#state = afterAbandonment(this.#state);
  }

  /** Does nothing after a failure. */
  async #attempt(prefix: string, work: () => Promise<void>): Promise<void> {
    if (hasFailed(this.#state)) return;
    await work().catch((error: unknown) => this.#fail(prefix, error));
  }

  #fail(prefix: string, error: unknown): void {
    const reason = prefix + messageOf(error);
    const differences = error instanceof StepError ? error.differences : [];
    if (this.#state.name === 'running' || this.#state.name === 'settling') this.#options.abortScenario(reason);
    this.#state = afterFailure(this.#state, { reason, cause: (error as Error).cause, differences }, performance.now());
    this.#failed.reject(new ClusterError(reason));
  }
}

/** Restores the snapshot, and runs the scenario with a new operator. */
export async function runScenario(options: RunOptions): Promise<Run> {
  return await new Runner(options).run();
}
