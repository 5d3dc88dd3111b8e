/** Parses and evaluates the audit Policy (audit.k8s.io/v1) of `--audit-policy-file`. */
import { isDns1123Subdomain } from '@naru/api';
import { fieldError, parseConfiguration, type ValueOf } from '@naru/component/configuration';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { RequestInfo } from '../request/request-info.ts';
import { auditPolicySchema, type auditLevels, type auditStages } from './audit-policy-schema.ts';

type AuditLevel = (typeof auditLevels)[number];
export type AuditStage = (typeof auditStages)[number];

export interface AuditDecision {
  readonly level: AuditLevel;
  readonly omitStages: ReadonlySet<string>;
  readonly omitManagedFields: boolean;
}

type Policy = ValueOf<typeof auditPolicySchema>;
type PolicyRule = NonNullable<Policy['rules']>[number];

const FLAG = 'audit-policy-file';

export class AuditPolicy {
  readonly #policy: Policy;

  constructor(policy: Policy) {
    this.#policy = policy;
  }

  /** Applies the first rule that matches the request. Without a match, the level is None. */
  decide(info: RequestInfo, user: UserInfo): AuditDecision {
    const rule = this.#policy.rules?.find((each) => matches(each, info, user));
    const omitted = [...(this.#policy.omitStages ?? []), ...(rule?.omitStages ?? [])];
    return {
      level: rule?.level ?? 'None',
      omitStages: new Set(omitted),
      omitManagedFields: rule?.omitManagedFields ?? this.#policy.omitManagedFields ?? false,
    };
  }
}

function matches(rule: PolicyRule, info: RequestInfo, user: UserInfo): boolean {
  const { users = [], userGroups = [], verbs = [] } = rule;
  if (users.length > 0 && !users.includes(user.name)) return false;
  if (userGroups.length > 0 && !userGroups.some((group) => user.groups.includes(group))) return false;
  if (verbs.length > 0 && !verbs.includes(info.verb)) return false;
  const { namespaces = [], resources = [], nonResourceURLs = [] } = rule;
  if (namespaces.length > 0 || resources.length > 0) return info.isResourceRequest && matchesResource(rule, info);
  if (nonResourceURLs.length > 0)
    return !info.isResourceRequest && nonResourceURLs.some((url) => isUrl(url, info.path));
  return true;
}

function isUrl(pattern: string, path: string): boolean {
  if (pattern === '*' || pattern === path) return true;
  return pattern.endsWith('*') && path.startsWith(pattern.slice(0, -1));
}

function matchesResource({ namespaces = [], resources = [] }: PolicyRule, info: RequestInfo): boolean {
  // An empty string in `namespaces` matches cluster-scoped resources.
  if (namespaces.length > 0 && !namespaces.includes(info.namespace)) return false;
  if (resources.length === 0) return true;
  const { resource, subresource } = info;
  const full = subresource === '' ? resource : `${resource}/${subresource}`;
  return resources.some(({ group = '', resources: wanted = [], resourceNames = [] }) => {
    if (group !== '*' && group !== info.group) return false;
    if (wanted.length === 0) return true;
    if (resourceNames.length > 0 && !resourceNames.includes(info.name)) return false;
    return wanted.some(
      (each) =>
        each === '*' ||
        each === full ||
        // As upstream, and unlike in RBAC, this matches the resource itself too.
        each === `${resource}/*` ||
        (subresource !== '' && each === `*/${subresource}`),
    );
  });
}

/**
 * Unknown fields are rejected, because ignoring one would make its rule match too many requests.
 * @throws UsageError with the path of the invalid field.
 */
export function parseAuditPolicy(text: string): AuditPolicy {
  const policy = parseConfiguration(text, auditPolicySchema, {
    flag: FLAG,
    kind: 'Policy',
    apiVersions: ['audit.k8s.io/v1'],
  });
  const { rules = [] } = policy;
  if (rules.length === 0) throw fieldError(`--${FLAG}`, 'rules', 'loaded illegal policy with 0 rules');
  for (const [i, rule] of rules.entries()) {
    const error = ruleError(rule);
    if (error !== undefined) throw fieldError(`--${FLAG}`, `rules[${i}]`, error);
  }
  return new AuditPolicy(policy);
}

/** Upstream's checks. Such a rule would match other requests than it seems to. */
function ruleError({ nonResourceURLs = [], resources = [], namespaces = [] }: PolicyRule): string | undefined {
  if (nonResourceURLs.length > 0 && (resources.length > 0 || namespaces.length > 0))
    return 'rules cannot apply to both regular resources and non-resource URLs';
  for (const url of nonResourceURLs.filter((each) => each !== '*')) {
    if (!url.startsWith('/')) return "non-resource URL rules must begin with a '/' character";
    if (url.slice(0, -1).includes('*')) return "non-resource URL wildcards '*' must be the final character of the rule";
  }
  for (const { group = '', resources: names = [], resourceNames = [] } of resources) {
    if (group !== '' && group !== '*' && isDns1123Subdomain(group).length > 0)
      return `group ${JSON.stringify(group)} must be * or the name of an API group, without a version`;
    if (resourceNames.length > 0 && names.length === 0) return 'using resourceNames requires at least one resource';
  }
  return undefined;
}
