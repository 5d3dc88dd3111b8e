import { initAndRegularContainers, type Container, type Pod } from '@naru/api';
import type { ContainerStatus } from '../runtime-service.ts';
import { specOf } from './pod-spec.ts';
import { hasExited, isRunning, type RuntimePod } from './runtime-pod.ts';

type RestartRule = NonNullable<Container['restartPolicyRules']>[number];

/** The first of a container's rules that an exit code fulfils. */
function matchingRule(container: Container, exitCode: number): RestartRule | undefined {
  return container.restartPolicyRules?.find(({ exitCodes }) => {
    if (exitCodes === undefined) return false;
    const isListed = exitCodes.values?.includes(exitCode) === true;
    return exitCodes.operator === 'In' ? isListed : exitCodes.operator === 'NotIn' && !isListed;
  });
}

const policyOf = (pod: Pod, container: Container): string =>
  container.restartPolicy ?? specOf(pod).restartPolicy ?? 'Always';

/** Whether a container that ended by itself starts again: by its rules, then its own policy, then the pod's, as upstream. */
function restartsAfter(pod: Pod, container: Container, exitCode: number): boolean {
  if (matchingRule(container, exitCode) !== undefined) return true;
  const policy = policyOf(pod, container);
  return policy === 'Always' || (policy === 'OnFailure' && exitCode !== 0);
}

/** Whether a container that the kubelet has killed for its probes starts again: how it exited then says nothing. */
export function isRestartable(pod: Pod, container: Container): boolean {
  return policyOf(pod, container) !== 'Never' || container.restartPolicyRules?.some(isRestart) === true;
}

const isRestart = ({ action }: RestartRule): boolean => action === 'Restart';

/** Containers that the kubelet has killed in order to start them again, by id. */
export type KilledContainers = ReadonlySet<string>;

/** Whether a container that does not run must be started (again). Who ended it decides, then how it ended. */
export function shouldRestart(
  pod: Pod,
  container: Container,
  facts: { readonly status: ContainerStatus | undefined; readonly killed: KilledContainers },
): boolean {
  const { status, killed } = facts;
  if (pod.metadata.deletionTimestamp !== undefined) return false;
  if (status === undefined) return true;
  if (isRunning(status)) return false;
  return !hasExited(status) || killed.has(status.id) || restartsAfter(pod, container, status.exitCode);
}

/** Whether a container that the runtime has no record of starts again: by the exit code that the API has, else as if it was killed. */
export function restartsWhenLost(pod: Pod, container: Container): boolean {
  const { initContainerStatuses = [], containerStatuses = [] } = pod.status ?? {};
  const status = [...initContainerStatuses, ...containerStatuses].find(({ name }) => name === container.name);
  const exitCode = status?.state?.terminated?.exitCode ?? 137;
  return pod.metadata.deletionTimestamp === undefined && restartsAfter(pod, container, exitCode);
}

/** Whether any container has a rule that restarts all. */
export function mayRestartAll(pod: Pod): boolean {
  return initAndRegularContainers(pod.spec).some(
    ({ restartPolicyRules }) => restartPolicyRules?.some(({ action }) => action === 'RestartAllContainers') === true,
  );
}

/** Whether containers that ran before the present round have not ended yet. */
export function isRestartingAll(pod: Pod, runtime: RuntimePod): boolean {
  const began = lastRestartAllAt(pod, runtime);
  return runtime.containers.some((status) => isRunning(status) && status.createdAt < began);
}

/**
 * When a container last ended in a way that, by its rules, restarts all of the pod's: what was made before that is of an
 * earlier round, and does not count. -Infinity if none did.
 */
export function lastRestartAllAt(pod: Pod, runtime: RuntimePod): number {
  const ends = initAndRegularContainers(pod.spec).flatMap((container) =>
    runtime.containers
      .filter((status) => status.metadata.name === container.name && hasExited(status))
      .filter(({ exitCode }) => matchingRule(container, exitCode)?.action === 'RestartAllContainers')
      .map(({ finishedAt }) => finishedAt),
  );
  return Math.max(-Infinity, ...ends);
}
