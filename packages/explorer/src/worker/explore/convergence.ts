/**
 * The wait at the end of a step. The cluster cannot see whether an operator is busy or waits to retry, so a step does not end after
 * a fixed time: it ends when the objects match the fault-free run, and fails only when progress has stopped.
 */
import { until } from '@naru/component/poll';
import type { EmbeddedCluster } from '@naru/embedded';
import type { Patience } from '../../explore/patience.ts';
import { describeCall, isEvent, isIncidental, isWrite, type Call } from '../faults/fault.ts';
import type { Operator } from '../faults/operator.ts';
import type { Comparison, Difference, State } from './comparison.ts';
import type { Journal } from './journal.ts';
import { sizeOf } from './output.ts';
import { verdictOn, type Observation } from './verdict.ts';

/** How often a step that has not ended looks again, if there is no traffic. */
const POLL_MS = 50;

export interface ConvergenceOptions {
  readonly cluster: EmbeddedCluster;
  readonly journal: Journal;
  readonly comparison: Comparison;
  readonly patience: Patience;
  readonly timeoutMs: number;
}

export interface Judge {
  /** It is called again only when the objects have changed. */
  readonly differencesOf: (state: State) => readonly Difference[];
  readonly observe: (state: State) => Omit<Observation, 'differences' | 'isStalled'>;
  /** How long to go on without progress. */
  readonly waitMs: (state: State, differences: readonly Difference[]) => number;
}

/** The time after the last progress, as positions in the operator's calls and in its output. */
export interface Idleness {
  readonly calls: readonly [start: number, end: number];
  readonly output: readonly [start: number, end: number];
}

export interface Converged {
  readonly state: State;
  readonly differences: readonly Difference[];
  /** The longest time without progress that a change has followed. */
  readonly pauseMs: number;
  /** Undefined if the wait has ended before the patience. */
  readonly idleness?: Idleness;
  /** Set if the step has failed. Without a message, the objects differ from the baseline. */
  readonly failure?: { readonly differences: readonly Difference[]; readonly message?: string };
}

export function stateOf({ injector }: Operator, journal: Journal): State {
  const writes = injector.calls.filter((each) => isWrite(each) && each.outcome?.startsWith('2'));
  return {
    ...journal.state,
    written: new Set(writes.map(({ kind }) => kind)),
    deletionRequests: new Set(
      writes.flatMap(({ verb, kind, name }) => (verb.startsWith('delete') ? `${kind}/${name}` : [])),
    ),
  };
}

/** The operator makes progress while the objects change, or it sends requests that it has not sent before. */
class Progress {
  /** Of any progress. */
  latestMs = 0;
  pauseMs = 0;
  /** Of the latest request or changed field that was the first of its kind. */
  #newMs = Infinity;
  #longestGapMs = 0;
  readonly #requests = new Set<string>();
  readonly #fields = new Set<string>();

  /** @param sinceMs when the wait for these calls and changes ended @returns whether there is progress */
  record(calls: readonly Call[], changes: readonly Difference[], sinceMs: number): boolean {
    const [requests, fields] = [this.#requests.size, this.#fields.size];
    // A request in flight would count twice: without its outcome, and with it.
    const isComplete = (call: Call): boolean => call.outcome !== undefined || isEvent(call) || call.verb === 'watch';
    for (const call of calls) if (!isIncidental(call.kind) && isComplete(call)) this.#requests.add(describeCall(call));
    for (const { label, path } of changes) this.#fields.add(`${label}:${path}`);
    const hasNewField = this.#fields.size > fields;
    const isNew = this.#newMs === Infinity || hasNewField || this.#requests.size > requests;
    if (!isNew && changes.length === 0) return false;
    this.latestMs = performance.now();
    if (isNew) [this.#longestGapMs, this.#newMs] = [Math.max(this.#longestGapMs, sinceMs - this.#newMs), this.latestMs];
    if (hasNewField) this.pauseMs = this.#longestGapMs;
    return true;
  }

  /** A field that changes again and again, such as a counter, gets only the short wait, or a long one would never end. */
  deadlineMs(waitMs: number, shortMs: number): number {
    return Math.max(this.#newMs + waitMs, this.latestMs + shortMs);
  }
}

/** Waits for a verdict. */
export async function converge(operator: Operator, options: ConvergenceOptions, judge: Judge): Promise<Converged> {
  const { cluster, journal, comparison, patience, timeoutMs } = options;
  const { injector } = operator;
  const position = (): readonly [number, number] => [injector.calls.length, sizeOf(operator.options.outputFile)];
  const startMs = performance.now();
  const progress = new Progress();
  let previous: Pick<Converged, 'state' | 'differences'> | undefined;
  let start = position();
  for (;;) {
    // Taken first, so that a pause of this thread does not count as the operator's silence.
    const nowMs = performance.now();
    await operator.ready();
    await cluster.settle({ timeout: timeoutMs });
    const state = stateOf(operator, journal);
    const isSame = state.changed === previous?.state.changed && state.written.size === previous.state.written.size;
    const differences = (isSame ? previous?.differences : undefined) ?? judge.differencesOf(state);
    const changes = previous === undefined || isSame ? [] : comparison.differences(previous.state, state);
    if (progress.record(injector.calls, changes, nowMs)) start = position();
    const isStalled = nowMs >= progress.deadlineMs(judge.waitMs(state, differences), patience.shortMs);
    const verdict = verdictOn({ ...judge.observe(state), differences, isStalled });
    const result = { state, differences, pauseMs: progress.pauseMs };
    if (verdict.type !== 'wait') {
      const end = position();
      const idleness: Idleness = { calls: [start[0], end[0]], output: [start[1], end[1]] };
      return { ...result, ...(isStalled && { idleness }), ...(verdict.type === 'fail' && { failure: verdict }) };
    }
    if (progress.latestMs > startMs + timeoutMs + progress.pauseMs) {
      const message = `the cluster did not settle within ${timeoutMs} ms: the operator is still busy`;
      return { ...result, failure: { differences: changes, message } };
    }
    previous = result;
    const { activeMs } = injector;
    await until(() => injector.activeMs !== activeMs, POLL_MS);
  }
}
