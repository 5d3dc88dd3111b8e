/**
 * The wait at the end of a step. The cluster cannot see whether an operator is busy or waits to retry, so a step does not end after
 * a fixed time: it ends when the objects match the fault-free run, and fails only when progress has stopped.
 */
import { until } from '@naru/component/poll';
import type { EmbeddedCluster } from '@naru/embedded';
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
  readonly patienceMs: number;
  readonly timeoutMs: number;
}

export interface Judge {
  /** It is called again only when the objects have changed. */
  readonly differencesOf: (state: State) => readonly Difference[];
  readonly observe: (state: State) => Omit<Observation, 'differences' | 'isStalled'>;
}

/** The time after the last progress, as positions in the operator's calls and in its output. */
export interface Idleness {
  readonly calls: readonly [start: number, end: number];
  readonly output: readonly [start: number, end: number];
}

export interface Converged {
  readonly state: State;
  readonly differences: readonly Difference[];
  /** Undefined if the wait has ended before the patience. */
  readonly idleness?: Idleness;
  /** Set if the step has failed. Without a message, the objects differ from the baseline. */
  readonly failure?: { readonly differences: readonly Difference[]; readonly message?: string };
}

export const stateOf = ({ injector }: Operator, journal: Journal): State => ({
  ...journal.state,
  written: new Set(
    injector.calls.filter((each) => isWrite(each) && each.outcome?.startsWith('2')).map(({ kind }) => kind),
  ),
});

/** Waits for a verdict. The operator makes progress while the objects change, or it sends requests that it has not sent before. */
export async function converge(operator: Operator, options: ConvergenceOptions, judge: Judge): Promise<Converged> {
  const { cluster, journal, comparison, patienceMs, timeoutMs } = options;
  const { injector } = operator;
  const position = (): readonly [number, number] => [injector.calls.length, sizeOf(operator.options.outputFile)];
  const startMs = performance.now();
  const seen = new Set<string>();
  let previous: Converged | undefined;
  let progress = { atMs: startMs, position: position() };
  for (;;) {
    // Taken first, so that a pause of this thread does not count as the operator's silence.
    const nowMs = performance.now();
    await operator.ready();
    await cluster.settle({ timeout: timeoutMs });
    const state = stateOf(operator, journal);
    const isSame = state.changed === previous?.state.changed && state.written.size === previous.state.written.size;
    const differences = (isSame ? previous?.differences : undefined) ?? judge.differencesOf(state);
    const known = seen.size;
    // A request in flight would count twice: without its outcome, and with it.
    const isComplete = (call: Call): boolean => call.outcome !== undefined || isEvent(call) || call.verb === 'watch';
    for (const call of injector.calls) if (!isIncidental(call.kind) && isComplete(call)) seen.add(describeCall(call));
    const changes = previous === undefined || isSame ? [] : comparison.differences(previous.state, state);
    if (previous === undefined || changes.length > 0 || seen.size > known)
      progress = { atMs: performance.now(), position: position() };
    const isStalled = nowMs >= progress.atMs + patienceMs;
    const verdict = verdictOn({ ...judge.observe(state), differences, isStalled });
    if (verdict.type !== 'wait') {
      const [start, end] = [progress.position, position()];
      const idleness: Idleness = { calls: [start[0], end[0]], output: [start[1], end[1]] };
      return {
        state,
        differences,
        ...(isStalled && { idleness }),
        ...(verdict.type === 'fail' && { failure: verdict }),
      };
    }
    if (progress.atMs > startMs + timeoutMs) {
      const message = `the cluster did not settle within ${timeoutMs} ms: the operator is still busy`;
      return { state, differences, failure: { differences: changes, message } };
    }
    previous = { state, differences };
    const { activeMs } = injector;
    await until(() => injector.activeMs !== activeMs, POLL_MS);
  }
}
