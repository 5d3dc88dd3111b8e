import {
  formatAmounts,
  limitRanges,
  parseQuantity,
  podLimits,
  podRequests,
  type Container,
  type LimitRange,
  type PersistentVolumeClaim,
  type Pod,
  type PodSpec,
} from '@naru/api';
import type { AdmissionAttributes, AdmissionPlugin } from '../registry/admission.ts';
import { isResource, refuse } from './refusal.ts';

type Limit = NonNullable<LimitRange['spec']>['limits'][number];
type Resources = Readonly<Record<string, string>>;

/** Applies the defaults of a namespace's LimitRanges to containers, and enforces their bounds on containers, pods and PVCs. */
export const limitRanger: AdmissionPlugin = {
  name: 'LimitRanger',
  handles(operation, resource, subresource) {
    if (isResource(resource, '', 'pods'))
      return (operation === 'CREATE' && subresource === '') || (operation === 'UPDATE' && subresource === 'resize');
    const isWritten = operation === 'CREATE' || operation === 'UPDATE';
    return isWritten && subresource === '' && isResource(resource, '', 'persistentvolumeclaims');
  },
  admit({ object, namespace, resource }, store) {
    if (resource.resource !== 'pods') return;
    const pod = object as Pod | undefined;
    const spec = pod?.spec;
    if (pod === undefined || spec === undefined) return;
    for (const limitRange of store.list(limitRanges, namespace)) {
      const limit = (limitRange.spec?.limits ?? []).find(({ type }) => type === 'Container');
      if (limit === undefined) continue;
      const limits = limit.default ?? {};
      const requests = limit.defaultRequest ?? {};
      const set = [
        ...(spec.containers ?? []).flatMap((each) => setDefaults(each, limits, requests, 'container')),
        ...(spec.initContainers ?? []).flatMap((each) => setDefaults(each, limits, requests, 'init container')),
      ];
      if (set.length > 0)
        ((pod.metadata ??= {}).annotations ??= {})['kubernetes.io/limit-ranger'] =
          `LimitRanger plugin set: ${set.join('; ')}`;
    }
  },
  validate(attributes, store) {
    // A terminating object must be able to lose its finalizers, even if it violates a LimitRange that is newer than it.
    if (attributes.oldObject?.metadata.deletionTimestamp !== undefined) return;
    const problems = store
      .list(limitRanges, attributes.namespace)
      .flatMap(({ spec }) => spec?.limits ?? [])
      .flatMap((limit) => problemsOf(attributes, limit));
    if (problems.length > 0)
      throw refuse(attributes, problems.length === 1 ? (problems[0] ?? '') : `[${problems.join(', ')}]`);
  },
};

/** Applies default requests and limits. Returns descriptions of them for the `kubernetes.io/limit-ranger` annotation. */
function setDefaults(container: Container, limits: Resources, requests: Resources, role: string): string[] {
  container.resources ??= {};
  const given = { request: container.resources.requests ?? {}, limit: container.resources.limits ?? {} };
  const { resources } = container;
  // If the container sets a limit but no request, the request defaults to that limit rather than to `defaultRequest`.
  const implied = { ...requests, ...resources.limits };
  if (Object.keys(limits).length > 0) resources.limits = { ...limits, ...resources.limits };
  if (Object.keys(implied).length > 0) {
    const defaulted = Object.fromEntries(Object.keys(requests).map((name) => [name, implied[name] ?? '0']));
    resources.requests = { ...defaulted, ...resources.requests };
  }
  const set = { request: resources.requests ?? {}, limit: resources.limits ?? {} };
  return (['request', 'limit'] as const).flatMap((what) => {
    const names = Object.keys(set[what]).filter((name) => !Object.hasOwn(given[what], name));
    return names.length === 0 ? [] : [`${names.toSorted().join(', ')} ${what} for ${role} ${container.name}`];
  });
}

/** The requests and limits that a LimitRange item of this type restricts. */
function subjectsOf(resource: string, object: unknown, type: string): readonly NonNullable<Container['resources']>[] {
  if (resource === 'persistentvolumeclaims')
    return type === 'PersistentVolumeClaim'
      ? [{ requests: (object as PersistentVolumeClaim).spec?.resources?.requests ?? {} }]
      : [];
  const { spec } = object as Pod;
  if (spec === undefined) return [];
  switch (type) {
    case 'Container':
      return [...(spec.containers ?? []), ...(spec.initContainers ?? [])].map(({ resources = {} }) => resources);
    case 'Pod':
      return [
        {
          requests: formatAmounts(podRequests(withoutOverhead(spec))),
          limits: formatAmounts(podLimits(withoutOverhead(spec))),
        },
      ];
    default:
      return [];
  }
}

/** An update is checked only for the resources that it changes, since the object may be older than the LimitRange. */
function problemsOf({ resource: { resource }, object, oldObject }: AdmissionAttributes, limit: Limit): string[] {
  const before = oldObject === undefined ? [] : subjectsOf(resource, oldObject, limit.type);
  return subjectsOf(resource, object, limit.type).flatMap(({ requests = {}, limits = {} }, i) => {
    const old = before[i];
    const isChanged = (name: string): boolean =>
      old === undefined || requests[name] !== old.requests?.[name] || limits[name] !== old.limits?.[name];
    return check(limit, requests, limits, isChanged);
  });
}

function withoutOverhead({ overhead: _overhead, ...spec }: PodSpec): PodSpec {
  return spec;
}

function check(limit: Limit, requests: Resources, limits: Resources, isChanged: (name: string) => boolean): string[] {
  const { type } = limit;
  const changed = (bounds: Resources = {}) => Object.entries(bounds).filter(([name]) => isChanged(name));
  const problems: string[] = [];
  for (const [name, min] of changed(limit.min)) {
    const text = requests[name];
    const base = `minimum ${name} usage per ${type} is ${min}`;
    if (text === undefined) problems.push(`${base}.  No request is specified`);
    else if (parseQuantity(text).compare(parseQuantity(min)) < 0) problems.push(`${base}, but request is ${text}`);
  }
  for (const [name, max] of changed(limit.max)) {
    const isClaim = type === 'PersistentVolumeClaim';
    const text = isClaim ? requests[name] : limits[name];
    const word = isClaim ? 'request' : 'limit';
    const base = `maximum ${name} usage per ${type} is ${max}`;
    if (text === undefined) problems.push(`${base}.  No ${word} is specified`);
    else if (parseQuantity(text).compare(parseQuantity(max)) > 0) problems.push(`${base}, but ${word} is ${text}`);
  }
  for (const [name, ratio] of changed(limit.maxLimitRequestRatio)) {
    const problem = ratioProblem(
      `${name} max limit to request ratio per ${type} is ${ratio}`,
      ratio,
      requests[name],
      limits[name],
    );
    if (problem !== undefined) problems.push(problem);
  }
  return problems;
}

function ratioProblem(base: string, ratio: string, request = '0', limit = '0'): string | undefined {
  const [low, high] = [parseQuantity(request).toNumber(), parseQuantity(limit).toNumber()];
  if (low === 0) return `${base}, but no request is specified or request is 0`;
  if (high === 0) return `${base}, but no limit is specified or limit is 0`;
  const observed = high / low;
  return observed > parseQuantity(ratio).toNumber()
    ? `${base}, but provided ratio is ${observed.toFixed(6)}`
    : undefined;
}
