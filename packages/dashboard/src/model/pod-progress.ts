/** How far a pod has come, from its current status. */
import { findCondition, isBeingDeleted, isConditionTrue, type Pod } from '@naru/api';
import type { PodLife, PodState, Stage } from '../protocol.ts';
import { shorten } from './object-diff.ts';

const MESSAGE_LENGTH_MAX = 1024;

/** Waiting reasons that are part of every normal start. */
const transientReasons: ReadonlySet<string> = new Set(['ContainerCreating', 'PodInitializing']);

interface Cause {
  readonly reason?: string | undefined;
  readonly message?: string | undefined;
}

export const isReady = (pod: Pod): boolean => isConditionTrue(pod.status?.conditions, 'Ready');
export const isBound = (pod: Pod): boolean => (pod.spec?.nodeName ?? '') !== '';

export function hasStarted({ status }: Pod): boolean {
  const containers = status?.containerStatuses ?? [];
  return containers.length > 0 && containers.every(({ state }) => (state?.running ?? state?.terminated) !== undefined);
}

/** The failure that the pod's status reports, if any. */
export function failureOf(pod: Pod): Cause | undefined {
  const { status } = pod;
  const scheduled = findCondition(status?.conditions, 'PodScheduled');
  if (!isBound(pod)) return scheduled?.status === 'False' ? scheduled : undefined;
  for (const { name, state } of [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])]) {
    const { waiting, terminated } = state ?? {};
    if (waiting?.reason !== undefined && !transientReasons.has(waiting.reason)) return waiting;
    if (terminated !== undefined && terminated.exitCode !== 0)
      return { reason: terminated.reason, message: `container ${name} exited with code ${terminated.exitCode}` };
  }
  return status?.phase === 'Failed' ? status : undefined;
}

export function podStateOf(pod: Pod): PodState {
  if (isBeingDeleted(pod)) return 'terminating';
  if (pod.status?.phase === 'Succeeded') return 'completed';
  if (isReady(pod)) return 'ready';
  if (failureOf(pod) !== undefined) return 'failing';
  return isBound(pod) ? 'starting' : 'pending';
}

/** `lastWarning` explains a wait that the status does not, such as a failing probe or volume mount. */
export function progressOf(
  pod: Pod,
  { isEndpoint, lastWarning }: { readonly isEndpoint: boolean; readonly lastWarning: Cause | undefined },
): Pick<PodLife, 'reached' | 'waiting'> {
  const stages: readonly (readonly [Stage, boolean])[] = [
    ['created', true],
    ['bound', isBound(pod)],
    ['started', hasStarted(pod)],
    ['ready', isReady(pod)],
    ['endpoints', isEndpoint],
  ];
  const reached = stages.filter(([, done]) => done).map(([stage]) => stage);
  const [stage] = stages.find(([, done]) => !done) ?? [];
  // A pod that no Service selects never becomes an endpoint.
  if (stage === undefined || stage === 'endpoints' || ['terminating', 'completed'].includes(podStateOf(pod)))
    return { reached };
  // A scheduling failure does not explain a wait on the node.
  const warning = isBound(pod) && lastWarning?.reason === 'FailedScheduling' ? undefined : lastWarning;
  const { reason, message } = failureOf(pod) ?? warning ?? {};
  return {
    reached,
    waiting: {
      stage,
      ...(reason === undefined ? {} : { reason: shorten(reason) }),
      ...(message === undefined ? {} : { message: shorten(message, MESSAGE_LENGTH_MAX) }),
    },
  };
}
