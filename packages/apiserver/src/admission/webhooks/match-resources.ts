/**
 * Matches requests against the rules, scope and selectors of a webhook or policy
 * (k8s.io/apiserver/pkg/admission/plugin/webhook/predicates).
 */
import { labelSelectorFrom, namespaces, type Labels, type LabelSelector, type Model, type Resource } from '@naru/api';
import { isEmptySelector } from '@naru/api/rules';
import type { StoredObjects } from '../../cache/stored-objects.ts';
import { isNamespace, objectNameOf, type AdmissionAttributes } from '../../registry/admission.ts';

export type Rule = Model<'V1NamedRuleWithOperations'>;

export interface MatchCriteria {
  readonly rules: readonly Rule[];
  readonly excludeRules?: readonly Rule[];
  readonly matchPolicy?: string | undefined;
  readonly namespaceSelector?: LabelSelector | undefined;
  readonly objectSelector?: LabelSelector | undefined;
}

/** Resources that configure admission. Webhooks and policies never run on them. */
const exempt: ReadonlySet<string> = new Set([
  'mutatingwebhookconfigurations',
  'validatingwebhookconfigurations',
  'mutatingadmissionpolicies',
  'mutatingadmissionpolicybindings',
  'validatingadmissionpolicies',
  'validatingadmissionpolicybindings',
]);

export function isExempt({ group, resource }: Resource): boolean {
  return group === 'admissionregistration.k8s.io' && exempt.has(resource);
}

/** The request's resource in the version that the criteria match, or undefined if they do not match the request. */
export function matchedResource(
  criteria: MatchCriteria,
  attributes: AdmissionAttributes,
  store: StoredObjects,
): Resource | undefined {
  const resource = resourceByRules(criteria, attributes);
  if (resource === undefined) return undefined;
  if (!matchesNamespace(criteria.namespaceSelector, attributes, store)) return undefined;
  return matchesObject(criteria.objectSelector, attributes) ? resource : undefined;
}

function resourceByRules(
  { rules, excludeRules = [], matchPolicy }: MatchCriteria,
  attributes: AdmissionAttributes,
): Resource | undefined {
  const { resource, requestResource = resource, subresource, equivalents } = attributes;
  const others = (matchPolicy === 'Exact' ? [] : (equivalents?.resources ?? [])).filter(
    (each) => subresource === '' || each.subresources.some(({ name }) => name === subresource),
  );
  const firstMatch = (list: readonly Rule[]): Resource | undefined => {
    if (list.some((rule) => matchesRule(rule, attributes, requestResource))) return requestResource;
    return list.flatMap((rule) => others.filter((each) => matchesRule(rule, attributes, each)))[0];
  };
  return firstMatch(excludeRules) === undefined ? firstMatch(rules) : undefined;
}

function matchesRule(rule: Rule, attributes: AdmissionAttributes, resource: Resource): boolean {
  const { operation, name, object } = attributes;
  const has = (list: readonly string[] | undefined, value: string): boolean =>
    list?.includes('*') === true || list?.includes(value) === true;
  if (rule.scope === 'Namespaced' && (!resource.namespaced || isNamespace(resource))) return false;
  if (rule.scope === 'Cluster' && resource.namespaced) return false;
  const names = rule.resourceNames ?? [];
  const objectName = objectNameOf({ name, object });
  return (
    has(rule.operations, operation) &&
    has(rule.apiGroups, resource.group) &&
    has(rule.apiVersions, resource.version) &&
    (rule.resources ?? []).some((each) => matchesResource(each, resource.resource, attributes.subresource)) &&
    (names.length === 0 || names.includes(objectName))
  );
}

/** Matches a pattern such as `pods`, `pods/log` or `*`. Both the resource and the subresource may be a wildcard. */
function matchesResource(pattern: string, resource: string, subresource: string): boolean {
  const [wanted = '', wantedSub = ''] = pattern.split('/');
  if (wanted !== '*' && wanted !== resource) return false;
  return wantedSub === '*' || wantedSub === subresource;
}

function matchesNamespace(
  selector: LabelSelector | undefined,
  { resource, namespace, object, oldObject }: AdmissionAttributes,
  store: StoredObjects,
): boolean {
  if (isEmptySelector(selector)) return true;
  let labels: Labels | undefined;
  if (isNamespace(resource)) labels = (object ?? oldObject)?.metadata.labels;
  else if (namespace === '') return true;
  else labels = store.get(namespaces, '', namespace)?.metadata.labels;
  return labelSelectorFrom(selector).matches(labels);
}

function matchesObject(selector: LabelSelector | undefined, { object, oldObject }: AdmissionAttributes): boolean {
  if (isEmptySelector(selector)) return true;
  const compiled = labelSelectorFrom(selector);
  return [object, oldObject].some((each) => each?.metadata !== undefined && compiled.matches(each.metadata.labels));
}
