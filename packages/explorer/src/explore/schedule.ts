/**
 * Decides which trials share a run, and collects their outcomes. A run has at most one fault in each step. A step ends only when the
 * objects match the fault-free run again, so the next fault starts from the same objects as it would alone, without repeating the
 * restore, the operator's start and the earlier steps.
 */
import type { ExploreFailure, ExploreProgress, ExploreReport, ExploreSettings, Fault } from '@naru/testing-core';
import { FailureGroups, type UngroupedFailure } from './failure-groups.ts';

const DEFAULT_FAILURES = 3;
/** How often a fault is tried until it counts as not triggered. */
const ATTEMPTS_MAX = 3;

/** A scenario in a series gets at least this multiple of the time of its runs without faults, or those would be wasted. */
const SHARE_FACTOR_MIN = 3;

/** A `covered` fault equals one that an earlier scenario has tried, and a `merged` one is equivalent to another of this plan. */
export const priorities = ['new', 'covered', 'merged'] as const;

export interface Trial {
  readonly fault: Fault;
  readonly priority: (typeof priorities)[number];
  /** Equal faults of different scenarios share it. */
  readonly signature: string;
}

export type Outcome<Failure = UngroupedFailure> =
  | { readonly type: 'passed' }
  | { readonly type: 'failed' | 'unconfirmed'; readonly failure: Failure }
  | { readonly type: 'not triggered'; readonly detail: string; readonly isFinal: boolean }
  /** Another fault has ended the run. */
  | { readonly type: 'interrupted' };

export interface RunResult {
  /** One for each fault. */
  readonly outcomes: readonly Outcome[];
  /** Whether the user's function is still running, so that no other run may follow. */
  readonly isAbandoned: boolean;
  /** The fields that are not compared. A run may find further ones before its fault. */
  readonly ignored?: readonly string[];
  /** The real time since the exploration began. The caller's thread may have a fake clock. */
  readonly elapsedMs: number;
}

export type Series = NonNullable<ExploreSettings['series']>;

export interface Budget {
  readonly trials?: number | undefined;
  readonly failures?: number | undefined;
  readonly timeMs?: number | undefined;
  readonly series?: Series | undefined;
}

/** The trials get half of a budget's time, even if the runs without faults have used it up. */
export const budgetEndMs = (timeMs: number, learningMs: number): number => Math.max(timeMs, learningMs + timeMs / 2);

const restarts = ({ type }: Fault): boolean => type === 'restart' || type === 'stale-list';

/** A restart would hide the damage that an earlier fault has done to the operator's memory, except what it does itself. */
function canFollow(earlier: Fault, later: Fault): boolean {
  if (earlier.releaseStep !== undefined || later.releaseStep !== undefined) return false;
  const lastStep = earlier.restartStep ?? earlier.step ?? Infinity;
  return lastStep < (later.step ?? 0) && (restarts(earlier) || !restarts(later));
}

/** Whether two faults would probably find the same bug. */
function isSimilar(a: Fault, b: Fault): boolean {
  if (a.step !== b.step || a.deployment !== b.deployment) return false;
  if (a.type === 'stale-list') return b.type === a.type;
  const [kind, other] = [a, b].map(({ target }) => target?.split('/')[0]);
  // One loop often handles all objects of a kind.
  return a.verb === b.verb && (a.target === b.target || (a.type === b.type && kind === other));
}

export class Schedule {
  readonly #plan: readonly Trial[];
  /** Those that may be tried. Merged faults only fill what is left of a budget. */
  readonly #allowed: readonly Trial[];
  readonly #budget: Budget;
  readonly #learningMs: number;
  /** When the time of the budget ends. */
  readonly #endMs: number;
  #elapsedMs: number;
  readonly #outcomes = new Map<Fault, Exclude<Outcome<ExploreFailure>, { type: 'interrupted' }>>();
  readonly #groups = new FailureGroups();
  readonly #attempts = new Map<Fault, number>();
  readonly #running = new Set<Fault>();
  /** Faults that are less promising than the plan says. They are tried after the others. */
  readonly #postponed = new Set<Fault>();
  #failed = 0;
  /** Why no further trial may start. */
  #end: 'time' | 'failures' | 'abandoned' | undefined;

  /** @param elapsedMs the time that the runs without faults have taken */
  constructor(plan: readonly Trial[], budget: Budget, elapsedMs: number) {
    this.#plan = plan;
    const isLimited = (budget.trials ?? budget.timeMs) !== undefined;
    this.#allowed = plan.filter(({ priority }) => isLimited || priority !== 'merged').slice(0, budget.trials);
    this.#budget = budget;
    this.#learningMs = this.#elapsedMs = elapsedMs;
    this.#endMs = budgetEndMs(budget.timeMs ?? Infinity, elapsedMs);
  }

  get progress(): ExploreProgress {
    const { size: done } = this.#outcomes;
    const { length } = this.#plan.filter(({ priority }) => priority !== 'merged');
    return { done, planned: done > length ? this.#allowed.length : length, failed: this.#failed };
  }

  /** Whether `take` can never return a fault again. */
  get isFinished(): boolean {
    return this.#running.size === 0 && this.#waiting().length === 0;
  }

  /** The faults of the next run: the most promising one, and the best that fit into other steps. Empty if none is waiting. */
  take(): readonly Fault[] {
    const run: Fault[] = [];
    const waiting = this.#waiting();
    const urgent = waiting.filter(({ priority }) => priority === waiting[0]?.priority).map(({ fault }) => fault);
    const promising = urgent.filter((each) => !this.#postponed.has(each));
    for (const fault of promising.length > 0 ? promising : urgent)
      if (run.every((other) => canFollow(other, fault) || canFollow(fault, other))) run.push(fault);
    for (const fault of run) this.#running.add(fault);
    return run.toSorted((a, b) => (a.step ?? 0) - (b.step ?? 0));
  }

  /** @returns the progress after each trial that has ended */
  finish(faults: readonly Fault[], { outcomes, isAbandoned, elapsedMs }: RunResult): readonly ExploreProgress[] {
    this.#elapsedMs = Math.max(this.#elapsedMs, elapsedMs);
    if (isAbandoned) this.#end ??= 'abandoned';
    if (elapsedMs >= this.#endMs) this.#end ??= 'time';
    return faults.flatMap((fault, i) => {
      this.#running.delete(fault);
      const outcome = outcomes[i];
      // The operator has recovered from those before a failure, so only the later steps are left to check.
      if (outcomes.slice(i + 1).some(({ type }) => type === 'failed')) this.#postponed.add(fault);
      if (outcome === undefined || outcome.type === 'interrupted') return [];
      const attempts = (this.#attempts.get(fault) ?? 0) + 1;
      this.#attempts.set(fault, attempts);
      if (outcome.type === 'not triggered' && !outcome.isFinal && attempts < ATTEMPTS_MAX) return [];
      if (outcome.type === 'passed' || outcome.type === 'not triggered') {
        this.#outcomes.set(fault, outcome);
        return this.progress;
      }
      const { symptoms: _, ...ungrouped } = outcome.failure;
      const failure = outcome.type === 'failed' ? this.#groups.add(outcome.failure) : { ...ungrouped, group: 0 };
      this.#outcomes.set(fault, { type: outcome.type, failure });
      if (outcome.type === 'unconfirmed') return { ...this.progress, unconfirmed: failure };
      for (const { fault: other } of this.#plan) if (isSimilar(fault, other)) this.#postponed.add(other);
      this.#failed++;
      if (this.#groups.size >= (this.#budget.failures ?? DEFAULT_FAILURES)) this.#end ??= 'failures';
      return { ...this.progress, failure };
    });
  }

  results(): Pick<
    ExploreReport,
    'trials' | 'passed' | 'failures' | 'unconfirmed' | 'notReached' | 'limit' | 'merged' | 'covered'
  > {
    const outcomes = [...this.#outcomes.values()];
    const failuresOf = (type: 'failed' | 'unconfirmed'): ExploreFailure[] =>
      outcomes.flatMap((each) => (each.type === type ? each.failure : []));
    const typeOf = ({ fault }: Trial): Outcome['type'] | undefined => this.#outcomes.get(fault)?.type;
    const untried = this.#plan.filter((each) => typeOf(each) === undefined);
    const cut = untried.filter(({ priority }) => priority !== 'merged');
    const tried = this.#plan.filter((each) => ![undefined, 'not triggered'].includes(typeOf(each)));
    const limit = this.#end ?? (this.#allowed.some((each) => each === cut[0]) ? 'time' : 'trials');
    return {
      ...(cut.length > 0 && limit !== 'abandoned' && { limit }),
      trials: tried.length,
      passed: tried.flatMap((each) => (typeOf(each) === 'passed' ? each.fault : [])),
      failures: failuresOf('failed'),
      unconfirmed: failuresOf('unconfirmed'),
      notReached: this.#plan.flatMap(({ fault: replay, priority }): ExploreReport['notReached'] => {
        const outcome = this.#outcomes.get(replay);
        if (outcome === undefined) return priority === 'merged' ? [] : [{ reason: 'budget', replay }];
        return outcome.type === 'not triggered' ? [{ reason: 'not triggered', detail: outcome.detail, replay }] : [];
      }),
      merged: untried.length - cut.length,
      covered: [...new Set(tried.map(({ signature }) => signature))],
    };
  }

  #waiting(): readonly Trial[] {
    if (this.#end !== undefined) return [];
    const { newMs = Infinity, restMs = Infinity } = this.#budget.series ?? {};
    const endMsOf = (priority: Trial['priority']): number =>
      priority === 'new' ? Math.max(newMs, SHARE_FACTOR_MIN * this.#learningMs) : restMs;
    return this.#allowed.filter(
      ({ fault, priority }) =>
        !this.#outcomes.has(fault) && !this.#running.has(fault) && this.#elapsedMs < endMsOf(priority),
    );
  }
}
