/** Derives taints from node conditions, and computes how long pods tolerate them. */
import { findCondition, tolerationFinder, wellKnownTaints, type Node, type Taint, type Toleration } from '@naru/api';

/** The taint key for each condition type and status. */
const conditionTaints: readonly (readonly [type: string, status: string, key: string])[] = [
  ['Ready', 'False', wellKnownTaints.notReady],
  ['Ready', 'Unknown', wellKnownTaints.unreachable],
  ['MemoryPressure', 'True', wellKnownTaints.memoryPressure],
  ['DiskPressure', 'True', wellKnownTaints.diskPressure],
  ['NetworkUnavailable', 'True', wellKnownTaints.networkUnavailable],
  ['PIDPressure', 'True', wellKnownTaints.pidPressure],
];
const managedKeys: ReadonlySet<string> = new Set([
  ...conditionTaints.map(([, , key]) => key),
  wellKnownTaints.unschedulable,
]);

function isManaged({ key, effect }: Taint): boolean {
  if (effect === 'NoSchedule') return managedKeys.has(key);
  return effect === 'NoExecute' && (key === wellKnownTaints.notReady || key === wellKnownTaints.unreachable);
}

/** Key of the NoExecute taint that the node's readiness calls for. */
export function evictionTaintKey({ status }: Node): string | undefined {
  switch (findCondition(status?.conditions, 'Ready')?.status) {
    case 'False':
      return wellKnownTaints.notReady;
    case 'Unknown':
      return wellKnownTaints.unreachable;
    default:
      return undefined;
  }
}

/**
 * Returns the node's taints synced with its conditions, or the same array if they are up to date. A NoExecute taint is added only
 * if `evict` is set, but an existing one follows the Ready condition. `isFullyDisrupted` removes it.
 */
export function planTaints(
  node: Node,
  options: { readonly evict: boolean; readonly isFullyDisrupted?: boolean; readonly now: string },
): readonly Taint[] {
  const present = node.spec?.taints ?? [];
  const wanted: Taint[] = conditionTaints
    .filter(([type, status]) => findCondition(node.status?.conditions, type)?.status === status)
    .map(([, , key]) => ({ key, effect: 'NoSchedule', timeAdded: options.now }));
  if (node.spec?.unschedulable === true)
    wanted.push({ key: wellKnownTaints.unschedulable, effect: 'NoSchedule', timeAdded: options.now });
  const eviction = evictionTaintKey(node);
  const evicting = present.some((taint) => taint.effect === 'NoExecute' && isManaged(taint));
  if (eviction !== undefined && options.isFullyDisrupted !== true && (options.evict || evicting))
    wanted.push({ key: eviction, effect: 'NoExecute', timeAdded: options.now });
  const same = (a: Taint, b: Taint): boolean => a.key === b.key && a.effect === b.effect;
  const kept = present.filter((taint) => !isManaged(taint) || wanted.some((each) => same(each, taint)));
  const added = wanted.filter((taint) => !present.some((each) => same(each, taint)));
  return kept.length === present.length && added.length === 0 ? (node.spec?.taints ?? present) : [...kept, ...added];
}

export function isManagedEvictionTaint(taint: Taint): boolean {
  return taint.effect === 'NoExecute' && isManaged(taint);
}

export const noExecuteTaints = (taints: readonly Taint[] = []): readonly Taint[] =>
  taints.filter(({ effect }) => effect === 'NoExecute');

/**
 * How many seconds a pod may stay on a node with these taints: Infinity for no limit, and undefined if a NoExecute taint is not
 * tolerated. Only the first toleration that matches a taint counts.
 */
export function tolerationSeconds(
  taints: readonly Taint[] | undefined,
  tolerations: readonly Toleration[] | undefined,
): number | undefined {
  const evicting = noExecuteTaints(taints);
  const tolerationOf = tolerationFinder(evicting, tolerations);
  let least = Infinity;
  for (const taint of evicting) {
    const toleration = tolerationOf(taint);
    if (toleration === undefined) return undefined;
    least = Math.min(least, toleration.tolerationSeconds ?? Infinity);
  }
  return Math.max(0, least);
}
