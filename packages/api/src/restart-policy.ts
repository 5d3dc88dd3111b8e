/** Restart policies and rules of containers, which the kubelet applies and the API server checks status updates against. */
import type { Container, PodSpec } from './object.ts';
import { initAndRegularContainers, isSidecar } from './pod-containers.ts';

type RestartRule = NonNullable<Container['restartPolicyRules']>[number];

/** The first of a container's restartPolicyRules that matches the exit code. */
export function matchingRestartRule(container: Container, exitCode: number): RestartRule | undefined {
  return container.restartPolicyRules?.find(({ exitCodes }) => {
    if (exitCodes === undefined) return false;
    const isListed = exitCodes.values?.includes(exitCode) === true;
    return exitCodes.operator === 'In' ? isListed : exitCodes.operator === 'NotIn' && !isListed;
  });
}

export function restartPolicyOf(spec: PodSpec | undefined, container: Container): string {
  return container.restartPolicy ?? spec?.restartPolicy ?? 'Always';
}

/** Whether a container that exited on its own is restarted. Its rules take precedence, then its policy, then the pod's. */
export function restartsAfterExit(spec: PodSpec | undefined, container: Container, exitCode: number): boolean {
  if (matchingRestartRule(container, exitCode) !== undefined) return true;
  const policy = restartPolicyOf(spec, container);
  return policy === 'Always' || (policy === 'OnFailure' && exitCode !== 0);
}

/** Whether any container has a RestartAllContainers rule. */
export function mayRestartAllContainers(spec: PodSpec | undefined): boolean {
  return initAndRegularContainers(spec).some(
    ({ restartPolicyRules }) => restartPolicyRules?.some(({ action }) => action === 'RestartAllContainers') === true,
  );
}

/** Whether a status update may not take the named container out of the terminated state that has this exit code. */
export function isFinalTermination(spec: PodSpec | undefined, name: string, exitCode: number): boolean {
  return finalTerminationsOf(spec)(name, exitCode);
}

/** Returns `isFinalTermination` for any number of a pod's containers, after one pass over the spec. */
export function finalTerminationsOf(spec: PodSpec | undefined): (name: string, exitCode: number) => boolean {
  const containers = new Map(initAndRegularContainers(spec).map((each) => [each.name, each]));
  const ephemeral = new Set(spec?.ephemeralContainers?.map(({ name }) => name));
  const mayRestartAny = spec?.restartPolicy === 'Always' || mayRestartAllContainers(spec);
  return (name, exitCode) => {
    const container = containers.get(name);
    if (container === undefined) return ephemeral.has(name);
    return !mayRestartAny && !isSidecar(container) && !restartsAfterExit(spec, container, exitCode);
  };
}
