/** What containers may use can change while they run (KEP-1287): what they hold, what they ask for, and the difference. */
import { longRunningContainers, parseQuantity, type Container, type Pod } from '@naru/api';
import type { Verdict } from './pod-conditions.ts';
import { allContainerStatuses, specOf } from './pod-spec.ts';

export type ResourceRequirements = NonNullable<Container['resources']>;
/** By the container's name. */
export type Allocation = ReadonlyMap<string, ResourceRequirements>;

const resizableResources = ['cpu', 'memory'] as const;

/** How far a resize has got. */
export interface ResizeProgress {
  /** What running containers still have of before, by id. */
  readonly outdated: ReadonlyMap<string, ResourceRequirements>;
  /** Why the node does not give what is asked for. */
  readonly pending: Verdict | undefined;
  /** While containers have yet to get what the node gives. */
  readonly inProgress: Verdict | undefined;
}

export const noResize: ResizeProgress = { outdated: new Map(), pending: undefined, inProgress: undefined };

export function desiredResources(pod: Pod): Allocation {
  return new Map(longRunningContainers(pod.spec).map(({ name, resources = {} }) => [name, resources]));
}

/** As the API remembers it from an earlier kubelet; a container that has not been there yet gets what it asks for. */
export function allocatedResources(pod: Pod): Allocation {
  const statuses = allContainerStatuses(pod.status);
  return new Map(
    longRunningContainers(pod.spec).map(({ name, resources = {} }) => {
      const status = statuses.find((each) => each.name === name);
      return [name, status?.containerID === undefined ? resources : (status.resources ?? {})];
    }),
  );
}

/** The pod with what it holds instead of what it asks for; the same object when that is the same. */
export function withResources<T extends Pod>(pod: T, allocated: Allocation): T {
  const isAllocated = (container: Container): boolean => {
    const own = allocated.get(container.name);
    return own === undefined || changedResources(container.resources, own).length === 0;
  };
  if (longRunningContainers(pod.spec).every(isAllocated)) return pod;
  const change = (container: Container): Container =>
    isAllocated(container) ? container : { ...container, resources: allocated.get(container.name) ?? {} };
  const spec = specOf(pod);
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

/** Whether the container is to take notice of the change by beginning anew. */
export function needsRestart(container: Container, before: ResourceRequirements): boolean {
  const changed: readonly string[] = changedResources(container.resources, before);
  return (
    container.resizePolicy?.some(
      ({ resourceName, restartPolicy }) => restartPolicy === 'RestartContainer' && changed.includes(resourceName),
    ) === true
  );
}

/** What events say of a resize, as upstream: the resources of all containers. */
export function resizeMessage(pod: Pod, what: string, error?: string): string {
  const { containers, initContainers = [] } = specOf(pod);
  const summary = (list: readonly Container[]): object[] =>
    list.map(({ name, resources = {} }) => ({ name, resources }));
  const text = JSON.stringify({
    ...(initContainers.length === 0 ? {} : { initContainers: summary(initContainers) }),
    containers: summary(containers),
    generation: pod.metadata.generation ?? 0,
    error,
  });
  return `Pod resize ${what}: ${text}`;
}
