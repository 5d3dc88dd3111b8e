/** Proportional scaling: distributes a change of `spec.replicas` over the ReplicaSets of an ongoing or paused rollout. */
import type { Deployment, Named, ReplicaSet, Stored } from '@naru/api';
import { isRollingUpdate, maxSurgeOf, replicasOf, sizeOf, totalSize } from './fenceposts.ts';
import { byCreation, DESIRED_REPLICAS, MAX_REPLICAS } from './revision.ts';

function annotatedNumber({ metadata }: Named<ReplicaSet>, annotation: string): number | undefined {
  const text = metadata.annotations?.[annotation];
  return text !== undefined && /^\d+$/u.test(text) && Number(text) < 2 ** 31 ? Number(text) : undefined;
}

/** Whether `spec.replicas` differs from the desired-replicas annotation of an active ReplicaSet. */
export function isScalingEvent(deployment: Stored<Deployment>, all: readonly Named<ReplicaSet>[]): boolean {
  return all.some((each) => {
    if (sizeOf(each) === 0) return false;
    const desired = annotatedNumber(each, DESIRED_REPLICAS);
    return desired !== undefined && desired !== replicasOf(deployment);
  });
}

function isSaturated(deployment: Stored<Deployment>, newReplicaSet: Named<ReplicaSet> | undefined): boolean {
  if (newReplicaSet === undefined) return false;
  const replicas = replicasOf(deployment);
  return (
    sizeOf(newReplicaSet) === replicas &&
    annotatedNumber(newReplicaSet, DESIRED_REPLICAS) === replicas &&
    (newReplicaSet.status?.availableReplicas ?? 0) === replicas
  );
}

/** Returns the new replica counts of the ReplicaSets to scale. */
export function planScaling(
  deployment: Stored<Deployment>,
  newReplicaSet: Named<ReplicaSet> | undefined,
  old: readonly Named<ReplicaSet>[],
): readonly { readonly replicaSet: Named<ReplicaSet>; readonly size: number }[] {
  const replicas = replicasOf(deployment);
  const only = activeOrLatest(newReplicaSet, old);
  if (only !== undefined) return sizeOf(only) === replicas ? [] : [{ replicaSet: only, size: replicas }];
  const activeOld = old.filter((each) => sizeOf(each) > 0);
  if (isSaturated(deployment, newReplicaSet)) return activeOld.map((replicaSet) => ({ replicaSet, size: 0 }));
  if (!isRollingUpdate(deployment)) return [];
  const active = [...activeOld, ...(newReplicaSet !== undefined && sizeOf(newReplicaSet) > 0 ? [newReplicaSet] : [])];
  const allowed = replicas > 0 ? replicas + maxSurgeOf(deployment) : 0;
  const toAdd = allowed - totalSize(active);
  const ordered = active.toSorted((a, b) => sizeOf(b) - sizeOf(a) || (toAdd > 0 ? byCreation(b, a) : byCreation(a, b)));
  let added = 0;
  const sizes = ordered.map((replicaSet) => {
    const share = toAdd === 0 ? 0 : proportion(deployment, replicaSet, toAdd, added);
    added += share;
    return { replicaSet, size: sizeOf(replicaSet) + share };
  });
  // The largest ReplicaSet takes the rounding remainder.
  return sizes.map(({ replicaSet, size }, i) => ({
    replicaSet,
    size: i === 0 ? Math.max(0, size + toAdd - added) : size,
  }));
}

/** The only active ReplicaSet, or undefined if there are several. If none is active, the new one or else the latest. */
function activeOrLatest(
  newReplicaSet: Named<ReplicaSet> | undefined,
  old: readonly Named<ReplicaSet>[],
): Named<ReplicaSet> | undefined {
  const all = newReplicaSet === undefined ? old : [...old, newReplicaSet];
  const active = all.filter((each) => sizeOf(each) > 0);
  if (active.length > 1) return undefined;
  return active[0] ?? newReplicaSet ?? old.toSorted(byCreation).at(-1);
}

function proportion(
  deployment: Stored<Deployment>,
  replicaSet: Named<ReplicaSet>,
  toAdd: number,
  added: number,
): number {
  const size = sizeOf(replicaSet);
  if (size === 0 || toAdd === added) return 0;
  const share = fraction(deployment, replicaSet);
  const allowed = toAdd - added;
  return toAdd > 0 ? Math.min(share, allowed) : Math.max(share, allowed);
}

/** The change in replicas that preserves this ReplicaSet's share of the Deployment. */
function fraction(deployment: Stored<Deployment>, replicaSet: Named<ReplicaSet>): number {
  const size = sizeOf(replicaSet);
  const replicas = replicasOf(deployment);
  if (replicas === 0) return -size;
  const before = annotatedNumber(replicaSet, MAX_REPLICAS) ?? 0;
  const base = before === 0 ? (deployment.status?.replicas ?? 0) : before;
  if (base === 0) return 0;
  return Math.round((size * (replicas + maxSurgeOf(deployment))) / base) - size;
}
