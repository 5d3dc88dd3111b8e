/**
 * The states of a run, and the transitions between them.
 *
 *     starting ──► running ◄──► settling
 *         └───────────┼────────────┘
 *                   failed ──► abandoned
 */
import type { Difference } from './comparison.ts';

export interface RunFailure {
  readonly reason: string;
  readonly cause: unknown;
  readonly differences: readonly Difference[];
}

export type RunState =
  /** Step 0: the operator starts, and the scenario has not been called. */
  | { readonly name: 'starting' }
  /** The scenario or the invariant has control. */
  | { readonly name: 'running'; readonly sinceMs: number }
  /** The explorer waits for the end of a step. */
  | { readonly name: 'settling' }
  /** The user's function may still be running, since it can catch the rejection of `settle`. */
  | { readonly name: 'failed'; readonly failure: RunFailure; readonly sinceMs: number }
  /** The user's function has not returned in time, so no other run may follow. */
  | { readonly name: 'abandoned'; readonly failure: RunFailure };

export const starting: RunState = { name: 'starting' };

export const hasFailed = (state: RunState) => state.name === 'failed' || state.name === 'abandoned';

/** Since when the run has been waiting for the user's function; Infinity if it is not. */
export const waitingSinceMs = (state: RunState): number => ('sinceMs' in state ? state.sinceMs : Infinity);

export const afterResume = (state: RunState, nowMs: number): RunState =>
  hasFailed(state) ? state : { name: 'running', sinceMs: nowMs };

export const afterCheckpoint = (state: RunState): RunState => (hasFailed(state) ? state : { name: 'settling' });

/** The first failure is kept, because later ones follow from it. */
export const afterFailure = (state: RunState, failure: RunFailure, nowMs: number): RunState =>
  hasFailed(state) ? state : { name: 'failed', failure, sinceMs: nowMs };

export const afterAbandonment = (state: RunState): RunState =>
  state.name === 'failed' ? { name: 'abandoned', failure: state.failure } : state;
