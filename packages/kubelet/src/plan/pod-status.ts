import {
  equalJson,
  formatTime,
  isFinalTermination,
  isSidecar,
  isTerminalPhase,
  podIPsOf,
  podQosClass,
  type Container,
  type ContainerStatus as ApiContainerStatus,
  type Pod,
  type PodStatus,
} from '@naru/api';
import { sandboxIPs } from '../runtime-service.ts';
import {
  containerStatuses,
  finalStatuses,
  type ContainerFacts,
  type PodContainerStatuses,
} from './container-statuses.ts';
import {
  conditionVerdicts,
  ownedConditions,
  updateConditions,
  type OwnedCondition,
  type PodCondition,
  type Verdict,
} from './pod-conditions.ts';
import { specOf } from './pod-spec.ts';
import { noResize } from './resize.ts';
import { isRestartingAll, restartsWhenLost, lastRestartAllAt, shouldRestart } from './restart-policy.ts';
import { isRunning, newestContainer, readySandbox, type RuntimePod } from './runtime-pod.ts';
import { findNamed } from './name-index.ts';

type PodPhase = 'Pending' | 'Running' | 'Succeeded' | 'Failed';

/** Why the kubelet has failed a pod, such as DeadlineExceeded. */
export interface PodFailure {
  readonly reason: string;
  readonly message: string;
  /** Whether the node caused the failure. This adds the DisruptionTarget condition, which a Job's podFailurePolicy can match. */
  readonly isDisruption?: boolean;
  /** Whether the pod was rejected at admission. */
  readonly isRejection?: boolean;
}

/** The control plane also sets DisruptionTarget; this reason marks the condition as the kubelet's. */
const byKubelet = { type: 'DisruptionTarget', status: 'True', reason: 'TerminationByKubelet' } as const;

const isByKubelet = ({ type, reason }: PodCondition): boolean => type === byKubelet.type && reason === byKubelet.reason;

function withDisruption(conditions: readonly PodCondition[], { failure, nowMs }: StatusInput): readonly PodCondition[] {
  if (failure?.isDisruption !== true || conditions.some(isByKubelet)) return conditions;
  const own = { ...byKubelet, message: failure.message, lastTransitionTime: formatTime(nowMs) };
  return [...conditions.filter(({ type }) => type !== byKubelet.type), own];
}

interface StatusInput extends ContainerFacts {
  readonly hostIPs: readonly string[];
  readonly nowMs: number;
  readonly failure?: PodFailure | undefined;
  /** The pod has been terminated: its containers will not run again. */
  readonly isTerminated?: boolean;
}

/**
 * Computes the pod's phase from its container statuses (upstream's getPhase). `isTerminal` means that no container will be
 * restarted, regardless of the restart policy. `willRestart` returns whether an exited container will be.
 */
function podPhase(
  pod: Pod,
  statuses: PodContainerStatuses,
  options: { readonly isTerminal: boolean; readonly willRestart: (container: Container) => boolean },
): PodPhase {
  const spec = specOf(pod);
  const hasStarted = statuses.regular.some(
    ({ state, lastState }) => state?.running !== undefined || state?.terminated !== undefined || lastState?.terminated,
  );
  let pendingInit = 0;
  for (const container of spec.initContainers ?? []) {
    const status = findNamed(statuses.init, container.name);
    if (isSidecar(container)) {
      if (status?.started !== true && !hasStarted) pendingInit++;
    } else if (status?.state?.terminated === undefined) pendingInit++;
    else if (status.state.terminated.exitCode !== 0) {
      if (!options.willRestart(container)) return 'Failed';
      pendingInit++;
    }
  }
  const count = { running: 0, waiting: 0, stopped: 0, succeeded: 0 };
  for (const { state, lastState } of statuses.regular) {
    if (state?.running !== undefined) count.running++;
    else if (state?.terminated !== undefined) {
      count.stopped++;
      if (state.terminated.exitCode === 0) count.succeeded++;
    } else if (lastState?.terminated !== undefined) count.stopped++;
    else count.waiting++;
  }
  const hasSucceeded = count.stopped === count.succeeded && count.waiting === 0 && count.stopped > 0;
  if (pendingInit > 0 || count.waiting > 0) return 'Pending';
  if (count.running > 0) return 'Running';
  if (count.stopped === 0) return 'Pending';
  if (!options.isTerminal && spec.containers.some(options.willRestart)) return 'Running';
  return hasSucceeded ? 'Succeeded' : 'Failed';
}

/** Computes a pod's complete status. Conditions that the kubelet does not own are preserved. */
export function podStatus(input: StatusInput): PodStatus {
  const { pod, runtime, nowMs, hostIPs, isTerminated = false } = input;
  const spec = specOf(pod);
  const old = pod.status ?? {};
  const wasRejected = old.phase === 'Failed' && old.containerStatuses === undefined && runtime.sandboxes.length === 0;
  if (wasRejected) return old;
  if (input.failure?.isRejection === true) return rejectedStatus(input, input.failure);
  const current = {
    init: containerStatuses(input, spec.initContainers ?? []),
    regular: containerStatuses(input, spec.containers),
  };
  const { init, regular } = isTerminated ? finalStatuses(pod, current) : current;
  const ephemeral = containerStatuses(input, spec.ephemeralContainers ?? []);
  let phase: PodPhase =
    input.failure !== undefined
      ? 'Failed'
      : podPhase(pod, current, { isTerminal: isTerminated, willRestart: restartsIn(input) });
  // A terminal phase never changes.
  if (isTerminalPhase(old.phase)) phase = old.phase as PodPhase;
  const sandbox = readySandbox(runtime);
  const verdicts = conditionVerdicts({
    pod,
    phase,
    statuses: regular,
    initStatuses: init,
    hasReadySandbox: sandbox !== undefined && sandbox.ip !== '',
    isRestartingAll: isRestartingAll(pod, runtime),
    resize: isTerminated ? noResize : input.resize,
  });
  // The pod ended before all its containers had started. As upstream, its conditions still name them.
  if (isTerminated && !isTerminalPhase(phase)) phase = 'Failed';
  const ownIPs = sandbox === undefined || sandbox.ip === '' ? retainedIPs(pod, phase, runtime) : sandboxIPs(sandbox);
  const podIPs = spec.hostNetwork === true ? hostIPs : ownIPs;
  const now = formatTime(nowMs);
  const observedGeneration = pod.metadata.generation;
  const reason = input.failure?.reason ?? old.reason;
  const message = input.failure?.message ?? old.message;
  return {
    ...(observedGeneration === undefined ? {} : { observedGeneration }),
    phase,
    conditions: updateConditions(withDisruption(old.conditions ?? [], input), verdicts, { now, observedGeneration }),
    ...(reason === undefined || reason === '' ? {} : { reason }),
    ...(message === undefined || message === '' ? {} : { message }),
    hostIP: hostIPs[0] ?? '',
    hostIPs: hostIPs.map((ip) => ({ ip })),
    ...(podIPs[0] === undefined ? {} : { podIP: podIPs[0], podIPs: podIPs.map((ip) => ({ ip })) }),
    startTime: old.startTime ?? now,
    ...(init.length === 0 ? {} : { initContainerStatuses: init }),
    containerStatuses: byName(regular),
    ...(ephemeral.length === 0 ? {} : { ephemeralContainerStatuses: byName(ephemeral) }),
    qosClass: podQosClass(specOf(pod)),
    ...podLevelResources(input),
  };
}

/** A rejected pod has no container statuses, addresses or conditions of the kubelet, as upstream. */
function rejectedStatus({ pod, nowMs }: StatusInput, { reason, message }: PodFailure): PodStatus {
  const { generation: observedGeneration } = pod.metadata;
  const { conditions = [], startTime = formatTime(nowMs) } = pod.status ?? {};
  return {
    ...(observedGeneration === undefined ? {} : { observedGeneration }),
    phase: 'Failed',
    conditions: conditions.filter(({ type }) => !(ownedConditions as readonly string[]).includes(type)),
    reason,
    message,
    startTime,
    qosClass: podQosClass(specOf(pod)),
  };
}

/** The actual and the allocated pod-level resources, for pods that have any. */
function podLevelResources({ pod, resize }: StatusInput): Pick<PodStatus, 'resources' | 'allocatedResources'> {
  const { resources } = specOf(pod);
  if (resources?.requests === undefined) return {};
  return { resources: resize.outdatedPod ?? resources, allocatedResources: resources.requests };
}

/** Sorts statuses by name. Upstream keeps the spec's order only for init containers. */
function byName(statuses: readonly ApiContainerStatus[]): ApiContainerStatus[] {
  return statuses.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** Returns a predicate for whether an exited container is due for a restart. A deletion counts only once the pod has terminated. */
function restartsIn({ pod: whole, runtime, killed }: StatusInput): (container: Container) => boolean {
  const pod = { ...whole, metadata: {} };
  const roundBegan = lastRestartAllAt(pod, runtime);
  const hasEarlierRound = runtime.containers.some(({ createdAt }) => createdAt < roundBegan);
  return (container) => {
    const status = newestContainer(runtime, container.name);
    const isEarlier = hasEarlierRound && (status === undefined || status.createdAt < roundBegan);
    if (isEarlier) return true;
    return status === undefined ? restartsWhenLost(pod, container) : shouldRestart(pod, container, { status, killed });
  };
}

/** Applies the current probe results to a status (upstream's SetContainerReadiness and SetContainerStartup). */
export function withProbeResults(
  pod: Pod,
  status: PodStatus,
  probes: Pick<ContainerFacts, 'isReady' | 'isStarted'> & { readonly nowMs: number },
): PodStatus {
  const sidecars = (specOf(pod).initContainers ?? []).filter(isSidecar).map(({ name }) => name);
  const probed = (each: ApiContainerStatus): ApiContainerStatus => {
    if (each.state?.running === undefined || each.containerID === undefined) return each;
    const id = each.containerID.slice(each.containerID.indexOf('://') + 3);
    const started = probes.isStarted(id, each.name);
    return { ...each, started, ready: started && probes.isReady(id, each.name) };
  };
  const statuses = status.containerStatuses?.map(probed) ?? [];
  const initStatuses = status.initContainerStatuses?.map((each) =>
    sidecars.includes(each.name) ? probed(each) : each,
  );
  const said = (type: OwnedCondition): Verdict | undefined => {
    const condition = status.conditions?.find((each) => each.type === type);
    if (condition?.status !== 'True') return undefined;
    return { ...condition, status: 'True' };
  };
  const verdicts = conditionVerdicts({
    pod,
    phase: status.phase ?? 'Pending',
    statuses,
    initStatuses: initStatuses ?? [],
    hasReadySandbox: said('PodReadyToStartContainers') !== undefined,
    isRestartingAll: said('AllContainersRestarting') !== undefined,
    resize: { pending: said('PodResizePending'), inProgress: said('PodResizeInProgress') },
  });
  const { observedGeneration } = status;
  return {
    ...status,
    conditions: updateConditions(status.conditions ?? [], verdicts, {
      now: formatTime(probes.nowMs),
      observedGeneration,
    }),
    ...(initStatuses === undefined ? {} : { initContainerStatuses: initStatuses }),
    containerStatuses: statuses,
  };
}

/** Without a ready sandbox, a pod keeps its last IPs while containers still use them, and once it is deleted or has ended. */
function retainedIPs(pod: Pod, phase: PodPhase, { containers }: RuntimePod): readonly string[] {
  const isEndedOrDeleted = isTerminalPhase(phase) || pod.metadata.deletionTimestamp !== undefined;
  return isEndedOrDeleted || containers.some(isRunning) ? podIPsOf(pod) : [];
}

/**
 * The strategic merge patch that turns one status into another, or undefined if nothing differs. Lists with a merge key
 * are sent by element; `podIPs` and `hostIPs`, whose elements are their own keys, as a whole.
 */
export function statusPatch(pod: Pod, before: PodStatus, desired: PodStatus): object | undefined {
  const after = withImmutableParts(pod, before, desired);
  const changes: Record<string, unknown> = {};
  const was = before as Readonly<Record<string, unknown>>;
  const is = after as Readonly<Record<string, unknown>>;
  for (const key of new Set([...Object.keys(was), ...Object.keys(is)])) {
    if (!(key in is) && !removable.has(key)) continue;
    // The API may return an emptied list as `[]`. Treat that as absent, or the patch would be repeated forever.
    if (equalJson(was[key] ?? [], is[key] ?? [])) continue;
    if (key === 'conditions') changes[key] = changedConditions(before, after);
    else if (key === 'podIPs' || key === 'hostIPs')
      changes[key] = [...((is[key] as object[] | undefined) ?? []), { $patch: 'replace' }];
    else changes[key] = is[key] ?? null;
  }
  if (Array.isArray(changes['conditions']) && changes['conditions'].length === 0) delete changes['conditions'];
  if (Object.keys(changes).length === 0) return undefined;
  return { metadata: { uid: pod.metadata.uid }, status: changes };
}

/**
 * Keeps the immutable fields, since the API would refuse the whole update: the QoS class, and the state of a container
 * that has terminated for good, such as an init container that runs again in a new sandbox.
 */
function withImmutableParts(pod: Pod, before: PodStatus, desired: PodStatus): PodStatus {
  const after = { ...desired };
  if (before.qosClass !== undefined) after.qosClass = before.qosClass;
  for (const list of ['initContainerStatuses', 'containerStatuses', 'ephemeralContainerStatuses'] as const) {
    const statuses = desired[list]?.map((status) => {
      const old = findNamed(before[list], status.name);
      const exitCode = old?.state?.terminated?.exitCode;
      if (old === undefined || exitCode === undefined || status.state?.terminated !== undefined) return status;
      return isFinalTermination(pod.spec, status.name, exitCode) ? old : status;
    });
    if (statuses !== undefined) after[list] = statuses;
  }
  return after;
}

/** Fields that are deleted when the new status lacks them. Other missing fields belong to other writers. */
const removable: ReadonlySet<string> = new Set(['reason', 'message', 'podIP', 'podIPs', 'initContainerStatuses']);

function changedConditions(before: PodStatus, after: PodStatus): object[] {
  const removed = (before.conditions ?? []).filter(
    ({ type }) =>
      (ownedConditions as readonly string[]).includes(type) && !after.conditions?.some((each) => each.type === type),
  );
  const changed = (after.conditions ?? []).flatMap((condition) => {
    // Skip other writers' conditions, since the API may have newer values.
    if (!(ownedConditions as readonly string[]).includes(condition.type) && !isByKubelet(condition)) return [];
    const old = before.conditions?.find((each) => each.type === condition.type);
    if (old !== undefined && equalJson({ ...old, lastProbeTime: condition.lastProbeTime }, condition)) return [];
    // A dropped reason or message must be deleted with an explicit null.
    const gone = Object.fromEntries(
      (['reason', 'message'] as const)
        .filter((key) => old?.[key] !== undefined && condition[key] === undefined)
        .map((key) => [key, null]),
    );
    return [{ ...condition, ...gone }];
  });
  return [...changed, ...removed.map(({ type }) => ({ type, $patch: 'delete' }))];
}
