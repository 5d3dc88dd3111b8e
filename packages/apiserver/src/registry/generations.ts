/** Determines which kinds maintain `metadata.generation`. */
import { isBuiltIn, type Resource } from '@naru/api';

const generationGroups: ReadonlySet<string> = new Set([
  'admissionregistration.k8s.io',
  'apiextensions.k8s.io',
  'apps',
  'autoscaling',
  'batch',
  'flowcontrol.apiserver.k8s.io',
  'networking.k8s.io',
  'policy',
  'scheduling.k8s.io',
]);
const generationResources: ReadonlySet<string> = new Set([
  'deviceclasses',
  'devicetaintrules',
  'endpointslices',
  'pods',
  'podtemplates',
  'replicationcontrollers',
  'resourceslices',
]);

/** Resources without a generation, although their group is in `generationGroups`. */
const withoutGeneration: ReadonlySet<string> = new Set(['controllerrevisions', 'ipaddresses', 'servicecidrs']);

/** Whether the kind's objects have metadata.generation. */
export function tracksGeneration(kind: Resource): boolean {
  if (!isBuiltIn(kind)) return true;
  const { group, resource } = kind;
  if (withoutGeneration.has(resource)) return false;
  return generationGroups.has(group) || generationResources.has(resource);
}
