import type { Cluster, ExploreOptions, Identity } from '@naru/naru';

/** An operator that the benchmark explores. */
export interface Subject {
  readonly identity: Identity;
  /** Installs the operator's CRD and permissions. Operators on different clusters can run at the same time. */
  readonly setUp: (cluster: Cluster) => Promise<Pick<ExploreOptions, 'operator' | 'scenario'>>;
}

/** By subject, the bugs that can be planted in it. */
export const plantedBugs = {
  example: ['early-finalizer'],
  database: ['intermediate-state', 'stale-delete', 'early-finalizer'],
} as const;
