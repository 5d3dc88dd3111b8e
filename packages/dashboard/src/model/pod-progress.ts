/** How far a pod has come, from its current status. */
import {
  findCondition,
  isBeingDeleted,
  isConditionTrue,
  isTerminalPhase,
  summarizePodStatus,
  type Pod,
} from '@naru/api';
import type { Cause, PodLife, PodState, Stage } from '../protocol.ts';
import { shorten } from './object-diff.ts';

const MESSAGE_LENGTH_MAX = 1024;

/** Waiting reasons that are part of every normal start. */
const transientReasons: ReadonlySet<string> = new Set(['ContainerCreating', 'PodInitializing']);

/** The STATUS of a pod that is on its way to running. */
const isStarting = (status: string): boolean =>
  ['', 'Pending', 'SchedulingGated'].includes(status) || transientReasons.has(status) || /^Init:\d/u.test(status);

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
  // An eviction is the cause of its containers' exit codes.
  if (status?.phase === 'Failed' && status.reason !== undefined) return status;
  for (const { name, state } of [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])]) {
    const { waiting, terminated } = state ?? {};
    if (waiting?.reason !== undefined && !transientReasons.has(waiting.reason)) return waiting;
    if (terminated !== undefined && terminated.exitCode !== 0)
      return { ...terminated, message: `container ${name} exited with code ${terminated.exitCode}` };
  }
  return undefined;
}

/** Classifies the pod's STATUS. The Ready condition outranks the containers' readiness, which a dead kubelet does not update. */
export function podStateOf(pod: Pod): PodState {
  const { phase } = pod.status ?? {};
  if (isBeingDeleted(pod)) return 'terminating';
  if (isTerminalPhase(phase)) return phase === 'Succeeded' ? 'completed' : 'failed';
  if (isReady(pod)) return 'ready';
  const { reason } = summarizePodStatus(pod);
  if (isStarting(reason)) return isBound(pod) ? 'starting' : 'pending';
  return ['Running', 'NotReady', 'Completed'].includes(reason) ? 'notReady' : 'failing';
}

const shortened = ({ reason, message }: Cause = {}): Cause => ({
  ...(reason === undefined ? {} : { reason: shorten(reason) }),
  ...(message === undefined ? {} : { message: shorten(message, MESSAGE_LENGTH_MAX) }),
});

/** `lastWarning` explains a wait that the status does not, such as a failing probe or volume mount. */
export function progressOf(
  pod: Pod,
  { isEndpoint, lastWarning }: { readonly isEndpoint: boolean; readonly lastWarning: Cause | undefined },
): Pick<PodLife, 'reached' | 'waiting' | 'failure'> {
  const stages: readonly (readonly [Stage, boolean])[] = [
    ['created', true],
    ['bound', isBound(pod)],
    ['started', hasStarted(pod)],
    ['ready', isReady(pod)],
    ['endpoints', isEndpoint],
  ];
  const reached = stages.filter(([, done]) => done).map(([stage]) => stage);
  const [stage] = stages.find(([, done]) => !done) ?? [];
  const state = podStateOf(pod);
  if (state === 'failed') return { reached, failure: shortened(failureOf(pod)) };
  // A pod that no Service selects never becomes an endpoint.
  if (stage === undefined || stage === 'endpoints' || state === 'terminating' || state === 'completed')
    return { reached };
  // A scheduling failure does not explain a wait on the node.
  const warning = isBound(pod) && lastWarning?.reason === 'FailedScheduling' ? undefined : lastWarning;
  return { reached, waiting: { stage, ...shortened(failureOf(pod) ?? warning) } };
}
