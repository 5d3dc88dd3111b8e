/** Evaluates an Indexed Job's successPolicy, which lets it succeed before all of its indexes have. */
import type { Job } from '@naru/api';
import { parseIndexes, type IndexSet } from './indexes.ts';
import { completionsOf } from '../plan.ts';

/** The index of the first rule that is met; undefined when none is. */
export function metSuccessRule(job: Job, succeeded: IndexSet): number | undefined {
  if (succeeded.size === 0) return undefined;
  const met = (job.spec?.successPolicy?.rules ?? []).findIndex(({ succeededIndexes, succeededCount = Infinity }) => {
    if (succeededIndexes === undefined) return succeeded.size >= succeededCount;
    const required = parseIndexes(succeededIndexes, completionsOf(job));
    const reached = required.size + succeeded.size - required.union(succeeded).size;
    return required.size > 0 && (reached === required.size || reached >= succeededCount);
  });
  return met === -1 ? undefined : met;
}
