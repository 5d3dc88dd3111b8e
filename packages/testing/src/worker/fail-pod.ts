/** `failPod`. It annotates the pod, and the hollow kubelet treats the result like any other exit of a container. */
import { namespaceOf, pods, type ContainerStatus, type Pod, type Stored } from '@naru/api';
import { ClusterError, type FailPodOptions, type ObjectReference } from '@naru/testing-core';
import { checkOptions, integer, text } from '@naru/testing-core/calls';
import { timeoutRule, type CallContext } from '@naru/testing-core/worker';
import { describeTarget } from './describe-object.ts';
import type { Target } from './objects.ts';
import { waitUntil } from './wait.ts';

/** Followed by a container's name. The hollow runtime defines it. */
const EXIT_ANNOTATION_PREFIX = 'exit.hollow.naru.dev/';

function statusesOf({ status = {} }: Pod): readonly ContainerStatus[] {
  const { initContainerStatuses = [], containerStatuses = [], ephemeralContainerStatuses = [] } = status;
  return [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses];
}

/** The running containers that are to exit, or the reason why there are none. */
function chooseContainers(pod: Pod, name: string | undefined): readonly ContainerStatus[] | string {
  if (pod.metadata.deletionTimestamp !== undefined) return 'it is being deleted';
  const { containers = [], initContainers = [], ephemeralContainers = [] } = pod.spec ?? {};
  const names = [...initContainers, ...containers, ...ephemeralContainers].map((each) => each.name);
  if (name !== undefined && !names.includes(name))
    return `it has no container "${name}"; its containers are ${names.join(', ')}`;
  const candidates =
    name === undefined ? (pod.status?.containerStatuses ?? []) : statusesOf(pod).filter((each) => each.name === name);
  const running = candidates.filter(({ state }) => state?.running !== undefined);
  if (running.length === 0) {
    const states = candidates.map(({ name, state }) => `${name}: ${(state?.waiting ?? state?.terminated)?.reason}`);
    const details = [`phase: ${pod.status?.phase}`, ...states].join(', ');
    return `${name === undefined ? 'it' : `its container "${name}"`} is not running (${details})`;
  }
  return running.every(({ containerID }) => containerID?.startsWith('hollow://') === true)
    ? running
    : 'it does not run on a hollow node';
}

const refusal = (target: Target, why: string): ClusterError =>
  new ClusterError(`cannot fail ${describeTarget(target)}: ${why}`);

export async function failPod(
  context: CallContext,
  reference: ObjectReference,
  options: FailPodOptions,
): Promise<void> {
  checkOptions(options, {
    namespace: text,
    timeout: timeoutRule,
    container: text,
    exitCode: integer(0, 255),
    reason: text,
    message: text,
  });
  const { namespace, timeout, container, exitCode = 1, reason, message } = options;
  let chosen: { readonly uid: string; readonly runs: readonly ContainerStatus[] } | undefined;
  let isAnnotated = false;

  const annotate = async (pod: Stored<Pod>, runs: readonly ContainerStatus[]): Promise<void> => {
    // With the restart count, the request ends only this run. Repeating it is harmless.
    const requests = runs.map(({ name, restartCount }) => [
      EXIT_ANNOTATION_PREFIX + name,
      JSON.stringify({ exitCode, reason, message, restartCount }),
    ]);
    const { name, uid } = pod.metadata;
    const patch = { metadata: { uid, annotations: Object.fromEntries(requests) as unknown } };
    await context.client.patch(pods, name, 'merge', patch, { namespace: namespaceOf(pod) });
  };

  const hasExited = (pod: Pod, run: ContainerStatus, target: Target): boolean => {
    const { state, lastState, restartCount = 0 } = statusesOf(pod).find(({ name }) => name === run.name) ?? {};
    const exit = [state?.terminated, lastState?.terminated].find((each) => each?.containerID === run.containerID);
    if (exit === undefined) return restartCount > run.restartCount;
    if (exit.exitCode === exitCode) return true;
    throw refusal(target, `its container "${run.name}" exited with code ${exit.exitCode} first`);
  };

  // The pod is annotated from within the wait, so that no state is missed if a controller deletes the failed pod.
  const isDone = async (pod: Stored<Pod> | undefined, target: Target): Promise<boolean> => {
    if (target.resource.kind !== pods.kind || target.resource.group !== pods.group)
      throw refusal(target, 'it is not a Pod');
    if (pod === undefined || pod.metadata.uid !== (chosen?.uid ?? target.uid ?? pod.metadata.uid))
      throw refusal(target, chosen === undefined ? 'it does not exist' : 'it was deleted');
    const runs = chosen?.runs ?? chooseContainers(pod, container);
    if (typeof runs === 'string') throw refusal(target, runs);
    chosen = { uid: pod.metadata.uid, runs };
    if (!isAnnotated) await annotate(pod, runs);
    isAnnotated = true;
    return runs.every((run) => hasExited(pod, run, target));
  };

  const goal = (subject: string): string => `the kubelet to report the failure of ${subject}`;
  await waitUntil(context, { reference, options: { namespace, timeout }, goal, isDone });
}
