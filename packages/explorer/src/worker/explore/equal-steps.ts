/** Compares the result of an update with that of creating the updated objects anew, within one run without faults. */
import { ClusterError, type ExploreReport, type ExploreSettings } from '@naru/testing-core';
import { stepName, type Names } from '../../names.ts';
import { kindOf, type Comparison, type Difference } from './comparison.ts';
import { errorsIn, transitionsIn } from './status.ts';
import type { Trace } from './steps.ts';

/** They are kept on purpose when they are no longer asked for. */
const lastingKinds: ReadonlySet<string> = new Set(['ControllerRevision', 'PersistentVolumeClaim']);
/** These may tell of an object's past, as a revision does. */
const historicalPaths = /^(?:created|status|metadata(?!\.labels))\b|\bmetadata\.annotations\b/u;

/** @throws ClusterError if the scenario has no such step */
export function compareSteps(
  pairs: NonNullable<ExploreSettings['equalSteps']>,
  { states, calls }: Trace,
  comparison: Comparison,
  names: Names,
): Pick<ExploreReport, 'unequalSteps' | 'warnings'> {
  const creations = calls.filter(({ effect, step }) => effect === 'create' && step > 0);
  const kinds = new Set(creations.map(({ kind }) => kind)).difference(lastingKinds);
  const counts = ({ label, path = '' }: Difference): boolean => kinds.has(kindOf(label)) && !historicalPaths.test(path);
  const warnings: string[] = [];
  const unequalSteps = pairs.flatMap(({ updated, created }) => {
    const [actual, expected] = [states[updated], states[created]];
    if (actual === undefined || expected === undefined)
      throw new ClusterError(`the option "equalSteps" names a step beyond the last, which is ${states.length - 1}`);
    const differences = comparison.differences(expected, actual).filter(counts);
    if (differences.length === 0) return [];
    const finding = `the objects after ${stepName(updated, names)} differ from those after ${stepName(created, names)}`;
    // An operator that rejects a spec leaves the old objects alone, and one that waits for its application stops a rollout.
    const [excuse] = creations.some(({ step }) => step === created)
      ? [...errorsIn(expected, calls), ...transitionsIn(expected, calls)]
      : ['the operator has created nothing'];
    if (excuse === undefined)
      return {
        reason: `${finding}, although both have the same spec`,
        differences: differences.map(({ text }) => text),
      };
    warnings.push(`${finding}, which is no failure, since in the latter ${excuse}`);
    return [];
  });
  return { unequalSteps, warnings };
}
