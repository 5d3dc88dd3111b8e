import type { Pod, Resource, UnstructuredObject } from '@naru/api';

type PodTemplate = Pick<Pod, 'spec'> & { readonly metadata?: { readonly annotations?: Record<string, string> } };

/** Workload resources, and the path of their pod template. */
const templatePaths: Readonly<Record<string, readonly string[]>> = {
  'cronjobs.batch': ['spec', 'jobTemplate', 'spec', 'template'],
  'daemonsets.apps': ['spec', 'template'],
  'deployments.apps': ['spec', 'template'],
  'jobs.batch': ['spec', 'template'],
  'podtemplates.': ['template'],
  'replicasets.apps': ['spec', 'template'],
  'replicationcontrollers.': ['spec', 'template'],
  'statefulsets.apps': ['spec', 'template'],
};

const pathOf = ({ resource, group }: Resource): readonly string[] | undefined => templatePaths[`${resource}.${group}`];

export const hasPodTemplate = (resource: Resource): boolean => pathOf(resource) !== undefined;

export const podSpecPathOf = (resource: Resource): string => [...(pathOf(resource) ?? []), 'spec'].join('.');

/** A workload's pod template. A pod is its own template. */
export function podTemplateOf(resource: Resource, object: UnstructuredObject | undefined): PodTemplate | undefined {
  let at: unknown = object;
  for (const field of pathOf(resource) ?? []) at = (at as Readonly<Record<string, unknown>> | undefined)?.[field];
  return at as PodTemplate | undefined;
}
