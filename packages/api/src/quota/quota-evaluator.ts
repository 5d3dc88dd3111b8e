/**
 * Computes the ResourceQuota usage of objects (k8s.io/kubernetes/pkg/quota/v1/evaluator/core and generic). Pods, Services,
 * PersistentVolumeClaims and ResourceClaims have dedicated evaluators. All other kinds support only object counts.
 */
import { extendedClaimOwner, isDeviceResource, resourceNamesOfClass } from '../extended-resources.ts';
import type {
  DeviceClass,
  KubeObject,
  PersistentVolumeClaim,
  Pod,
  ResourceClaim,
  ResourceQuota,
  Service,
} from '../object.ts';
import { volumeAnnotations } from '../persistent-volume.ts';
import { initAndRegularContainers } from '../pod-containers.ts';
import {
  addAmounts,
  hasPodLevelRequests,
  podLimits,
  podRequests,
  raiseAmounts,
  reservedSpec,
  type Amounts,
} from '../pod-resources.ts';
import { newQuantity, Quantity, tryParseQuantity, zeroQuantity } from '../quantity.ts';
import type { Resource } from '../resource.ts';
import { claimMatchesScope, podMatchesScope, scopesOf, type ScopeRequirement } from './quota-scopes.ts';

type GroupResource = Pick<Resource, 'group' | 'resource'>;

/** The objects that the usage of a namespace's ResourceClaims depends on. */
export interface RelatedObjects {
  deviceClass(name: string): DeviceClass | undefined;
  pod(name: string): Pod | undefined;
  /** The oldest claim for the extended resources of the pod with this UID. */
  firstExtendedClaim(podUid: string): ResourceClaim | undefined;
}

/** Implements `firstExtendedClaim`. The claims are listed on first use. */
export function firstExtendedClaimAmong(list: () => readonly ResourceClaim[]): RelatedObjects['firstExtendedClaim'] {
  const rank = ({ metadata }: ResourceClaim): string => [metadata.creationTimestamp, metadata.name].join();
  let byPod: ReadonlyMap<string | undefined, readonly ResourceClaim[]> | undefined;
  return (podUid) => {
    byPod ??= Map.groupBy(
      list().toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1)),
      (claim) => extendedClaimOwner(claim)?.uid,
    );
    return byPod.get(podUid)?.[0];
  };
}

export interface QuotaEvaluator {
  /** Whether usage can be computed from metadata alone. */
  readonly countsOnly?: boolean;
  readonly resource: GroupResource;
  /** Whether this write is subject to quota admission. */
  handles(operation: string, subresource: string): boolean;
  /** Filters quota resource names to those that this kind consumes. */
  matchingResources(names: Iterable<string>): string[];
  meets(object: KubeObject, requirement: ScopeRequirement): boolean;
  /** The object's usage. `nowMs` is needed to exclude terminating pods that are past their grace period. */
  usage(object: KubeObject, nowMs: number, related?: RelatedObjects): Map<string, Quantity>;
  /** Returns an error message if the object omits a request or limit that the `required` quota resources depend on. */
  constraintProblem?(required: readonly string[], object: KubeObject): string | undefined;
}

const one = newQuantity(1);

/** Legacy object count names, which predate the `count/` syntax. */
const plainNames: Readonly<Record<string, string>> = {
  'configmaps.': 'configmaps',
  'persistentvolumeclaims.': 'persistentvolumeclaims',
  'pods.': 'pods',
  'replicationcontrollers.': 'replicationcontrollers',
  'resourcequotas.': 'resourcequotas',
  'secrets.': 'secrets',
  'services.': 'services',
};

export function countName({ group, resource }: GroupResource): string {
  return `count/${resource}${group === '' ? '' : `.${group}`}`;
}

/** The API resource behind an object count quota name, or undefined if the name is not an object count. */
export function countedResource(name: string): GroupResource | undefined {
  if (name.startsWith('count/')) {
    const [resource = '', ...group] = name.slice('count/'.length).split('.');
    return { group: group.join('.'), resource };
  }
  return Object.values(plainNames).includes(name) ? { group: '', resource: name } : undefined;
}

export function quotaEvaluator({ group, resource }: GroupResource): QuotaEvaluator {
  const own = dedicatedEvaluators.find((each) => each.resource.group === group && each.resource.resource === resource);
  return own ?? objectCountEvaluator({ group, resource });
}

/** Handles creates, and updates of the object or of the named subresources. */
function writesOf(...subresources: readonly string[]): QuotaEvaluator['handles'] {
  return (operation, subresource) =>
    operation === 'UPDATE'
      ? subresource === '' || subresources.includes(subresource)
      : operation === 'CREATE' && subresource === '';
}

function objectCountEvaluator(resource: GroupResource): QuotaEvaluator {
  const plain = plainNames[`${resource.resource}.${resource.group}`];
  const names = new Set([countName(resource), ...(plain === undefined ? [] : [plain])]);
  return {
    resource,
    countsOnly: true,
    handles: (operation, subresource) => operation === 'CREATE' && subresource === '',
    matchingResources: (wanted) => [...wanted].filter((name) => names.has(name)),
    meets: () => false,
    usage: () => new Map([...names].map((name) => [name, one])),
  };
}

const podResources: ReadonlySet<string> = new Set([
  'count/pods',
  'pods',
  'cpu',
  'memory',
  'ephemeral-storage',
  'requests.cpu',
  'requests.memory',
  'requests.ephemeral-storage',
  'limits.cpu',
  'limits.memory',
  'limits.ephemeral-storage',
]);

/** If a quota limits one of these resources, every container must specify it explicitly. */
const explicitResources: ReadonlySet<string> = new Set([
  'cpu',
  'memory',
  'requests.cpu',
  'requests.memory',
  'limits.cpu',
  'limits.memory',
]);

const HUGE_PAGES = 'hugepages-';
const REQUESTS = 'requests.';

const limitsDeviceResource = (name: string): boolean =>
  name.startsWith(REQUESTS) && isDeviceResource(name.slice(REQUESTS.length));

function computeUsage(requests: Amounts, limits: Amounts): Map<string, Quantity> {
  const usage = new Map<string, Quantity>([['pods', one]]);
  for (const [name, amount] of requests) {
    if (name === 'cpu' || name === 'memory' || name === 'ephemeral-storage' || name.startsWith(HUGE_PAGES)) {
      usage.set(name, amount);
      usage.set(`${REQUESTS}${name}`, amount);
    } else if (isDeviceResource(name)) usage.set(`${REQUESTS}${name}`, amount);
  }
  for (const name of ['cpu', 'memory', 'ephemeral-storage']) {
    const limit = limits.get(name);
    if (limit !== undefined) usage.set(`limits.${name}`, limit);
  }
  return usage;
}

/** False for pods that are terminal or past their deletion grace period. They count only toward `count/pods`. */
function usesResources({ metadata, status }: Pod, nowMs: number): boolean {
  if (status?.phase === 'Failed' || status?.phase === 'Succeeded') return false;
  const { deletionTimestamp, deletionGracePeriodSeconds } = metadata;
  if (deletionTimestamp === undefined || deletionGracePeriodSeconds === undefined) return true;
  return nowMs <= Date.parse(deletionTimestamp) + deletionGracePeriodSeconds * 1000;
}

const podEvaluator: QuotaEvaluator = {
  resource: { group: '', resource: 'pods' },
  handles: writesOf('resize'),
  matchingResources: (names) =>
    [...names].filter(
      (name) =>
        podResources.has(name) ||
        name.startsWith(HUGE_PAGES) ||
        name.startsWith(`${REQUESTS}${HUGE_PAGES}`) ||
        limitsDeviceResource(name),
    ),
  meets: (object, requirement) => podMatchesScope(object, requirement),
  usage(object, nowMs) {
    const pod = object as Pod;
    const usage = usesResources(pod, nowMs)
      ? computeUsage(podRequests(reservedSpec(pod)), podLimits(reservedSpec(pod, 'limits')))
      : new Map<string, Quantity>();
    return usage.set('count/pods', one);
  },
  constraintProblem(required, object) {
    const wanted = required.filter((name) => explicitResources.has(name));
    const { spec } = object as Pod;
    // Pod-level resources lift the requirement, whichever of them are set.
    if (spec !== undefined && hasPodLevelRequests(spec)) return undefined;
    const missing = new Map<string, Set<string>>();
    for (const { name, resources } of initAndRegularContainers(spec)) {
      const given = computeUsage(amounts(resources?.requests), amounts(resources?.limits));
      for (const each of wanted) if (!given.has(each)) missing.set(each, (missing.get(each) ?? new Set()).add(name));
    }
    if (missing.size === 0) return undefined;
    const parts = [...missing].toSorted(([a], [b]) => (a < b ? -1 : 1));
    return `must specify ${parts.map(([name, containers]) => `${name} for: ${[...containers].toSorted().join(',')}`).join('; ')}`;
  },
};

function amounts(list: Readonly<Record<string, string>> | undefined): Map<string, Quantity> {
  return new Map(Object.keys(list ?? {}).map((name) => [name, zeroQuantity]));
}

const serviceResources: ReadonlySet<string> = new Set([
  'count/services',
  'services',
  'services.loadbalancers',
  'services.nodeports',
]);

const serviceEvaluator: QuotaEvaluator = {
  resource: { group: '', resource: 'services' },
  handles: writesOf(),
  matchingResources: (names) => [...names].filter((name) => serviceResources.has(name)),
  meets: () => false,
  usage(object) {
    const { type, ports = [], allocateLoadBalancerNodePorts } = (object as Service).spec ?? {};
    const usage = new Map([
      ['count/services', one],
      ['services', one],
      ['services.nodeports', zeroQuantity],
      ['services.loadbalancers', zeroQuantity],
    ]);
    const chosen = ports.filter(({ nodePort = 0 }) => nodePort !== 0).length;
    if (type === 'NodePort') usage.set('services.nodeports', newQuantity(ports.length));
    if (type === 'LoadBalancer') {
      usage.set('services.loadbalancers', one);
      usage.set('services.nodeports', newQuantity(allocateLoadBalancerNodePorts === false ? chosen : ports.length));
    }
    return usage;
  },
};

const CLASS_SUFFIX = '.storageclass.storage.k8s.io/';
const claimResources: ReadonlySet<string> = new Set([
  'count/persistentvolumeclaims',
  'persistentvolumeclaims',
  'requests.storage',
]);

const claimEvaluator: QuotaEvaluator = {
  resource: { group: '', resource: 'persistentvolumeclaims' },
  handles: writesOf('status'),
  matchingResources: (names) =>
    [...names].filter(
      (name) =>
        claimResources.has(name) ||
        name.endsWith(`${CLASS_SUFFIX}requests.storage`) ||
        name.endsWith(`${CLASS_SUFFIX}persistentvolumeclaims`),
    ),
  meets: claimMatchesScope,
  usage(object) {
    const { spec, metadata, status } = object as PersistentVolumeClaim;
    const usage = new Map([
      ['count/persistentvolumeclaims', one],
      ['persistentvolumeclaims', one],
    ]);
    const storageClass = metadata.annotations?.[volumeAnnotations.betaStorageClass] ?? spec?.storageClassName ?? '';
    if (storageClass !== '') usage.set(`${storageClass}${CLASS_SUFFIX}persistentvolumeclaims`, one);
    const requested = storageOf(spec?.resources?.requests);
    const allocated = storageOf(status?.allocatedResources);
    if (requested === undefined) return usage;
    // A claim whose request was lowered after a failed expansion is still charged for its allocated size.
    const storage = allocated !== undefined && allocated.compare(requested) > 0 ? allocated : requested;
    usage.set('requests.storage', storage);
    if (storageClass !== '') usage.set(`${storageClass}${CLASS_SUFFIX}requests.storage`, storage);
    return usage;
  },
};

/** Rounded up to whole bytes, because a quota's status must not have a fraction of a byte. */
function storageOf(list: Readonly<Record<string, string>> | undefined): Quantity | undefined {
  const amount = tryParseQuantity(list?.['storage'] ?? '');
  return amount && new Quantity(((amount.nanos + one.nanos - 1n) / one.nanos) * one.nanos, amount.format);
}

const DEVICES_SUFFIX = '.deviceclass.resource.k8s.io/devices';
const RESOURCE_CLAIM_COUNT = 'count/resourceclaims.resource.k8s.io';
/** The most devices that a claim can get. A request for all devices is charged this many. */
const ALLOCATED_DEVICES_MAX = 32;

/** The pod that is already charged for the claim's extended resources. Only one claim of each pod gets this credit. */
function payerOf(claim: ResourceClaim, related: RelatedObjects): Pod | undefined {
  const owner = extendedClaimOwner(claim);
  const pod = owner && related.pod(owner.name);
  if (owner === undefined || pod?.metadata.uid !== owner.uid) return undefined;
  // The pod's status may still name the deleted claim of an earlier attempt.
  const { name } = (related.firstExtendedClaim(owner.uid) ?? claim).metadata;
  return name === claim.metadata.name ? pod : undefined;
}

const resourceClaimEvaluator: QuotaEvaluator = {
  resource: { group: 'resource.k8s.io', resource: 'resourceclaims' },
  handles: writesOf(),
  matchingResources: (names) =>
    [...names].filter(
      (name) => name === RESOURCE_CLAIM_COUNT || name.endsWith(DEVICES_SUFFIX) || limitsDeviceResource(name),
    ),
  meets: () => false,
  usage(object, nowMs, related) {
    const usage = new Map([[RESOURCE_CLAIM_COUNT, one]]);
    for (const { exactly, firstAvailable = [] } of (object as ResourceClaim).spec?.devices?.requests ?? []) {
      // Any alternative may be chosen, so each class is charged its largest one.
      const largest = new Map<string, Quantity>();
      for (const { deviceClassName, allocationMode, count = 1 } of exactly === undefined ? firstAvailable : [exactly]) {
        const devices = tryParseQuantity(String(allocationMode === 'All' ? ALLOCATED_DEVICES_MAX : count));
        const extended = resourceNamesOfClass(deviceClassName, related?.deviceClass(deviceClassName)?.spec);
        const names = [deviceClassName + DEVICES_SUFFIX, ...extended.map((name) => REQUESTS + name)];
        raiseAmounts(largest, new Map(names.map((name) => [name, devices ?? zeroQuantity])));
      }
      addAmounts(usage, largest);
    }
    const payer = related && payerOf(object as ResourceClaim, related);
    for (const [name, paid] of payer === undefined ? [] : podEvaluator.usage(payer, nowMs)) {
      const rest = usage.get(name)?.add(paid.negate());
      if (rest !== undefined) usage.set(name, rest.sign > 0 ? rest : zeroQuantity);
    }
    return usage;
  },
};

/** The evaluators of the kinds that consume more than an object count. */
export const dedicatedEvaluators: readonly QuotaEvaluator[] = [
  podEvaluator,
  serviceEvaluator,
  claimEvaluator,
  resourceClaimEvaluator,
];

/** Whether a quota applies to an object: it limits a resource of that kind, and the object matches all of its scopes. */
export function quotaMatches(quota: ResourceQuota, evaluator: QuotaEvaluator, object: KubeObject): boolean {
  if (evaluator.matchingResources(Object.keys(quota.status?.hard ?? quota.spec?.hard ?? {})).length === 0) return false;
  return scopesOf(quota).every((requirement) => evaluator.meets(object, requirement));
}

/** Sums the quota usage of objects of one kind. */
export function quotaUsage(
  quota: ResourceQuota,
  evaluator: QuotaEvaluator,
  objects: Iterable<KubeObject>,
  nowMs: number,
  related?: RelatedObjects,
): Map<string, Quantity> {
  const names = evaluator.matchingResources(Object.keys(quota.spec?.hard ?? {}));
  const total = new Map<string, Quantity>(names.map((name) => [name, zeroQuantity]));
  if (names.length === 0) return total;
  const scopes = scopesOf(quota);
  for (const object of objects) {
    if (!scopes.every((requirement) => evaluator.meets(object, requirement))) continue;
    const usage = evaluator.usage(object, nowMs, related);
    for (const name of names) {
      const amount = usage.get(name);
      if (amount !== undefined) addAmounts(total, new Map([[name, amount]]));
    }
  }
  return total;
}
