import {
  initAndRegularContainers,
  matchingRestartRule,
  restartPolicyOf,
  restartsAfterExit,
  type Container,
  type Pod,
} from '@naru/api';
import type { ContainerStatus } from '../runtime-service.ts';
import { hasExited, isRunning, type RuntimePod } from './runtime-pod.ts';
import { allNamed } from './name-index.ts';
import { findContainerStatus } from './pod-spec.ts';

type RestartRule = NonNullable<Container['restartPolicyRules']>[number];

/** Whether a container that was killed for a failed probe is restarted. Its exit code is irrelevant in that case. */
export function isRestartable(pod: Pod, container: Container): boolean {
  return restartPolicyOf(pod.spec, container) !== 'Never' || container.restartPolicyRules?.some(isRestart) === true;
}

const isRestart = ({ action }: RestartRule): boolean => action === 'Restart';

/** The ids of the containers that the kubelet has killed in order to restart them. */
export type KilledContainers = ReadonlySet<string>;

/** Whether a container must be started or restarted. A kill by the kubelet takes precedence over the exit code. */
export function shouldRestart(
  pod: Pod,
  container: Container,
  facts: { readonly status: ContainerStatus | undefined; readonly killed: KilledContainers },
): boolean {
  const { status, killed } = facts;
  if (pod.metadata.deletionTimestamp !== undefined) return false;
  if (status === undefined) return true;
  if (isRunning(status)) return false;
  return !hasExited(status) || killed.has(status.id) || restartsAfterExit(pod.spec, container, status.exitCode);
}

/** Whether a container that the runtime has no record of is restarted. Uses the exit code in the API status, or else 137. */
export function restartsWhenLost(pod: Pod, container: Container): boolean {
  const status = findContainerStatus(pod, container.name);
  const exitCode = status?.state?.terminated?.exitCode ?? 137;
  return restartsAfterExit(pod.spec, container, exitCode);
}

/** Whether containers created before the last RestartAllContainers action are still running. */
export function isRestartingAll(pod: Pod, runtime: RuntimePod): boolean {
  const began = lastRestartAllAt(pod, runtime);
  return runtime.containers.some((status) => isRunning(status) && status.createdAt < began);
}

/**
 * When a container last exited with a code that matches a RestartAllContainers rule; -Infinity if none has. Containers created
 * before that time belong to an earlier round, and must be replaced.
 */
export function lastRestartAllAt(pod: Pod, runtime: RuntimePod): number {
  const ends = initAndRegularContainers(pod.spec).flatMap((container) =>
    allNamed(runtime.containers, container.name)
      .filter(hasExited)
      .filter(({ exitCode }) => matchingRestartRule(container, exitCode)?.action === 'RestartAllContainers')
      .map(({ finishedAt }) => finishedAt),
  );
  return Math.max(-Infinity, ...ends);
}
