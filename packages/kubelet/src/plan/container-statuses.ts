import {
  allContainers,
  formatTime,
  isFinalTermination,
  isSidecar,
  type Container,
  type ContainerStatus as ApiContainerStatus,
  type Pod,
} from '@naru/api';
import { isImportMarker } from '@naru/node';
import type { ContainerStatus } from '../runtime-service.ts';
import { isEphemeral, isInitContainer, specOf, findContainerStatus } from './pod-spec.ts';
import type { ResizeProgress, ResourceRequirements } from './resize.ts';
import { lastRestartAllAt, shouldRestart, type KilledContainers } from './restart-policy.ts';
import { hasExited, newestContainer, type RuntimePod } from './runtime-pod.ts';
import { allNamed } from './name-index.ts';

type ApiContainerState = NonNullable<ApiContainerStatus['state']>;

/** The size of all termination messages of a pod. Each container gets an equal share, as upstream. */
const MESSAGE_BYTES_MAX = 12 * 1024;

/** The end of an init container of which no record is left, in a pod that has regular containers. */
const presumedSuccess = {
  exitCode: 0,
  reason: 'Completed',
  message:
    'Unable to get init container status from container runtime and pod has been initialized, treat it as exited normally',
} as const;

/** The last state of every container that RestartAllContainers has replaced, whatever its exit code was. */
const restartedWithAll = {
  exitCode: 137,
  reason: 'RestartingAllContainers',
  message: 'The container is removed because RestartAllContainers in place',
} as const;

/** A container's waiting state, such as the reason its last start failed. */
export interface WaitingReason {
  readonly reason: string;
  readonly message: string;
}

export interface PodContainerStatuses {
  readonly init: ApiContainerStatus[];
  readonly regular: ApiContainerStatus[];
}

export interface ContainerFacts {
  readonly pod: Pod;
  readonly runtime: RuntimePod;
  /** The prefix of container ids, such as `process`. */
  readonly runtimeName: string;
  /** Whether the pod's runtime handler supports recursive read-only mounts. */
  readonly supportsRecursiveReadOnly: boolean;
  /** Waiting reasons by container name. */
  readonly waiting: ReadonlyMap<string, WaitingReason>;
  readonly killed: KilledContainers;
  readonly resize: ResizeProgress;
  /** The readiness probe's result; true for a running container without a probe. */
  isReady(containerId: string, containerName: string): boolean;
  isStarted(containerId: string, containerName: string): boolean;
  /** The content of the container's terminationMessagePath, or the tail of its log. */
  terminationMessage(containerId: string): string | undefined;
}

/** Computes the API statuses of containers, in the given order (upstream's convertToAPIContainerStatuses). */
export function containerStatuses(facts: ContainerFacts, containers: readonly Container[]): ApiContainerStatus[] {
  const restartedAllAt = lastRestartAllAt(facts.pod, facts.runtime);
  const isInitialized = specOf(facts.pod).containers.some(
    ({ name }) => newestContainer(facts.runtime, name) !== undefined,
  );
  return containers.map((container) => {
    const current = newestContainer(facts.runtime, container.name);
    if (current !== undefined) return statusOf(facts, container, current, restartedAllAt);
    const status = statusWithoutContainer(facts, container);
    const hasCompleted = isInitialized && isInitContainer(facts.pod, container.name) && !isSidecar(container);
    return hasCompleted && status.state?.waiting !== undefined
      ? { ...status, ready: true, state: { terminated: presumedSuccess } }
      : status;
  });
}

function statusOf(
  facts: ContainerFacts,
  container: Container,
  current: ContainerStatus,
  restartedAllAt: number,
): ApiContainerStatus {
  const { name } = container;
  const previous = allNamed(facts.runtime.containers, name).find((each) => each !== current && hasExited(each));
  let state = stateOf(facts, current);
  let lastState: ApiContainerState = previous === undefined ? {} : endedState(facts, previous);
  if (previous === undefined && current.metadata.attempt > 0)
    lastState = findContainerStatus(facts.pod, name)?.lastState ?? {};
  if (previous !== undefined && previous.createdAt < restartedAllAt && restartedAllAt <= current.createdAt)
    lastState = { terminated: { ...lastState.terminated, ...restartedWithAll } };
  const isOnce = isEphemeral(facts.pod, name);
  // The API would not let a killed container leave the terminated state if its exit code does not call for a restart.
  const looksFinal =
    facts.killed.has(current.id) && hasExited(current) && isFinalTermination(facts.pod.spec, name, current.exitCode);
  const waiting = isOnce
    ? undefined
    : (facts.waiting.get(name) ?? (looksFinal ? { reason: 'ContainerCreating' } : undefined));
  // A container due for a restart is reported as waiting once there is a reason. Until then, it stays terminated.
  if (waiting !== undefined && shouldRestart(facts.pod, container, { status: current, killed: facts.killed })) {
    if (state.terminated !== undefined) lastState = state;
    state = { waiting: { ...waiting } };
  }
  const isRunning = state.running !== undefined;
  const isPlainInit = isInitContainer(facts.pod, name) && !isSidecar(container);
  const started = isRunning && !isOnce && facts.isStarted(current.id, name);
  return {
    name,
    state,
    lastState,
    // An init container is ready once it has succeeded. Other containers are ready while they run and pass their probes.
    ready: isPlainInit
      ? current.state === 'CONTAINER_EXITED' && current.exitCode === 0
      : started && facts.isReady(current.id, name),
    restartCount: current.metadata.attempt,
    image: isImportMarker(current.image) ? (container.image ?? '') : current.image,
    imageID: current.imageRef,
    containerID: `${facts.runtimeName}://${current.id}`,
    ...(isOnce ? {} : { started }),
    ...resourcesOf(container, facts.resize.outdated.get(current.id)),
    ...volumeMountsOf(facts, container),
    ...userOf(current),
  };
}

function stateOf(facts: ContainerFacts, status: ContainerStatus): ApiContainerState {
  switch (status.state) {
    case 'CONTAINER_RUNNING':
      return { running: { startedAt: formatTime(status.startedAt) } };
    case 'CONTAINER_EXITED':
      return endedState(facts, status);
    case 'CONTAINER_CREATED':
    case 'CONTAINER_UNKNOWN':
      return { waiting: { reason: defaultWaiting(facts.pod).reason } };
    default:
      return status.state satisfies never;
  }
}

function endedState(facts: ContainerFacts, status: ContainerStatus): ApiContainerState {
  const whole = [status.message, facts.terminationMessage(status.id) ?? ''].filter((each) => each !== '').join(': ');
  const share = Math.floor(MESSAGE_BYTES_MAX / allContainers(facts.pod.spec).length);
  const message = Buffer.from(whole).toString('utf8', 0, share);
  return {
    terminated: {
      exitCode: status.exitCode,
      reason: status.reason,
      ...(message === '' ? {} : { message }),
      startedAt: formatTime(status.startedAt),
      finishedAt: formatTime(status.finishedAt),
      containerID: `${facts.runtimeName}://${status.id}`,
    },
  };
}

function defaultWaiting(pod: Pod): WaitingReason {
  const hasInit = (specOf(pod).initContainers?.length ?? 0) > 0;
  return { reason: hasInit ? 'PodInitializing' : 'ContainerCreating', message: '' };
}

/** The status of a container that the runtime has not created yet, or has already removed. */
function statusWithoutContainer(facts: ContainerFacts, container: Container): ApiContainerStatus {
  const old = findContainerStatus(facts.pod, container.name);
  const isDeleted = facts.pod.metadata.deletionTimestamp !== undefined;
  const waiting = (isDeleted ? undefined : facts.waiting.get(container.name)) ?? defaultWaiting(facts.pod);
  const status: ApiContainerStatus = {
    name: container.name,
    state: { waiting: waiting.message === '' ? { reason: waiting.reason } : { ...waiting } },
    lastState: {},
    ready: false,
    restartCount: 0,
    image: container.image ?? '',
    imageID: '',
    ...(isEphemeral(facts.pod, container.name) ? {} : { started: false }),
    ...volumeMountsOf(facts, container),
  };
  if (old === undefined) return status;
  status.restartCount = old.restartCount;
  // The runtime has removed the terminated container, so keep the state recorded in the API.
  if (old.state?.terminated !== undefined) return old;
  if (old.state?.running === undefined) return { ...status, lastState: old.lastState ?? {} };
  const terminated = {
    exitCode: 137,
    reason: 'ContainerStatusUnknown',
    message: 'The container could not be located when the pod was deleted.  The container used to be Running',
  };
  return { ...status, lastState: { terminated } };
}

/**
 * The final statuses of a terminated pod's containers (upstream's TerminatePod). Those whose turn had come are marked as
 * ContainerStatusUnknown if they have not exited, so that a missing container does not count as a success. The others keep waiting.
 */
export function finalStatuses(pod: Pod, { init, regular }: PodContainerStatuses): PodContainerStatuses {
  const message = 'The container could not be located when the pod was terminated';
  const terminated = { exitCode: 137, reason: 'ContainerStatusUnknown', message };
  const end = (status: ApiContainerStatus): ApiContainerStatus =>
    status.state?.waiting === undefined ? status : { ...status, state: { terminated } };
  const lastStarted = init.findLastIndex(({ state, lastState }) => !state?.waiting || lastState?.terminated);
  const initialized = pod.status?.conditions?.find(({ type }) => type === 'Initialized');
  return {
    init: init.map((status, i) => (i <= Math.max(0, lastStarted) ? end(status) : status)),
    regular: init.length === 0 || initialized?.status === 'True' ? regular.map(end) : regular,
  };
}

/** @param outdated the container's actual resources while a resize is in progress */
function resourcesOf({ resources = {} }: Container, outdated?: ResourceRequirements): Partial<ApiContainerStatus> {
  return {
    resources: outdated ?? resources,
    ...(resources.requests === undefined ? {} : { allocatedResources: resources.requests }),
  };
}

function volumeMountsOf(
  { supportsRecursiveReadOnly: isSupported }: ContainerFacts,
  { volumeMounts }: Container,
): Partial<ApiContainerStatus> {
  if (volumeMounts === undefined || volumeMounts.length === 0) return {};
  return {
    volumeMounts: volumeMounts.map(({ name, mountPath, readOnly, recursiveReadOnly = 'Disabled' }) => {
      if (readOnly !== true) return { name, mountPath };
      const isRecursive = isSupported && recursiveReadOnly !== 'Disabled';
      return { name, mountPath, readOnly, recursiveReadOnly: isRecursive ? 'Enabled' : 'Disabled' };
    }),
  };
}

function userOf({ user }: ContainerStatus): Partial<ApiContainerStatus> {
  const linux = user?.linux ?? undefined;
  if (linux === undefined) return {};
  const { uid, gid, supplementalGroups } = linux;
  return { user: { linux: { uid, gid, supplementalGroups: [...supplementalGroups] } } };
}
