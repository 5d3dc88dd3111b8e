import type { Probe } from '@naru/api';

export type ProbeKind = 'liveness' | 'readiness' | 'startup';

/** A probe's result after its thresholds are applied, as upstream. */
type ProbeResult = 'success' | 'failure' | 'unknown';

interface ProbeParameters {
  readonly initialDelayMs: number;
  readonly periodMs: number;
  readonly timeoutMs: number;
  readonly successThreshold: number;
  readonly failureThreshold: number;
}

export function probeParameters(probe: Probe): ProbeParameters {
  return {
    initialDelayMs: (probe.initialDelaySeconds ?? 0) * 1000,
    periodMs: (probe.periodSeconds ?? 10) * 1000,
    timeoutMs: (probe.timeoutSeconds ?? 1) * 1000,
    successThreshold: probe.successThreshold ?? 1,
    failureThreshold: probe.failureThreshold ?? 3,
  };
}

/** The result before the first probe: a container is live, not ready, and of unknown startup state. */
function initialResult(kind: ProbeKind): ProbeResult {
  switch (kind) {
    case 'liveness':
      return 'success';
    case 'readiness':
      return 'failure';
    case 'startup':
      return 'unknown';
    default:
      return kind satisfies never;
  }
}

/** A probe's current result, its last outcome, and how many times in a row that outcome occurred. */
export interface ProbeState {
  readonly result: ProbeResult;
  readonly last: 'success' | 'failure' | undefined;
  readonly run: number;
}

export function initialState(kind: ProbeKind): ProbeState {
  return { result: initialResult(kind), last: undefined, run: 0 };
}

/** Records a probe's outcome. The result changes only when successThreshold or failureThreshold is reached. */
export function observe(state: ProbeState, answer: 'success' | 'failure', parameters: ProbeParameters): ProbeState {
  const run = state.last === answer ? state.run + 1 : 1;
  const threshold = answer === 'success' ? parameters.successThreshold : parameters.failureThreshold;
  return { result: run >= threshold ? answer : state.result, last: answer, run };
}

interface ProbeSituation {
  readonly kind: ProbeKind;
  readonly result: ProbeResult;
  readonly isStarted: boolean;
}

/**
 * Whether a probe should run now. A startup probe runs until it succeeds or reaches its failure threshold. Liveness and readiness
 * probes run only after startup, and a liveness probe stops once its result is failure.
 */
export function wantsProbe({ kind, result, isStarted }: ProbeSituation): boolean {
  switch (kind) {
    case 'startup':
      return !isStarted && result !== 'failure';
    case 'liveness':
      return isStarted && result !== 'failure';
    case 'readiness':
      return isStarted;
    default:
      return kind satisfies never;
  }
}
