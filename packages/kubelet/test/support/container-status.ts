import type { ContainerStatus } from '../../src/runtime-service.ts';

/** The status of a running container named `main`. */
export function containerStatus(change: Partial<ContainerStatus> = {}): ContainerStatus {
  return {
    id: 'c1',
    podSandboxId: 's',
    metadata: { name: 'main', attempt: 0 },
    state: 'CONTAINER_RUNNING',
    createdAt: 0,
    startedAt: 0,
    finishedAt: 0,
    exitCode: 0,
    image: '',
    imageRef: '',
    reason: '',
    message: '',
    labels: {},
    annotations: {},
    logPath: '',
    ...change,
  };
}
