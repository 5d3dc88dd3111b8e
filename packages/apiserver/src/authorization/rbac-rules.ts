import type { AuthorizationAttributes } from './authorizer.ts';

/** rbac.authorization.k8s.io/v1 PolicyRule. */
export interface PolicyRule {
  readonly verbs: readonly string[];
  readonly apiGroups?: readonly string[];
  readonly resources?: readonly string[];
  readonly resourceNames?: readonly string[];
  readonly nonResourceURLs?: readonly string[];
}

export function ruleAllows(rule: PolicyRule, attributes: AuthorizationAttributes): boolean {
  if (!hasOrAll(rule.verbs, attributes.verb)) return false;
  if (!attributes.isResourceRequest)
    return (rule.nonResourceURLs ?? []).some((url) => urlMatches(url, attributes.path));
  return (
    hasOrAll(rule.apiGroups, attributes.group) &&
    resourceMatches(rule.resources, attributes.resource, attributes.subresource) &&
    nameMatches(rule.resourceNames, attributes.name)
  );
}

function hasOrAll(list: readonly string[] | undefined, value: string): boolean {
  return list !== undefined && (list.includes('*') || list.includes(value));
}

function resourceMatches(list: readonly string[] | undefined, resource: string, subresource: string): boolean {
  if (list === undefined) return false;
  const combined = subresource === '' ? resource : `${resource}/${subresource}`;
  return list.some((each) => each === '*' || each === combined || (subresource !== '' && each === `*/${subresource}`));
}

function nameMatches(list: readonly string[] | undefined, name: string): boolean {
  return list === undefined || list.length === 0 || list.includes(name);
}

function urlMatches(pattern: string, path: string): boolean {
  if (pattern === path) return true;
  return pattern.endsWith('*') && path.startsWith(pattern.replace(/(?<!\*)\*+$/u, ''));
}

/** A rule stands for the product of its lists, so a short one can have billions of uncovered combinations. */
const UNCOVERED_RULES_MAX = 10_000;

/**
 * The privilege escalation check. Returns the first `wanted` rules that `owner` does not cover, split into one rule per verb,
 * group, resource and name.
 */
export function uncoveredRules(owner: readonly PolicyRule[], wanted: readonly PolicyRule[]): PolicyRule[] {
  const grants = owner.map(grantOf);
  return wanted
    .values()
    .flatMap((rule) => uncoveredParts(rule, grants))
    .take(UNCOVERED_RULES_MAX)
    .toArray();
}

type RuleField = keyof PolicyRule;

/** An owner's rule, as a test for the values of each field. */
interface Grant extends Record<RuleField, (value: string) => boolean> {
  readonly id: number;
  readonly hasAllNames: boolean;
}

function grantOf(rule: PolicyRule, id: number): Grant {
  const testOf = (list: readonly string[] | undefined): ((value: string) => boolean) => {
    const values = new Set(list);
    return (value) => values.has('*') || values.has(value);
  };
  const hasResource = testOf(rule.resources);
  const names = new Set(rule.resourceNames);
  return {
    id,
    hasAllNames: names.size === 0,
    verbs: testOf(rule.verbs),
    apiGroups: testOf(rule.apiGroups),
    resources: (name) => hasResource(name) || (name.includes('/') && hasResource(`*${name.slice(name.indexOf('/'))}`)),
    resourceNames: (name) => names.size === 0 || names.has(name),
    nonResourceURLs: (url) => (rule.nonResourceURLs ?? []).some((each) => urlMatches(each, url)),
  };
}

function* uncoveredParts(rule: PolicyRule, all: readonly Grant[]): Generator<PolicyRule, undefined> {
  // Values that leave the same grants have the same outcome, so a search that found nothing is not repeated.
  const covered = new Set<string>();
  let found = 0;
  function* search(part: PolicyRule, fields: readonly RuleField[], grants: readonly Grant[]): Generator<PolicyRule> {
    const [field, ...rest] = fields;
    if (field === undefined) {
      if (grants.length > 0) return;
      found++;
      yield part;
      return;
    }
    const key = `${field} ${grants.map(({ id }) => id).join()}`;
    if (covered.has(key)) return;
    const before = found;
    for (const value of rule[field] ?? [])
      yield* search(
        { ...part, [field]: [value] },
        rest,
        grants.filter((grant) => grant[field](value)),
      );
    if (found === before) covered.add(key);
  }
  for (const verb of rule.verbs) {
    const part = { verbs: [verb] };
    const grants = all.filter((grant) => grant.verbs(verb));
    if ((rule.resourceNames ?? []).length > 0) yield* search(part, ['apiGroups', 'resources', 'resourceNames'], grants);
    else
      yield* search(
        part,
        ['apiGroups', 'resources'],
        grants.filter(({ hasAllNames }) => hasAllNames),
      );
    yield* search(part, ['nonResourceURLs'], grants);
  }
}

/** Merges resource rules that differ only in their verbs. */
export function compactRules(rules: readonly PolicyRule[]): PolicyRule[] {
  const byTarget = Map.groupBy(rules, ({ verbs: _verbs, ...target }) => JSON.stringify(target));
  return [...byTarget.values()].flatMap((same) => {
    const [first] = same;
    if (first === undefined) return [];
    return first.nonResourceURLs === undefined ? [{ ...first, verbs: same.flatMap(({ verbs }) => verbs) }] : same;
  });
}

/** A rule as upstream's escalation message shows it: `{APIGroups:[""], Resources:["pods"], Verbs:["get"]}`. */
export function formatRule(rule: PolicyRule): string {
  const shown: readonly (readonly [string, readonly string[] | undefined])[] = [
    ['APIGroups', rule.apiGroups],
    ['Resources', rule.resources],
    ['ResourceNames', rule.resourceNames],
    ['NonResourceURLs', rule.nonResourceURLs],
    ['Verbs', rule.verbs],
  ];
  const parts = shown
    .filter(([, list]) => list !== undefined && list.length > 0)
    .map(([name, list]) => `${name}:[${(list ?? []).map((each) => JSON.stringify(each)).join(' ')}]`);
  return `{${parts.join(', ')}}`;
}
