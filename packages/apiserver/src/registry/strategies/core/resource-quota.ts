import {
  fieldInvalid,
  fieldRequired,
  parseQuantity,
  type FieldError,
  type ResourceQuota,
  type UnstructuredObject,
  type Unvalidated,
} from '@naru/api';
import { immutable, labelName, validateResourceAmount } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { statusOf } from '../spec-of.ts';

type ScopeRequirement = Unvalidated<'V1ScopedResourceSelectorRequirement'>;
type QuotaSpec = Unvalidated<'V1ResourceQuotaSpec'>;
type QuotaStatus = Record<'hard' | 'used', Record<string, string>>;

/** Object-count resources, whose amounts must be integers. */
const countedResources = [
  'configmaps',
  'persistentvolumeclaims',
  'pods',
  'replicationcontrollers',
  'resourcequotas',
  'secrets',
  'services',
  'services.loadbalancers',
  'services.nodeports',
];
const podResources = ['pods', 'cpu', 'memory', 'requests.cpu', 'requests.memory', 'limits.cpu', 'limits.memory'];
const quotaResources: ReadonlySet<string> = new Set([
  ...countedResources,
  ...podResources,
  'ephemeral-storage',
  'requests.ephemeral-storage',
  'limits.ephemeral-storage',
  'requests.storage',
]);

/** The resources that a quota with each scope may limit. */
const resourcesOfScope: ReadonlyMap<string, readonly string[]> = new Map([
  ['BestEffort', ['pods']],
  ['CrossNamespacePodAffinity', podResources],
  ['NotBestEffort', podResources],
  ['NotTerminating', podResources],
  ['PriorityClass', podResources],
  ['Terminating', podResources],
  ['VolumeAttributesClass', ['persistentvolumeclaims', 'requests.storage']],
]);
const conflictingScopes = [
  ['BestEffort', 'NotBestEffort'],
  ['Terminating', 'NotTerminating'],
] as const;
/** Scopes that take no values and support only the Exists operator. */
const plainScopes = ['BestEffort', 'CrossNamespacePodAffinity', 'NotBestEffort', 'NotTerminating', 'Terminating'];

const specOf = (object: UnstructuredObject): QuotaSpec => object['spec'] ?? {};

function isStandardQuotaResource(name: string): boolean {
  return quotaResources.has(name) || name.startsWith('hugepages-') || name.startsWith('requests.hugepages-');
}

function validateHard(path: string, name: string, amount: string): FieldError[] {
  const errors = labelName(path, name);
  if (!name.includes('/') && !isStandardQuotaResource(name)) {
    // `storage` is a standard resource name, but not a valid quota resource.
    if (errors.length === 0 && name !== 'storage')
      errors.push(fieldInvalid(path, name, 'must be a standard resource type or fully qualified'));
    errors.push(fieldInvalid(path, name, 'must be a standard resource for quota'));
  }
  return [...errors, ...validateResourceAmount(path, name, amount, countedResources)];
}

/** Returns a lookup of the standard resources in `hard` that a scope does not support. A repeated scope gets none. */
function unsupportedResourcesIn(hard: Readonly<Record<string, string>>): (scope: string) => string[] {
  const unchecked = new Map(resourcesOfScope);
  return (scope) => {
    const fitting = unchecked.get(scope);
    if (fitting === undefined) return [];
    unchecked.delete(scope);
    return Object.keys(hard).filter((name) => isStandardQuotaResource(name) && !fitting.includes(name));
  };
}

function conflicts(path: string, value: unknown, scopes: readonly string[]): FieldError[] {
  return conflictingScopes
    .filter((pair) => pair.every((scope) => scopes.includes(scope)))
    .map(() => fieldInvalid(path, value, 'conflicting scopes'));
}

function validateScopes({ hard = {}, scopes = [] }: QuotaSpec): FieldError[] {
  const path = 'spec.scopes';
  const unsupportedResources = unsupportedResourcesIn(hard);
  return [
    ...scopes.flatMap((scope) => [
      ...(resourcesOfScope.has(scope) ? [] : [fieldInvalid(path, scopes, 'unsupported scope')]),
      ...unsupportedResources(scope).map(() => fieldInvalid(path, scopes, 'unsupported scope applied to resource')),
    ]),
    ...conflicts(path, scopes, scopes),
  ];
}

function validateScopeSelector({ hard = {}, scopeSelector }: QuotaSpec): FieldError[] {
  const path = 'spec.scopeSelector.matchExpressions';
  const requirements = scopeSelector?.matchExpressions ?? [];
  const names = requirements.map(({ scopeName = '' }) => scopeName);
  const unsupportedResources = unsupportedResourcesIn(hard);
  return [
    ...requirements.flatMap((requirement) => {
      const { scopeName = '' } = requirement;
      return [
        ...(resourcesOfScope.has(scopeName) ? [] : [fieldInvalid(`${path}.scopeName`, scopeName, 'unsupported scope')]),
        ...unsupportedResources(scopeName).map(() =>
          fieldInvalid(path, scopeSelector, 'unsupported scope applied to resource'),
        ),
        ...validateOperator(path, requirement),
      ];
    }),
    ...conflicts(path, scopeSelector, names),
  ];
}

function validateOperator(
  path: string,
  { scopeName = '', operator = '', values = [] }: ScopeRequirement,
): FieldError[] {
  const errors: FieldError[] = [];
  if (plainScopes.includes(scopeName) && operator !== 'Exists')
    errors.push(
      fieldInvalid(
        `${path}.operator`,
        operator,
        "must be 'Exist' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, ResourceQuotaScopeBestEffort, ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity",
      ),
    );
  switch (operator) {
    case 'In':
    case 'NotIn':
      if (values.length === 0)
        errors.push(
          fieldRequired(
            `${path}.values`,
            "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector",
          ),
        );
      break;
    case 'Exists':
    case 'DoesNotExist':
      if (values.length > 0)
        errors.push(
          fieldInvalid(
            `${path}.values`,
            values,
            "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector",
          ),
        );
      break;
    default:
      errors.push(fieldInvalid(`${path}.operator`, operator, 'not a valid selector operator'));
  }
  return errors;
}

function validateQuota(object: UnstructuredObject): FieldError[] {
  const spec = specOf(object);
  return [
    ...Object.entries(spec.hard ?? {}).flatMap(([name, amount]) => validateHard(`spec.hard[${name}]`, name, amount)),
    ...validateScopes(spec),
    ...validateScopeSelector(spec),
  ];
}

function requestsAboveLimits({ spec }: ResourceQuota): string[] {
  const hard = spec?.hard ?? {};
  return ['cpu', 'memory', 'storage', 'ephemeral-storage'].flatMap((name) => {
    const hasShortName = (name === 'cpu' || name === 'memory') && hard[`requests.${name}`] === undefined;
    const [requests, limits] = [hasShortName ? name : `requests.${name}`, `limits.${name}`];
    const [request, limit] = [hard[requests], hard[limits]];
    if (request === undefined || limit === undefined || parseQuantity(request).nanos <= parseQuantity(limit).nanos)
      return [];
    return `ResourceQuota ${requests} (${request}) should be less than ${limits} (${limit})`;
  });
}

export const resourceQuotaStrategy: Strategy<ResourceQuota> = {
  prepareForCreate(object) {
    object['status'] = {};
  },
  validate: validateQuota,
  validateStatusUpdate: (object) =>
    (['hard', 'used'] as const).flatMap((field) =>
      Object.entries(statusOf<QuotaStatus>(object)[field] ?? {}).flatMap(([name, amount]) =>
        validateHard(`status.${field}[${name}]`, name, amount),
      ),
    ),
  validateUpdate: (object, old) => [
    ...validateQuota(object),
    ...immutable('spec.scopes', specOf(object).scopes, specOf(old).scopes),
  ],
  warnings: (quota, old) => (old === undefined ? requestsAboveLimits(quota) : []),
};
