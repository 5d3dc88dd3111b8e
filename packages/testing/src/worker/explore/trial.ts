/**
 * One run of the scenario. The cluster cannot see whether an operator is busy or waits to retry, so a step does not end after a
 * fixed time: it ends as soon as the objects match the fault-free run, and fails only when progress has stopped.
 */
import type { Stored } from '@naru/api';
import { messageOf } from '@naru/component/message-of';
import { decodeBody, type EmbeddedCluster, type EmbeddedSnapshot } from '@naru/embedded';
import { ClusterError } from '../../cluster-error.ts';
import type { Fault } from '../../operators.ts';
import type { CallContext } from '../backend.ts';
import { describeCall, isIncidental, isWrite, type Call } from '../faults/fault.ts';
import type { ArmedFault } from '../faults/injector.ts';
import { Operator, until, type OperatorOptions } from '../faults/operator.ts';
import type { Comparison, Difference, Observed, State } from './comparison.ts';
import { recover, releaseIfLooping, untilSilent, untilWatching, watchedBy, type Pace } from './recovery.ts';

/** How often a step that does not match yet looks again, if there is no traffic. */
const POLL_MS = 50;
export const INITIALLY = 'before the scenario';

export interface TrialOptions extends Omit<OperatorOptions, 'onFault'> {
  readonly context: CallContext;
  readonly cluster: EmbeddedCluster;
  readonly snapshot: EmbeddedSnapshot;
  /** The values of the snapshot, by key. */
  readonly initial: ReadonlyMap<string, Buffer>;
  readonly comparison: Comparison;
  readonly scenario: () => Promise<void>;
  readonly invariant: () => Promise<void>;
  readonly patienceMs: number;
  /** Undefined for the first run. */
  readonly reference?: Run | undefined;
  /** Without one, a step that differs from the reference does not end the run. */
  readonly fault?: Fault;
  readonly silenceMs?: number;
}

export interface Run {
  /** The objects after each step. */
  readonly states: readonly State[];
  /** The kinds that the operator watches after its start. */
  readonly watched: ReadonlySet<string>;
  readonly calls: readonly Call[];
  readonly reactionMs: number;
  readonly output: string;
  readonly armed: ArmedFault | undefined;
  readonly failure: { readonly reason: string; readonly cause: unknown } | undefined;
  readonly differences: readonly Difference[];
  /** Whether the user's function is still running, so that no other run may follow. */
  readonly isAbandoned: boolean;
}

class Trial {
  readonly #options: TrialOptions;
  readonly #operator: Operator;
  readonly #pace: Pace;
  readonly #states: State[] = [];
  /** By UID, when an object appeared. */
  readonly #created = new Map<string, string>();
  #watched: ReadonlySet<string> = new Set();
  #differences: readonly Difference[] = [];
  #armed: ArmedFault | undefined;
  /** Since when the user's function has had control; Infinity while it waits in `settle`. */
  #resumedMs = 0;
  #isAbandoned = false;
  /** Set when the fault happens. Each settling of the cluster waits for it. */
  #recover: (() => Promise<void>) | undefined;
  /** Kept here, since the scenario may catch the rejection of `settle`. */
  #failure: Run['failure'];

  constructor(options: TrialOptions) {
    this.#options = options;
    const { patienceMs, silenceMs = 0, reference } = options;
    this.#pace = { patienceMs, silenceMs, watched: reference?.watched ?? new Set(), calls: reference?.calls ?? [] };
    this.#operator = new Operator({ ...options, onFault: (armed) => this.#onFault(armed) });
  }

  async run(exploration: NonNullable<CallContext['exploration']>): Promise<Run> {
    const { cluster, snapshot, fault, scenario, invariant } = this.#options;
    const { injector } = this.#operator;
    await cluster.restore(snapshot);
    using _ = cluster.time.attach({
      idle: async () => await this.#recover?.(),
      nextTimer: async () => await Promise.resolve(undefined),
      advanceTo: async () => await Promise.resolve(),
    });
    if (fault !== undefined) this.#armed = await injector.arm(fault);
    // At a restart, it would be taken for the scenario's, and wait for the start that calls it.
    exploration.checkpoint = async () =>
      await Promise.reject(new ClusterError('the operator function must not call settle()'));
    this.#operator.restart();
    await this.#attempt('', async () => await this.#endStep());
    exploration.checkpoint = async (timeoutMs) => {
      this.#resumedMs = Infinity;
      await this.#attempt('', async () => await this.#endStep({ timeoutMs }));
      this.#resumedMs = performance.now();
      if (this.#failure !== undefined) throw new ClusterError(this.#failure.reason);
    };
    await this.#runUsers('the scenario', scenario);
    exploration.checkpoint = undefined;
    await this.#attempt('', async () => await this.#endStep({ isLast: true }));
    await this.#runUsers('the invariant', invariant);
    // The operator's actions during its shutdown are not part of the run.
    const calls = [...injector.calls];
    this.#armed?.release();
    await this.#operator[Symbol.asyncDispose]().catch((error: unknown) =>
      this.#fail('the operator did not stop: ', error),
    );
    return {
      states: this.#states,
      watched: this.#watched,
      calls,
      reactionMs: injector.reactionMs,
      output: this.#operator.output,
      armed: this.#armed,
      failure: this.#failure,
      differences: this.#differences,
      isAbandoned: this.#isAbandoned,
    };
  }

  #onFault(armed: ArmedFault): void {
    // A stale list happens once for each kind.
    if (this.#recover !== undefined) return;
    const { cluster, timeoutMs } = this.#options;
    const { length } = this.#operator.injector.calls;
    let recovery: Promise<void> | undefined;
    this.#recover = async () => await (recovery ??= recover(this.#operator, armed, this.#pace, length));
    // The scenario may be in `waitFor`, which does not settle. The step's own settling reports any error.
    cluster.settle({ timeout: timeoutMs }).catch(() => undefined);
    void releaseIfLooping(this.#operator, armed);
  }

  /** Runs a function of the user. Its limit is twice the timeout, so that a wait in it can report its own timeout first. */
  async #runUsers(name: string, run: () => Promise<void>): Promise<void> {
    const limitMs = 2 * this.#options.timeoutMs;
    let isDone = false;
    const running = this.#attempt(`${name} threw: `, run).finally(() => (isDone = true));
    this.#resumedMs = performance.now();
    await Promise.race([running, until(() => isDone || performance.now() > this.#resumedMs + limitMs, Infinity)]);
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
  }

  async #endStep(step: { readonly timeoutMs?: number | undefined; readonly isLast?: true } = {}): Promise<void> {
    const { reference, fault, timeoutMs } = this.#options;
    const { injector } = this.#operator;
    const index = injector.step;
    const expected = step.isLast ? reference?.states.at(-1) : reference?.states[index];
    const converge = async (created: string): Promise<State> => {
      const state = await this.#converge(expected, created, step.timeoutMs ?? timeoutMs);
      if (fault === undefined || this.#differences.length === 0) return state;
      const when = step.isLast ? 'at the end' : `after step ${index}`;
      throw new ClusterError(`the objects differ from the run without faults ${when}`);
    };
    await this.#operator.ready();
    if (index === 0) await untilWatching(this.#operator, this.#pace);
    let state = await converge(`in step ${index}`);
    // The operator may still be repeating writes. If those counted toward the next step, the fault would hit another request.
    if (this.#armed?.trigger === undefined && (fault?.step ?? index) <= index + 1) {
      const { length } = injector.calls;
      await untilSilent(this.#operator, this.#pace);
      if (injector.calls.length > length) state = await converge(`in step ${index}`);
    }
    if (index === 0) this.#watched = watchedBy(this.#operator);
    this.#states.push(state);
    for (const each of state.changed.values())
      if (each !== undefined) this.#created.set(each.object.metadata.uid, each.created);
    if (fault?.restartStep === index && this.#armed?.stale !== undefined) {
      this.#operator.restart();
      await this.#operator.ready();
      await untilWatching(this.#operator, this.#pace);
      await converge('after the restart');
    }
    injector.step++;
  }

  /** Waits until the objects match, or neither they nor the operator's requests have shown anything new for `patienceMs`. */
  async #converge(expected: State | undefined, created: string, timeoutMs: number): Promise<State> {
    const { cluster, comparison, patienceMs } = this.#options;
    const { injector } = this.#operator;
    const startMs = performance.now();
    const seen = new Set<string>();
    let previous: State | undefined;
    for (let progressMs = startMs; ;) {
      // Taken first, so that a pause of this thread does not count as the operator's silence.
      const nowMs = performance.now();
      await this.#operator.ready();
      await cluster.settle({ timeout: timeoutMs });
      const state = await this.#observe(created);
      this.#differences = expected === undefined ? [] : comparison.differences(expected, state);
      if (expected !== undefined && this.#differences.length === 0) return state;
      const changes = previous === undefined ? [] : comparison.differences(previous, state);
      const known = seen.size;
      for (const call of injector.calls) if (!isIncidental(call.kind)) seen.add(describeCall(call));
      if (previous === undefined || changes.length > 0 || seen.size > known) progressMs = performance.now();
      else if (nowMs >= progressMs + patienceMs) return state;
      if (progressMs > startMs + timeoutMs) {
        this.#differences = changes;
        throw new ClusterError(`the cluster did not settle within ${timeoutMs} ms: the operator is still busy`);
      }
      previous = state;
      const { activeMs } = injector;
      await until(() => injector.activeMs !== activeMs, POLL_MS);
    }
  }

  async #observe(created: string): Promise<State> {
    const { cluster, initial } = this.#options;
    const { entries } = await cluster.snapshot();
    const keys = new Set(entries.map(({ key }) => key));
    const changed = new Map<string, Observed | undefined>();
    for (const key of initial.keys()) if (!keys.has(key)) changed.set(key, undefined);
    for (const { key, value } of entries) {
      const before = initial.get(key);
      if (before?.equals(value) === true) continue;
      const object = decodeBody(value) as Stored | undefined;
      // The allocators' records are not objects.
      if (object?.metadata?.uid === undefined) continue;
      const { uid } = object.metadata;
      changed.set(key, {
        object,
        created: before?.includes(uid) === true ? INITIALLY : (this.#created.get(uid) ?? created),
      });
    }
    return { changed, written: new Set(this.#operator.injector.calls.filter(isWrite).map(({ kind }) => kind)) };
  }
}

/** Restores the snapshot, and runs the scenario with a new operator. */
export async function runTrial(options: TrialOptions): Promise<Run> {
  return await new Trial(options).run(options.context.exploration ?? {});
}
