import { isSidecar, type Container, type Pod, type Stored } from '@naru/api';
import { annotations, type ContainerStatus, type PodSandbox } from '../runtime-service.ts';
import { specOf } from './pod-spec.ts';

/** The annotation from which `restoredPod` recognizes a sidecar and its position among the init containers. */
export function sidecarAnnotation(pod: Stored<Pod>, container: Container): Record<string, string> {
  const index = specOf(pod).initContainers?.findIndex(({ name }) => name === container.name) ?? -1;
  return index >= 0 && isSidecar(container) ? { [annotations.sidecarIndex]: String(index) } : {};
}

/** Reconstructs enough of a pod from the runtime's annotations to terminate it, when the API server cannot supply the pod. */
export function restoredPod({ metadata }: PodSandbox, containers: readonly ContainerStatus[]): Stored<Pod> {
  const { name, namespace, uid } = metadata;
  const byName = new Map<string, Container>();
  const sidecarIndexes = new Map<string, number>();
  let grace = 0;
  for (const { metadata: of, image, annotations: kept } of containers) {
    grace = Math.max(grace, Number(kept[annotations.podTerminationGracePeriod] ?? 30));
    if (byName.has(of.name)) continue;
    const preStop = kept[annotations.preStopHandler];
    const ports = kept[annotations.containerPorts];
    const index = kept[annotations.sidecarIndex];
    if (index !== undefined) sidecarIndexes.set(of.name, Number(index));
    byName.set(of.name, {
      name: of.name,
      image,
      ...(index === undefined ? {} : { restartPolicy: 'Always' }),
      ...(preStop === undefined ? {} : { lifecycle: { preStop: JSON.parse(preStop) as object } }),
      ...(ports === undefined ? {} : { ports: JSON.parse(ports) as NonNullable<Container['ports']> }),
    });
  }
  const indexOf = ({ name: of }: Container): number => sidecarIndexes.get(of) ?? 0;
  const all = [...byName.values()];
  const initContainers = all.filter(isSidecar).toSorted((a, b) => indexOf(a) - indexOf(b));
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace, uid },
    spec: { initContainers, containers: all.filter((each) => !isSidecar(each)), terminationGracePeriodSeconds: grace },
  };
}
