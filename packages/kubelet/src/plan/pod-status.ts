import {
  equalJson,
  formatTime,
  isSidecar,
  podQosClass,
  type Container,
  type ContainerStatus as ApiContainerStatus,
  type Pod,
  type PodStatus,
} from '@naru/api';
import { containerStatuses, unknownTermination, type ContainerFacts } from './container-statuses.ts';
import {
  conditionVerdicts,
  ownedConditions,
  updateConditions,
  type OwnedCondition,
  type PodCondition,
  type Verdict,
} from './pod-conditions.ts';
import { isTerminalPhase, specOf } from './pod-spec.ts';
import { isRestartingAll, restartsWhenLost, lastRestartAllAt, shouldRestart } from './restart-policy.ts';
import { newestContainer, readySandbox } from './runtime-pod.ts';

type PodPhase = 'Pending' | 'Running' | 'Succeeded' | 'Failed';

/** Why the kubelet itself has ended a pod, such as DeadlineExceeded: it is Failed. */
export interface PodFailure {
  readonly reason: string;
  readonly message: string;
  /** It was for the node's sake, and no fault of the pod: a Job's podFailurePolicy can tell by DisruptionTarget. */
  readonly isDisruption?: boolean;
}

/** The condition is shared with the control plane; with this reason it is the kubelet's. */
const byKubelet = { type: 'DisruptionTarget', status: 'True', reason: 'TerminationByKubelet' } as const;

const isByKubelet = ({ type, reason }: PodCondition): boolean => type === byKubelet.type && reason === byKubelet.reason;

function withDisruption(conditions: readonly PodCondition[], { failure, nowMs }: StatusInput): readonly PodCondition[] {
  if (failure?.isDisruption !== true || conditions.some(isByKubelet)) return conditions;
  const own = { ...byKubelet, message: failure.message, lastTransitionTime: formatTime(nowMs) };
  return [...conditions.filter(({ type }) => type !== byKubelet.type), own];
}

interface StatusInput extends ContainerFacts {
  readonly hostIP: string;
  readonly nowMs: number;
  readonly failure?: PodFailure | undefined;
  /** The pod has been terminated: its containers will not run again. */
  readonly isTerminated?: boolean;
}

/**
 * The pod's phase from its containers' statuses (upstream's getPhase). `isTerminal`: none of them will be started again,
 * whatever the restart policy; `willRestart`: whether one that has ended will.
 */
function podPhase(
  pod: Pod,
  statuses: { readonly init: readonly ApiContainerStatus[]; readonly regular: readonly ApiContainerStatus[] },
  options: { readonly isTerminal: boolean; readonly willRestart: (container: Container) => boolean },
): PodPhase {
  const spec = specOf(pod);
  const hasStarted = statuses.regular.some(
    ({ state, lastState }) => state?.running !== undefined || state?.terminated !== undefined || lastState?.terminated,
  );
  let pendingInit = 0;
  for (const container of spec.initContainers ?? []) {
    const status = statuses.init.find((each) => each.name === container.name);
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
  if (options.isTerminal && count.running === 0) return hasSucceeded ? 'Succeeded' : 'Failed';
  if ((pendingInit > 0 && !hasStarted) || count.waiting > 0) return 'Pending';
  if (count.running > 0) return 'Running';
  if (count.stopped === 0) return 'Pending';
  if (spec.containers.some(options.willRestart)) return 'Running';
  return hasSucceeded ? 'Succeeded' : 'Failed';
}

/** The whole status that the API should have. Parts of others (conditions that are not the kubelet's) are kept. */
export function podStatus(input: StatusInput): PodStatus {
  const { pod, runtime, nowMs } = input;
  const spec = specOf(pod);
  const old = pod.status ?? {};
  const init = containerStatuses(input, spec.initContainers ?? []);
  const regular = containerStatuses(input, spec.containers).map((each) =>
    input.isTerminated === true && each.state?.waiting !== undefined ? unknownTermination(each) : each,
  );
  const ephemeral = containerStatuses(input, spec.ephemeralContainers ?? []);
  let phase: PodPhase =
    input.failure !== undefined
      ? 'Failed'
      : podPhase(pod, { init, regular }, { isTerminal: input.isTerminated === true, willRestart: restartsIn(input) });
  // A pod that is over stays so.
  if (isTerminalPhase(old.phase)) phase = old.phase as PodPhase;
  const sandbox = readySandbox(runtime);
  const podIP = sandbox === undefined || sandbox.ip === '' ? terminalIP(old, phase) : sandbox.ip;
  const verdicts = conditionVerdicts({
    pod,
    phase,
    statuses: regular,
    initStatuses: init,
    hasReadySandbox: sandbox !== undefined && sandbox.ip !== '',
    isRestartingAll: isRestartingAll(pod, runtime),
    resize: input.resize,
  });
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
    hostIP: input.hostIP,
    hostIPs: [{ ip: input.hostIP }],
    ...(podIP === undefined ? {} : { podIP, podIPs: [{ ip: podIP }] }),
    startTime: old.startTime ?? now,
    ...(init.length === 0 ? {} : { initContainerStatuses: init }),
    containerStatuses: byName(regular),
    ...(ephemeral.length === 0 ? {} : { ephemeralContainerStatuses: byName(ephemeral) }),
    qosClass: podQosClass(specOf(pod)),
  };
}

/** Upstream lists only init containers in the order of the spec. */
function byName(statuses: readonly ApiContainerStatus[]): ApiContainerStatus[] {
  return statuses.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/** Whether a container that has ended will be started again. */
function restartsIn({ pod, runtime, killed }: StatusInput): (container: Container) => boolean {
  const hasEarlierRound = runtime.containers.some(({ createdAt }) => createdAt < lastRestartAllAt(pod, runtime));
  return (container) => {
    const status = newestContainer(runtime, container.name);
    const isEarlier = hasEarlierRound && (status === undefined || status.createdAt < lastRestartAllAt(pod, runtime));
    if (isEarlier) return true;
    return status === undefined ? restartsWhenLost(pod, container) : shouldRestart(pod, container, { status, killed });
  };
}

/** The same status with what probes say now (upstream's SetContainerReadiness and SetContainerStartup). */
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
    const { reason, message } = condition;
    return {
      status: 'True',
      ...(reason === undefined ? {} : { reason }),
      ...(message === undefined ? {} : { message }),
    };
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

/** A finished pod keeps the address it had. */
function terminalIP(old: PodStatus, phase: PodPhase): string | undefined {
  return isTerminalPhase(phase) ? old.podIP : undefined;
}

/**
 * The strategic merge patch that turns one status into another, or undefined if nothing differs. Lists with a merge key
 * are sent by element; `podIPs` and `hostIPs`, whose elements are their own keys, as a whole.
 */
export function statusPatch(pod: Pod, before: PodStatus, after: PodStatus): object | undefined {
  const changes: Record<string, unknown> = {};
  const was = before as Readonly<Record<string, unknown>>;
  const is = after as Readonly<Record<string, unknown>>;
  for (const key of new Set([...Object.keys(was), ...Object.keys(is)])) {
    if (!(key in is) && !removable.has(key)) continue;
    // A list that was emptied may come back as `[]`; patching it again would never end.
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

/** Fields that the kubelet also takes away; others that it does not set are not its own. */
const removable: ReadonlySet<string> = new Set(['reason', 'message', 'podIP', 'podIPs', 'initContainerStatuses']);

function changedConditions(before: PodStatus, after: PodStatus): object[] {
  const removed = (before.conditions ?? []).filter(
    ({ type }) =>
      (ownedConditions as readonly string[]).includes(type) && !after.conditions?.some((each) => each.type === type),
  );
  const changed = (after.conditions ?? []).flatMap((condition) => {
    // Those of others may be newer in the API than what this status was made from.
    if (!(ownedConditions as readonly string[]).includes(condition.type) && !isByKubelet(condition)) return [];
    const old = before.conditions?.find((each) => each.type === condition.type);
    if (old !== undefined && equalJson({ ...old, lastProbeTime: undefined }, condition)) return [];
    // What is no longer said must be taken away explicitly.
    const gone = Object.fromEntries(
      (['reason', 'message'] as const)
        .filter((key) => old?.[key] !== undefined && condition[key] === undefined)
        .map((key) => [key, null]),
    );
    return [{ ...condition, ...gone }];
  });
  return [...changed, ...removed.map(({ type }) => ({ type, $patch: 'delete' }))];
}
