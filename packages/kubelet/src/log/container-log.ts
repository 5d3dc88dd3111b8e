import { existsSync } from 'node:fs';
import type { PodStatus } from '@naru/api';
import { ignoreNotFound } from '../errors.ts';
import { logContainerId } from '../plan/log-container.ts';
import { allContainerStatuses } from '../plan/pod-spec.ts';
import { labels, type RuntimeService } from '../runtime-service.ts';

export interface ContainerLog {
  /** '' if the container writes no log. */
  readonly path: string;
  /** Whether the log may still grow. */
  readonly isRunning: () => Promise<boolean>;
}

interface LogRequest {
  readonly pod: { readonly name: string; readonly uid: string; readonly status: PodStatus };
  readonly container: string;
  readonly previous: boolean;
}

/** Resolves with a container's log file, or with the HTTP status and message of the refusal. */
export type FindContainerLog = (
  request: LogRequest,
) => Promise<ContainerLog | { readonly status: number; readonly message: string }>;

export async function findContainerLog(
  runtime: RuntimeService,
  { pod, container, previous }: LogRequest,
): ReturnType<FindContainerLog> {
  const reported = allContainerStatuses(pod.status).find(({ name }) => name === container);
  if (reported === undefined) return { status: 400, message: `container ${container} not found in pod ${pod.name}` };
  const found = logContainerId(reported, { pod: pod.name, previous });
  if ('message' in found) return { status: 400, message: found.message };
  const status = await ignoreNotFound(runtime.containerStatus(found.id));
  if (status?.labels[labels.podUid] !== pod.uid)
    return { status: 400, message: `unable to retrieve container logs for ${found.id}` };
  return {
    // A runtime need not create the log of a container that fails to start.
    path: status.startedAt === 0 && !existsSync(status.logPath) ? '' : status.logPath,
    isRunning: async () => {
      const now = await runtime.containerStatus(status.id).catch(() => undefined);
      return now?.state === 'CONTAINER_RUNNING';
    },
  };
}
