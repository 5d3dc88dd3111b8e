/** Computes a ResourceQuota's status. */
import {
  countedResource,
  dedicatedEvaluators,
  zeroQuantity,
  parseQuantity,
  type Amounts,
  type GroupResource,
  type ResourceQuota,
} from '@naru/api';

/** The kinds whose objects consume the resources that the quota limits. */
export function countedKinds(quota: ResourceQuota): GroupResource[] {
  const names = Object.keys(quota.spec?.hard ?? {});
  const kinds = dedicatedEvaluators
    .filter((each) => each.matchingResources(names).length > 0)
    .map((each) => each.resource);
  const all = [...kinds, ...names.flatMap((name) => countedResource(name) ?? [])];
  return [...Map.groupBy(all, ({ group, resource }) => `${resource}.${group}`).values()].flatMap((same) =>
    same.slice(0, 1),
  );
}

/** Returns the quota's new status, or undefined if it is up to date. `usage` is keyed by resource name. */
export function planStatus(quota: ResourceQuota, usage: Amounts): NonNullable<ResourceQuota['status']> | undefined {
  const hard = quota.spec?.hard ?? {};
  const used = Object.fromEntries(
    Object.keys(hard).map((name) => [name, (usage.get(name) ?? zeroQuantity).toString()]),
  );
  const { status } = quota;
  const isSame =
    status?.hard !== undefined &&
    status.used !== undefined &&
    sameAmounts(status.hard, hard) &&
    sameAmounts(status.used, used);
  return isSame ? undefined : { hard, used };
}

/** Whether the new status lowers any usage. A decrease may be wrong, because the caches lag. */
export function lowers(quota: ResourceQuota, status: NonNullable<ResourceQuota['status']>): boolean {
  return Object.entries(status.used ?? {}).some(([name, text]) => {
    const before = quota.status?.used?.[name];
    return before !== undefined && parseQuantity(text).compare(parseQuantity(before)) < 0;
  });
}

function sameAmounts(a: Readonly<Record<string, string>>, b: Readonly<Record<string, string>>): boolean {
  const names = Object.keys(a);
  return (
    names.length === Object.keys(b).length &&
    names.every((name) => {
      const [left, right] = [a[name], b[name]];
      return left !== undefined && right !== undefined && parseQuantity(left).equals(parseQuantity(right));
    })
  );
}
