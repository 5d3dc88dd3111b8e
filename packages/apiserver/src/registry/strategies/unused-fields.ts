/**
 * Warnings for fields that are stored and served, but that no component implements. Remove a field from this file when it is
 * implemented.
 */
import { isJsonObject, type UnstructuredObject } from '@naru/api';

interface UnusedField {
  /** Dotted field path. `a[].b` means field `b` of each element of list `a`. */
  readonly path: string;
  readonly why: string;
}

const ofPods: readonly UnusedField[] = [
  {
    path: 'resourceClaims',
    why: 'dynamic resource allocation is not supported, so the pod stays Pending while a claim is unallocated',
  },
  { path: 'schedulingGroup', why: 'gang scheduling is not supported' },
  { path: 'securityContext.seLinuxChangePolicy', why: 'SELinux volume relabeling is not supported' },
  {
    path: 'volumes[].projected.sources[].clusterTrustBundle',
    why: 'this source is not supported, so its file will be missing',
  },
  {
    path: 'volumes[].projected.sources[].podCertificate',
    why: 'this source is not supported, so its file will be missing',
  },
];

const below = (prefix: string, fields: readonly UnusedField[]): readonly UnusedField[] =>
  fields.map((field) => ({ ...field, path: `${prefix}.${field.path}` }));
const ofTemplates = below('spec.template.spec', ofPods);

/** Keyed by `resource.group`, or by the resource alone for the core group. */
const unusedFields: Readonly<Record<string, readonly UnusedField[]>> = {
  pods: below('spec', ofPods),
  podtemplates: below('template.spec', ofPods),
  replicationcontrollers: ofTemplates,
  'deployments.apps': ofTemplates,
  'replicasets.apps': ofTemplates,
  'daemonsets.apps': ofTemplates,
  'statefulsets.apps': ofTemplates,
  'jobs.batch': ofTemplates,
  'cronjobs.batch': below('spec.jobTemplate.spec.template.spec', ofPods),
};

export const hasUnusedFields = (resource: string): boolean => Object.hasOwn(unusedFields, resource);

/** One warning, such as `spec.schedulingGroup: has no effect: …`, for each unimplemented field that the object sets. */
export function unusedFieldWarnings(resource: string, object: UnstructuredObject): string[] {
  return (unusedFields[resource] ?? []).flatMap(({ path, why }) =>
    placesOf(object, path.split('.'), '').map((place) => `${place}: has no effect: ${why}`),
  );
}

/** Expands a path pattern to the concrete field paths at which the object has a non-empty value. */
function placesOf(value: unknown, [step, ...rest]: readonly string[], at: string): readonly string[] {
  if (step === undefined) return isGiven(value) ? [at] : [];
  if (!isJsonObject(value)) return [];
  const name = step.replace(/\[\]$/u, '');
  const found = Object.hasOwn(value, name) ? value[name] : undefined;
  const path = at === '' ? name : `${at}.${name}`;
  if (name === step) return placesOf(found, rest, path);
  return Array.isArray(found) ? found.flatMap((each, i) => placesOf(each, rest, `${path}[${i}]`)) : [];
}

/** Empty values count as unset. */
const isGiven = (value: unknown): boolean =>
  value !== undefined && value !== null && value !== '' && (typeof value !== 'object' || Object.keys(value).length > 0);
