/** Selects the ControllerRevisions that a DaemonSet no longer needs. */
import type { ControllerRevision, Named } from '@naru/api';
import { HASH_LABEL, HISTORY_LIMIT, type HistoryPlan } from '../../history/plan.ts';
import type { ObservedDaemonSet } from './observed.ts';

/** The hash that a revision's pods have as a label. A revision without one, which another tool made, goes by its name. */
export function hashOf({ metadata }: Named<ControllerRevision>): string {
  return metadata.labels?.[HASH_LABEL] ?? metadata.name;
}

/** The oldest revisions beyond the history limit. Those that still have pods are kept, but count toward the limit. */
export function planCleanup(
  { daemonSet, pods }: ObservedDaemonSet,
  { all, duplicates }: HistoryPlan,
): Named<ControllerRevision>[] {
  const old = all.slice(0, -1).filter((revision) => !duplicates.includes(revision));
  const excess = Math.max(0, old.length - (daemonSet.spec?.revisionHistoryLimit ?? HISTORY_LIMIT));
  const live = new Set(pods.map(({ metadata }) => metadata.labels?.[HASH_LABEL]));
  return old.filter((revision) => !live.has(hashOf(revision))).slice(0, excess);
}
