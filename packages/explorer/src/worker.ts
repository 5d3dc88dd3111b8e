/** The explorer's part of a cluster's worker thread. */
export { CertManager } from './worker/cert-manager/cert-manager.ts';
export type { ExplorerContext } from './worker/context.ts';
export { explorationCalls } from './worker/explore/exploration.ts';
export { operatorCalls } from './worker/faults/operator-calls.ts';
export { retrying } from './worker/stand-in/retry.ts';
// The declarations of the calls above refer to these types.
export type { RunResult } from './explore/schedule.ts';
export type { OperatorControl, StandInSpec } from './launcher.ts';
export type { Callbacks, Learned } from './worker/explore/exploration.ts';
