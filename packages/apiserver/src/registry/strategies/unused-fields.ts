/**
 * Fields that have no effect. Those of features that are off by default in Kubernetes are dropped, as upstream. The others are
 * stored and served, but no component implements them. Both cause a warning, and so does a field that naru keeps although Kubernetes drops it.
 */
import { isJsonObject, type JsonObject, type Resource, type UnstructuredObject } from '@naru/api';

interface UnusedField {
  /** Dotted field path. `a[].b` means field `b` of each element of list `a`. */
  readonly path: string;
  readonly why: string;
  /** The feature gate that is off, if the field is dropped. */
  readonly gate?: string;
  /** Whether naru implements the field regardless of the gate. */
  readonly isKept?: boolean;
  /** Whether the object that held the dropped field is dropped too if that leaves it empty. */
  readonly dropsEmptyParent?: boolean;
}

const dropped = (path: string, gate: string): UnusedField => ({ path, gate, why: `the ${gate} feature is disabled` });

const ofPods: readonly UnusedField[] = [
  { path: 'securityContext.seLinuxChangePolicy', why: 'SELinux volume relabeling is not supported' },
  dropped('schedulingGroup', 'GenericWorkload'),
  dropped('volumes[].projected.sources[].clusterTrustBundle', 'ClusterTrustBundleProjection'),
  dropped('volumes[].projected.sources[].podCertificate', 'PodCertificateRequest'),
  ...['containers', 'initContainers', 'ephemeralContainers'].map((list) => ({
    ...dropped(`${list}[].lifecycle.stopSignal`, 'ContainerStopSignals'),
    dropsEmptyParent: true,
  })),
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
  'statefulsets.apps': [
    ...ofTemplates,
    { ...dropped('spec.updateStrategy.rollingUpdate.maxUnavailable', 'MaxUnavailableStatefulSet'), isKept: true },
  ],
  'jobs.batch': ofTemplates,
  'cronjobs.batch': below('spec.jobTemplate.spec.template.spec', ofPods),
  'leases.coordination.k8s.io': [
    dropped('spec.strategy', 'CoordinatedLeaderElection'),
    dropped('spec.preferredHolder', 'CoordinatedLeaderElection'),
  ],
  'resourceslices.resource.k8s.io': [
    dropped('spec.devices[].nodeAllocatableResourceMappings', 'DRANodeAllocatableResources'),
  ],
  'csidrivers.storage.k8s.io': [
    {
      path: 'spec.nodeAllocatableUpdatePeriodSeconds',
      why: "the kubelet reads a driver's volume limit only when it registers",
    },
  ],
};

export const hasUnusedFields = (resource: string): boolean => Object.hasOwn(unusedFields, resource);

/** One warning, such as `spec.extendedResourceName: has no effect: …`, for each unimplemented field that the object sets. */
export function unusedFieldWarnings(resource: string, object: UnstructuredObject): string[] {
  return (unusedFields[resource] ?? [])
    .filter(({ gate }) => gate === undefined)
    .flatMap((field) => placesOf(object, field.path.split('.')).map((place) => warningOf(place, field)));
}

/**
 * Deletes the fields of disabled features from an object that is being written, and returns a warning for each. A field that the
 * stored object uses is kept, so that an update does not change it.
 */
export function dropDisabledFields(
  { group, resource }: Resource,
  objects: { readonly object: UnstructuredObject; readonly old?: UnstructuredObject },
  enabledGates: readonly string[] = [],
): string[] {
  const key = group === '' ? resource : `${resource}.${group}`;
  return (hasUnusedFields(key) ? (unusedFields[key] ?? []) : []).flatMap((field) => {
    if (field.gate === undefined) return [];
    const steps = field.path.split('.');
    const places = placesOf(objects.object, steps);
    if (places.length === 0 || placesOf(objects.old, steps).length > 0) return [];
    if (field.isKept === true || enabledGates.includes(field.gate))
      return places.map(
        ({ path }) => `${path}: not portable: Kubernetes drops this field unless ${field.gate} is enabled`,
      );
    for (const { parent, name } of places) delete parent[name];
    if (field.dropsEmptyParent === true) {
      const emptied = new Set<unknown>(
        places.map(({ parent }) => parent).filter((each) => Object.keys(each).length === 0),
      );
      for (const { parent, name } of placesOf(objects.object, steps.slice(0, -1)))
        if (emptied.has(parent[name])) delete parent[name];
    }
    return places.map((place) => warningOf(place, field));
  });
}

interface Place {
  readonly path: string;
  readonly parent: JsonObject;
  readonly name: string;
}

const warningOf = ({ path }: Place, { why }: UnusedField): string => `${path}: has no effect: ${why}`;

/** Expands a path pattern to the fields that the object sets. */
function placesOf(parent: unknown, [step = '', ...rest]: readonly string[], at = ''): readonly Place[] {
  if (!isJsonObject(parent)) return [];
  const name = step.endsWith('[]') ? step.slice(0, -2) : step;
  const found = parent[name];
  if (found === undefined) return [];
  const path = at === '' ? name : `${at}.${name}`;
  if (rest.length === 0) return [{ path, parent, name }];
  if (name === step) return placesOf(found, rest, path);
  return Array.isArray(found) ? found.flatMap((each, i) => placesOf(each, rest, `${path}[${i}]`)) : [];
}
