import {
  allContainers,
  fnv32a,
  type Container,
  type ContainerStatus,
  type Pod,
  type PodSpec,
  type PodStatus,
  type Volume,
} from '@naru/api';
import { findNamed } from './name-index.ts';

export function specOf(pod: Pod): PodSpec {
  return pod.spec ?? { containers: [] };
}

/** The volumes that a container mounts or uses as a device; the kubelet ignores the others. An ephemeral container can add some. */
export function usedVolumesOf({ spec }: Pod): readonly Volume[] {
  const uses = allContainers(spec).flatMap(({ volumeMounts = [], volumeDevices = [] }) => [
    ...volumeMounts,
    ...volumeDevices,
  ]);
  const names = new Set(uses.map(({ name }) => name));
  return spec?.volumes?.filter(({ name }) => names.has(name)) ?? [];
}

export function allContainerStatuses(status: PodStatus | undefined): readonly ContainerStatus[] {
  const { initContainerStatuses = [], containerStatuses = [], ephemeralContainerStatuses = [] } = status ?? {};
  return [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses];
}

export function findContainer({ spec }: Pod, name: string): Container | undefined {
  return (
    findNamed(spec?.initContainers, name) ??
    findNamed(spec?.containers, name) ??
    findNamed(spec?.ephemeralContainers, name)
  );
}

export function findContainerStatus({ status }: Pod, name: string): ContainerStatus | undefined {
  return (
    findNamed(status?.initContainerStatuses, name) ??
    findNamed(status?.containerStatuses, name) ??
    findNamed(status?.ephemeralContainerStatuses, name)
  );
}

/** Whether the name belongs to an ephemeral container (`kubectl debug`), which is never restarted. */
export function isEphemeral(pod: Pod, name: string): boolean {
  return findNamed(specOf(pod).ephemeralContainers, name) !== undefined;
}

export function isInitContainer(pod: Pod, name: string): boolean {
  return findNamed(specOf(pod).initContainers, name) !== undefined;
}

/** A hash that changes when the container must be recreated. It covers only the name and the image. */
export function containerHash(container: Container): string {
  return fnv32a(JSON.stringify([container.name, container.image ?? ''])).toString(16);
}

/** A pod's termination grace period in seconds, at least 1. `override` can only shorten it. */
export function gracePeriodSeconds(pod: Pod, override?: number): number {
  let seconds = pod.metadata.deletionGracePeriodSeconds ?? specOf(pod).terminationGracePeriodSeconds ?? 30;
  if (pod.metadata.deletionTimestamp === undefined) seconds = specOf(pod).terminationGracePeriodSeconds ?? 30;
  if (override !== undefined && override < seconds) seconds = override;
  return Math.max(1, seconds);
}
