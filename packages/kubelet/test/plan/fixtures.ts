// Pods and runtime states for the tests of the pure plans.
import type { Pod, PodSpec, PodStatus, Stored } from '@naru/api';
import type { ProbeResults } from '../../src/plan/compute-pod-actions.ts';
import { podStatus } from '../../src/plan/pod-status.ts';
import { noResize } from '../../src/plan/resize.ts';
import { sortRuntimePod, type RuntimePod } from '../../src/plan/runtime-pod.ts';
import type { ContainerStatus, PodSandbox } from '../../src/runtime-service.ts';

export const NOW = Date.UTC(2026, 0, 1, 12);

export function newPod(spec: Partial<PodSpec>, change: Partial<Pod> = {}): Stored<Pod> {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    spec: { containers: [{ name: 'main', image: 'a' }], ...spec },
    ...change,
    metadata: { name: 'p', uid: 'u', ...(change.metadata ?? { namespace: 'ns', generation: 3 }) },
  };
}

export function sandbox(state: PodSandbox['state'] = 'SANDBOX_READY', attempt = 0): PodSandbox {
  return {
    id: `s${attempt}`,
    metadata: { name: 'p', uid: 'u', namespace: 'ns', attempt },
    state,
    createdAt: NOW - 60_000,
    labels: {},
    annotations: {},
    ip: state === 'SANDBOX_READY' ? '127.2.0.1' : '',
  };
}

export type Short = [name: string, state: 'created' | 'running' | number, change?: Partial<ContainerStatus>];

/** Containers as `[name, state]`; a number is the code that it exited with. */
export function runtime(sandboxes: readonly PodSandbox[], containers: readonly Short[]): RuntimePod {
  return sortRuntimePod(
    sandboxes,
    containers.map(([name, state, change]) => ({
      id: `${name}-${change?.metadata?.attempt ?? 0}`,
      podSandboxId: 's0',
      metadata: { name, attempt: 0 },
      state: state === 'created' ? 'CONTAINER_CREATED' : state === 'running' ? 'CONTAINER_RUNNING' : 'CONTAINER_EXITED',
      createdAt: NOW - 50_000,
      startedAt: state === 'created' ? 0 : NOW - 40_000,
      finishedAt: typeof state === 'number' ? NOW - 5_000 : 0,
      exitCode: typeof state === 'number' ? state : 0,
      image: 'a',
      imageRef: 'a',
      reason: typeof state === 'number' ? (state === 0 ? 'Completed' : 'Error') : '',
      message: '',
      labels: {},
      annotations: {},
      logPath: '',
      ...change,
    })),
  );
}

export const noProbes: ProbeResults = { livenessFailed: new Set(), startupFailed: new Set(), isStarted: () => true };
export const ready = [sandbox()];

export function status(pod: Pod, state: RuntimePod, change: Partial<Parameters<typeof podStatus>[0]> = {}): PodStatus {
  return podStatus({
    pod,
    runtime: state,
    runtimeName: 'process',
    supportsRecursiveReadOnly: false,
    waiting: new Map(),
    killed: new Set(),
    resize: noResize,
    isReady: () => true,
    isStarted: () => true,
    terminationMessage: () => undefined,
    hostIPs: ['127.0.0.1'],
    nowMs: NOW,
    ...change,
  });
}

export const condition = (of: PodStatus, type: string) => of.conditions?.find((each) => each.type === type);
