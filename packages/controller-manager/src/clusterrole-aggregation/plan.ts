/** Computes the rules of an aggregated ClusterRole. */
import { labelSelectorFrom, semanticDeepEqual, type ClusterRole, type PolicyRule, type Stored } from '@naru/api';
import { canonicalJson } from '../canonical-json.ts';

/**
 * Returns the deduplicated rules of all ClusterRoles that the aggregation rule selects. Returns undefined if the role is up to
 * date or has no aggregation rule.
 */
export function planRules(role: Stored<ClusterRole>, all: readonly Stored<ClusterRole>[]): PolicyRule[] | undefined {
  if (role.aggregationRule === undefined) return undefined;
  const rules = new Map<string, PolicyRule>();
  const unselected = new Set(all.toSorted((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1)));
  for (const each of role.aggregationRule.clusterRoleSelectors ?? []) {
    const selector = labelSelectorFrom(each);
    for (const other of unselected) {
      const { metadata } = other;
      if (metadata.name === role.metadata.name || !selector.matches(metadata.labels)) continue;
      unselected.delete(other);
      for (const rule of other.rules ?? []) rules.set(canonicalJson(rule), rule);
    }
  }
  const wanted = [...rules.values()];
  return semanticDeepEqual(wanted, role.rules ?? []) ? undefined : wanted;
}
