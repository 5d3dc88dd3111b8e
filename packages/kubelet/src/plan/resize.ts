/** In-place pod resize (KEP-1287): compares the desired and the allocated resources of a pod and its containers. */
import { initAndRegularContainers, parseQuantity, type Container, type Pod } from '@naru/api';
import type { Verdict } from './pod-conditions.ts';
import { allContainerStatuses, specOf } from './pod-spec.ts';
import { findNamed } from './name-index.ts';

export type ResourceRequirements = NonNullable<Container['resources']>;
/** Resources by container name. The pod-level resources have the name `POD_LEVEL`. */
export type Allocation = ReadonlyMap<string, ResourceRequirements>;

export const POD_LEVEL = '';

const resizableResources = ['cpu', 'memory'] as const;

export interface ResizeProgress {
  /** The old resources of running containers that have not been resized yet, by container id. */
  readonly outdated: ReadonlyMap<string, ResourceRequirements>;
  /** The old pod-level resources, until the pod's cgroup has been resized. */
  readonly outdatedPod?: ResourceRequirements | undefined;
  /** The PodResizePending condition: why the node cannot allocate the desired resources. */
  readonly pending: Verdict | undefined;
  /** The PodResizeInProgress condition: the resources are allocated, but not yet applied to all containers. */
  readonly inProgress: Verdict | undefined;
}

export const noResize: ResizeProgress = { outdated: new Map(), pending: undefined, inProgress: undefined };

export function desiredResources(pod: Pod): Allocation {
  return new Map(initAndRegularContainers(pod.spec).map(({ name, resources = {} }) => [name, resources])).set(
    POD_LEVEL,
    specOf(pod).resources ?? {},
  );
}

/** Recovers the allocation from the pod's status. A container that has not been created yet gets the resources in its spec. */
export function allocatedResources(pod: Pod): Allocation {
  const statuses = allContainerStatuses(pod.status);
  return new Map(
    initAndRegularContainers(pod.spec).map(({ name, resources = {} }) => {
      const status = findNamed(statuses, name);
      return [name, status?.containerID === undefined ? resources : (status.resources ?? {})];
    }),
  ).set(POD_LEVEL, pod.status?.resources ?? specOf(pod).resources ?? {});
}

/** The pod with its allocated resources in place of the desired ones. Returns the same object if they are equal. */
export function withResources<T extends Pod>(pod: T, allocated: Allocation): T {
  const isAllocated = (container: Container): boolean => {
    const own = allocated.get(container.name);
    return own === undefined || changedResources(container.resources, own).length === 0;
  };
  const ofPod = allocated.get(POD_LEVEL) ?? {};
  const isPodAllocated = changedResources(pod.spec?.resources, ofPod).length === 0;
  if (isPodAllocated && initAndRegularContainers(pod.spec).every(isAllocated)) return pod;
  const change = (container: Container): Container =>
    isAllocated(container) ? container : { ...container, resources: allocated.get(container.name) ?? {} };
  const spec = { ...specOf(pod) };
  if (!isPodAllocated) spec.resources = ofPod;
  // Even empty pod-level resources would determine the QoS class.
  if (!isPodAllocated && Object.keys(ofPod).length === 0) delete spec.resources;
  const initContainers = spec.initContainers?.map(change);
  return {
    ...pod,
    spec: {
      ...spec,
      containers: spec.containers.map(change),
      ...(initContainers === undefined ? {} : { initContainers }),
    },
  };
}

export function changedResources(
  now: ResourceRequirements = {},
  before: ResourceRequirements = {},
): readonly (typeof resizableResources)[number][] {
  if (now === before) return [];
  return resizableResources.filter((name) =>
    (['requests', 'limits'] as const).some((part) => !isSame(now[part]?.[name], before[part]?.[name])),
  );
}

function isSame(a: string | undefined, b: string | undefined): boolean {
  if (a === b) return true;
  return a !== undefined && b !== undefined && parseQuantity(a).equals(parseQuantity(b));
}

/** Whether the container's resizePolicy requires a restart for a resource that has changed. */
export function needsRestart(container: Container, before: ResourceRequirements): boolean {
  const changed: readonly string[] = changedResources(container.resources, before);
  return (
    container.resizePolicy?.some(
      ({ resourceName, restartPolicy }) => restartPolicy === 'RestartContainer' && changed.includes(resourceName),
    ) === true
  );
}

/** The message of a resize event, which lists the resources of all containers, as upstream. */
export function resizeMessage(pod: Pod, what: string, error?: string): string {
  const { containers, initContainers = [], resources: ofPod } = specOf(pod);
  const summary = (list: readonly Container[]): object[] =>
    list.map(({ name, resources = {} }) => ({ name, resources }));
  const text = JSON.stringify({
    ...(initContainers.length === 0 ? {} : { initContainers: summary(initContainers) }),
    containers: summary(containers),
    resources: ofPod,
    generation: pod.metadata.generation ?? 0,
    error,
  });
  return `Pod resize ${what}: ${text}`;
}
