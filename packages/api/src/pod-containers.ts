/** The containers of a pod. The specs are partial because admission sees them before validation. */
import type { Container, PodSpec } from './object.ts';

/** Init and regular containers, in this order: those that can have resources and ports. */
export function initAndRegularContainers(spec: Partial<PodSpec> | undefined): Container[] {
  return [...(spec?.initContainers ?? []), ...(spec?.containers ?? [])];
}

/** Init, regular and ephemeral containers, in this order. */
export function allContainers(spec: Partial<PodSpec> | undefined): Container[] {
  return [...initAndRegularContainers(spec), ...(spec?.ephemeralContainers ?? [])];
}

/** Whether an init container keeps running alongside the regular containers. */
export function isSidecar({ restartPolicy }: Pick<Container, 'restartPolicy'>): boolean {
  return restartPolicy === 'Always';
}

/** Regular containers, then sidecars: those that run for the pod's whole life. */
export function longRunningContainers(spec: Partial<PodSpec> | undefined): Container[] {
  return [...(spec?.containers ?? []), ...(spec?.initContainers ?? []).filter(isSidecar)];
}
