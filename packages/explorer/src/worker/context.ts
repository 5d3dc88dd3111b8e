import type { Fault } from '@naru/testing-core';
import type { CallContext } from '@naru/testing-core/worker';
import type { RunResult } from '../explore/schedule.ts';
import type { CertManager } from './cert-manager/cert-manager.ts';
import type { Operator } from './faults/operator.ts';
import type { StandIn } from './stand-in/stand-in.ts';

/** The context of a call, with the operators under test. */
export interface ExplorerContext extends CallContext {
  /** The results of `runOperator`, by the ID of their callback. */
  readonly operators: Map<number, { readonly operator: Operator; readonly opened: AsyncDisposable }>;
  /** The open stand-ins of `runOperator` and `explore`. */
  readonly standIns: Set<StandIn>;
  readonly certManager: CertManager;
  /** Set while `explore` runs. It has its methods after the runs without faults. */
  exploration:
    | { readonly runTrials?: (faults: readonly Fault[]) => Promise<RunResult>; readonly end?: () => Promise<void> }
    | undefined;
}
