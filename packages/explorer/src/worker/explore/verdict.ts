/** Decides whether a step of a run has passed, has failed, or must go on. Pure. */
import { CREATED, type Difference } from './comparison.ts';

/** What is known about a step when the cluster has settled. */
export interface Observation {
  /** How the objects differ from the baseline at the end of this step. */
  readonly differences: readonly Difference[];
  /** The deletions and replaced values of this run that the baseline lacks. It is costly, so it is called only if needed. */
  readonly damage: () => readonly Difference[];
  /** Whether a difference fails the step. It does not in a run without faults, from which varying fields are learned. */
  readonly isStrict: boolean;
  /** Whether the operator may still act although the objects match, as after a fault whose effect is unknown. */
  readonly mayAct: boolean;
  /** Whether it has made no progress for the whole patience. */
  readonly isStalled: boolean;
}

export type Verdict =
  | { readonly type: 'wait' | 'pass' }
  | { readonly type: 'fail'; readonly differences: readonly Difference[] };

/** Nothing undoes a deletion, so waiting is pointless once the deleted objects are back. */
const isIrreparable = ({ differences, damage }: Observation): boolean =>
  differences.every(({ path }) => path === CREATED) && damage().some(({ path }) => path === undefined);

export function verdictOn(observation: Observation): Verdict {
  const { differences, damage, isStrict, mayAct, isStalled } = observation;
  const isFinal = isStalled || (differences.length > 0 ? isIrreparable(observation) : !mayAct);
  if (!isFinal) return { type: 'wait' };
  const found = isStrict && differences.length > 0 ? differences : damage();
  return found.length > 0 ? { type: 'fail', differences: found } : { type: 'pass' };
}
