import type { ContainerStatus, PodSandbox } from '../runtime-service.ts';
import { findNamed } from './name-index.ts';

/** A pod's sandboxes and containers in the runtime, newest first. */
export interface RuntimePod {
  readonly sandboxes: readonly PodSandbox[];
  readonly containers: readonly ContainerStatus[];
}

export function sortRuntimePod(sandboxes: readonly PodSandbox[], containers: readonly ContainerStatus[]): RuntimePod {
  return {
    sandboxes: [...sandboxes].sort((a, b) => b.metadata.attempt - a.metadata.attempt || b.createdAt - a.createdAt),
    containers: [...containers].sort((a, b) => b.metadata.attempt - a.metadata.attempt || b.createdAt - a.createdAt),
  };
}

export function readySandbox(runtime: RuntimePod): PodSandbox | undefined {
  const [newest] = runtime.sandboxes;
  return newest?.state === 'SANDBOX_READY' ? newest : undefined;
}

/** The newest container with this name, in any of the pod's sandboxes. */
export function newestContainer(runtime: RuntimePod, name: string): ContainerStatus | undefined {
  return findNamed(runtime.containers, name);
}

export function isRunning(status: ContainerStatus | undefined): boolean {
  return status?.state === 'CONTAINER_RUNNING';
}

export function hasExited(status: ContainerStatus | undefined): boolean {
  return status?.state === 'CONTAINER_EXITED';
}
