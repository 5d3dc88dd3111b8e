import { basename, join } from 'node:path';
import { namespaceOf, type Pod, type Stored } from '@naru/api';

/** The default pod log directory, in the kubelet's root directory. */
export const POD_LOGS_DIRECTORY = 'pod-logs';

/** Where log collectors look for logs. */
export const standardLogDirectories = { pods: '/var/log/pods', links: '/var/log/containers' } as const;

export interface LogLocation {
  readonly rootDir: string;
  /** `--pod-logs-dir`. Default: `pod-logs` in `rootDir`. */
  readonly podLogsDir?: string | undefined;
}

export interface LogDirectories {
  /** Holds `POD/CONTAINER/ATTEMPT.log`. */
  readonly pods: string;
  /** Holds a symbolic link to each container's log. */
  readonly links: string;
  /** Whether pods find the two directories at the standard paths instead of their actual ones. */
  readonly isRedirected: boolean;
}

export function logDirectories({ rootDir, podLogsDir }: LogLocation): LogDirectories {
  if (podLogsDir !== undefined) return { pods: podLogsDir, links: standardLogDirectories.links, isRedirected: false };
  return { pods: join(rootDir, POD_LOGS_DIRECTORY), links: join(rootDir, 'container-logs'), isRedirected: true };
}

export const FILE_NAME_LENGTH_MAX = 255;

/** `NAMESPACE_NAME_UID`, with the name truncated if that would be too long for a file name. */
export function podLogDir(podLogsDir: string, pod: Stored<Pod>): string {
  const { name, uid } = pod.metadata;
  const prefix = `${namespaceOf(pod)}_${name}`.slice(0, FILE_NAME_LENGTH_MAX - uid.length - 1);
  return `${podLogsDir}/${prefix}_${uid}`;
}

/**
 * The current path of an exited container's log. The runtime reports the path that the container was created with, which is stale
 * if the kubelet's root directory has since been moved or copied.
 */
export function presentLogPath(recorded: string, podLogsDir: string): string {
  const [directory, ...below] = recorded.split('/').slice(-4);
  return directory === basename(podLogsDir) ? join(podLogsDir, ...below) : recorded;
}
