/** Helpers for status conditions, which form a list keyed by `type`. */

/** The condition fields common to all kinds. */
export interface ConditionLike {
  type: string;
  status: string;
  reason?: string;
  message?: string;
  lastTransitionTime?: string;
  observedGeneration?: number;
}

export function findCondition<C extends ConditionLike>(
  conditions: readonly C[] | undefined,
  type: string,
): C | undefined {
  return conditions?.find((each) => each.type === type);
}

export function isConditionTrue(conditions: readonly ConditionLike[] | undefined, type: string): boolean {
  return findCondition(conditions, type)?.status === 'True';
}

/**
 * Returns the conditions with this one added or replaced. lastTransitionTime becomes `now` only if the status changes. Returns
 * the same array if nothing changes, so callers can compare by identity to skip a write.
 */
export function setCondition<C extends ConditionLike>(
  conditions: readonly C[] | undefined,
  condition: C,
  now: string,
): readonly C[] {
  const present = conditions ?? [];
  const old = findCondition(present, condition.type);
  const lastTransitionTime = old?.status === condition.status ? (old.lastTransitionTime ?? now) : now;
  const next: C = { ...condition, lastTransitionTime };
  if (old === undefined) return [...present, next];
  const keys = new Set([...Object.keys(old), ...Object.keys(next)]) as Set<keyof C>;
  const same = [...keys].every((key) => old[key] === next[key]);
  return same ? present : present.map((each) => (each === old ? next : each));
}

export function removeCondition<C extends ConditionLike>(
  conditions: readonly C[] | undefined,
  type: string,
): readonly C[] {
  const present = conditions ?? [];
  return findCondition(present, type) === undefined ? present : present.filter((each) => each.type !== type);
}
