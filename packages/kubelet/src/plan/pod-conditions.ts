import {
  isSidecar,
  isTerminalPhase,
  mayRestartAllContainers,
  type ContainerStatus as ApiContainerStatus,
  type Pod,
  type PodStatus,
} from '@naru/api';
import { specOf } from './pod-spec.ts';
import { findNamed } from './name-index.ts';

export type PodCondition = NonNullable<PodStatus['conditions']>[number];

/** A condition's status, reason and message, without timestamps. */
export interface Verdict {
  readonly status: 'True' | 'False';
  readonly reason?: string;
  readonly message?: string;
  /** Default: the generation of the pod. */
  readonly observedGeneration?: number;
}

interface ConditionFacts {
  readonly pod: Pod;
  readonly phase: string;
  readonly statuses: readonly ApiContainerStatus[];
  readonly initStatuses: readonly ApiContainerStatus[];
  readonly hasReadySandbox: boolean;
  /** Whether a RestartAllContainers action is still waiting for old containers to exit. */
  readonly isRestartingAll: boolean;
  readonly resize: { readonly pending: Verdict | undefined; readonly inProgress: Verdict | undefined };
}

/** The conditions that the kubelet owns, in upstream's order. */
export const ownedConditions = [
  'PodResizePending',
  'PodResizeInProgress',
  'PodReadyToStartContainers',
  'Initialized',
  'Ready',
  'ContainersReady',
  'PodScheduled',
  'AllContainersRestarting',
] as const;

export type OwnedCondition = (typeof ownedConditions)[number];

/** Verdicts by condition type; undefined means that the pod does not have the condition. */
export type Verdicts = Readonly<Record<OwnedCondition, Verdict | undefined>>;

export function conditionVerdicts(facts: ConditionFacts): Verdicts {
  const containersReady = containersReadyVerdict(facts);
  return {
    PodReadyToStartContainers: { status: facts.hasReadySandbox ? 'True' : 'False' },
    Initialized: initializedVerdict(facts),
    Ready: readyVerdict(facts, containersReady),
    ContainersReady: containersReady,
    PodScheduled: { status: 'True' },
    AllContainersRestarting: restartingVerdict(facts),
    PodResizePending: facts.resize.pending,
    PodResizeInProgress: facts.resize.inProgress,
  };
}

/** The AllContainersRestarting condition, which only pods with a RestartAllContainers rule have. */
function restartingVerdict({ pod, phase, isRestartingAll }: ConditionFacts): Verdict | undefined {
  if (!mayRestartAllContainers(pod.spec)) return undefined;
  if (phase === 'Succeeded') return { status: 'False', reason: 'PodCompleted' };
  if (phase === 'Failed') return { status: 'False', reason: 'PodFailed' };
  if (!isRestartingAll) return { status: 'False' };
  const message = 'container exited with restart policy rule';
  return { status: 'True', reason: 'RestartAllContainersStarted', message };
}

function initializedVerdict({ pod, phase, statuses, initStatuses }: ConditionFacts): Verdict {
  const initContainers = specOf(pod).initContainers ?? [];
  if (phase === 'Succeeded') return { status: 'True', reason: 'PodCompleted' };
  // Once a regular container has run, the pod stays initialized, regardless of its containers' current state.
  const hasStartedContainer = statuses.some(
    ({ state, containerID }) => containerID !== undefined || state?.running !== undefined,
  );
  const incomplete = hasStartedContainer
    ? []
    : initContainers
        .filter((container) => {
          const status = findNamed(initStatuses, container.name);
          return isSidecar(container) ? status?.started !== true : status?.ready !== true;
        })
        .map(({ name }) => name);
  if (incomplete.length === 0) return { status: 'True' };
  const message = `containers with incomplete status: [${incomplete.join(' ')}]`;
  return { status: 'False', reason: 'ContainersNotInitialized', message };
}

function containersReadyVerdict({ pod, phase, statuses, initStatuses }: ConditionFacts): Verdict {
  if (phase === 'Succeeded') return { status: 'False', reason: 'PodCompleted' };
  if (phase === 'Failed') return { status: 'False', reason: 'PodFailed' };
  const spec = specOf(pod);
  const watched = [...(spec.initContainers ?? []).filter(isSidecar), ...spec.containers];
  const known = [...initStatuses, ...statuses];
  const unready = watched.filter(({ name }) => findNamed(known, name)?.ready !== true).map(({ name }) => name);
  if (unready.length === 0) return { status: 'True' };
  const message = `containers with unready status: [${unready.join(' ')}]`;
  return { status: 'False', reason: 'ContainersNotReady', message };
}

function readyVerdict({ pod, phase }: ConditionFacts, containersReady: Verdict): Verdict {
  if (isTerminalPhase(phase) || containersReady.status === 'False') return containersReady;
  const problems: string[] = [];
  for (const { conditionType } of specOf(pod).readinessGates ?? []) {
    const condition = pod.status?.conditions?.find(({ type }) => type === conditionType);
    if (condition === undefined)
      problems.push(`corresponding condition of pod readiness gate "${conditionType}" does not exist.`);
    else if (condition.status !== 'True')
      problems.push(`the status of pod readiness gate "${conditionType}" is not "True", but ${condition.status}`);
  }
  if (problems.length === 0) return { status: 'True' };
  return { status: 'False', reason: 'ReadinessGatesNotReady', message: problems.join(', ') };
}

/** Merges verdicts into a pod's conditions. lastTransitionTime changes only when a condition's status does. */
export function updateConditions(
  old: readonly PodCondition[],
  verdicts: Verdicts,
  context: { readonly now: string; readonly observedGeneration: number | undefined },
): PodCondition[] {
  const { now, observedGeneration } = context;
  const owned = ownedConditions.flatMap((type): PodCondition[] => {
    const before = old.find((each) => each.type === type);
    const verdict = verdicts[type];
    if (verdict === undefined) return [];
    const lastTransitionTime = before?.status === verdict.status ? (before.lastTransitionTime ?? now) : now;
    const times = {
      lastTransitionTime,
      ...(type.startsWith('PodResize') ? { lastProbeTime: lastTransitionTime } : {}),
    };
    return [{ type, ...(observedGeneration === undefined ? {} : { observedGeneration }), ...verdict, ...times }];
  });
  const others = old.filter(({ type }) => !(ownedConditions as readonly string[]).includes(type));
  return [...owned, ...others];
}
