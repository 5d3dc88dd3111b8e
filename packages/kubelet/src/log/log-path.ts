import { basename, join } from 'node:path';
import { namespaceOf, type Pod, type Stored } from '@naru/api';

/** The subdirectory of the kubelet's root directory that holds `POD/CONTAINER/ATTEMPT.log`. */
export const POD_LOGS_DIRECTORY = 'pod-logs';

export function podLogDir(podLogsDir: string, pod: Stored<Pod>): string {
  return `${podLogsDir}/${namespaceOf(pod)}_${pod.metadata.name}_${pod.metadata.uid}`;
}

/**
 * The current path of an exited container's log. The runtime reports the path that the container was created with, which is stale
 * if the kubelet's root directory has since been moved or copied.
 */
export function presentLogPath(recorded: string, podLogsDir: string): string {
  const [directory, ...below] = recorded.split('/').slice(-4);
  return directory === basename(podLogsDir) ? join(podLogsDir, ...below) : recorded;
}
