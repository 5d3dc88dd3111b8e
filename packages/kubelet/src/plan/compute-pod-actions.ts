import { initAndRegularContainers, isSidecar, type Container, type Pod } from '@naru/api';
import { annotations, type ContainerStatus } from '../runtime-service.ts';
import { containerHash, isInitContainer, specOf, findContainerStatus } from './pod-spec.ts';
import { needsRestart, noResize, type ResizeProgress } from './resize.ts';
import { isRestartable, lastRestartAllAt, shouldRestart, type KilledContainers } from './restart-policy.ts';
import { hasExited, isRunning, newestContainer, readySandbox, type RuntimePod } from './runtime-pod.ts';
import { allNamed, findNamed } from './name-index.ts';

/** Probe results of running containers, by container id. */
export interface ProbeResults {
  /** Containers whose liveness probe has reached its failure threshold. */
  readonly livenessFailed: ReadonlySet<string>;
  readonly startupFailed: ReadonlySet<string>;
  /** Whether the container's startup probe has succeeded; true if it has none. */
  isStarted(containerId: string, containerName: string): boolean;
}

export interface ContainerToKill {
  readonly id: string;
  readonly name: string;
  /** The reason for the kill, as text for the Killing event. */
  readonly message: string;
  readonly reason: 'ContainerChanged' | 'Resize' | 'LivenessProbe' | 'StartupProbe' | 'RestartAllContainers';
  /** Whether the container is restarted afterwards, regardless of its exit code. */
  readonly restarts: boolean;
}

/** A running container whose resources must be resized in place. */
export interface ContainerToUpdate {
  readonly id: string;
  readonly container: Container;
}

export interface ContainerToStart {
  readonly name: string;
  /** Restart count of the new container. */
  readonly attempt: number;
  /** When the previous container exited, for the restart backoff; undefined for a first start. */
  readonly lastFinishedAt?: number;
}

/** The actions that bring a pod's runtime state in line with its spec, in execution order. */
export interface PodActions {
  /** Whether to stop the sandbox and all containers, because the sandbox is not ready or the pod has finished. */
  readonly killPod: boolean;
  /** Set if a new sandbox is needed. */
  readonly createSandbox?: {
    readonly attempt: number;
    /** The containers that outlived the old sandbox, and are restarted in the new one regardless of their exit codes. */
    readonly survivors: readonly ContainerStatus[];
  };
  readonly containersToKill: readonly ContainerToKill[];
  readonly containersToUpdate: readonly ContainerToUpdate[];
  readonly containersToStart: readonly ContainerToStart[];
}

export interface PlanInput {
  readonly pod: Pod;
  readonly runtime: RuntimePod;
  readonly probes: ProbeResults;
  /** Containers that the kubelet killed in order to restart them. Default: none. */
  readonly killed?: KilledContainers;
  /** The old resources of running containers that have not been resized yet. Default: none. */
  readonly outdated?: ResizeProgress['outdated'];
}

const noneKilled: KilledContainers = new Set();
const noContainers = { containersToKill: [], containersToUpdate: [], containersToStart: [] };

/**
 * The next actions for a pod, from its spec and the runtime's state alone (upstream's computePodActions). Level-based: the
 * same input gives the same actions, and an unchanged healthy pod gives none.
 */
export function computePodActions(input: PlanInput): PodActions {
  const sandbox = readySandbox(input.runtime);
  if (sandbox === undefined) return planNewSandbox(input);
  // Init containers run again in a new sandbox and after RestartAllContainers, so earlier runs are ignored.
  const began = lastRestartAllAt(input.pod, input.runtime);
  const plan = new PodPlan(input, {
    round: only(input.runtime, ({ createdAt }) => createdAt >= began),
    current: only(input.runtime, (each) => each.createdAt >= began && each.podSandboxId === sandbox.id),
  });
  return plan.compute();
}

const only = (runtime: RuntimePod, is: (status: ContainerStatus) => boolean): RuntimePod => ({
  sandboxes: runtime.sandboxes,
  containers: runtime.containers.filter(is),
});

function planNewSandbox({ pod, runtime, killed = noneKilled }: PlanInput): PodActions {
  const spec = specOf(pod);
  const running = initAndRegularContainers(spec).flatMap((container) => {
    const status = newestContainer(runtime, container.name);
    return status !== undefined && isRunning(status) ? [{ container, status }] : [];
  });
  const survivors = running.filter(({ container }) => isRestartable(pod, container)).map(({ status }) => status);
  const failsInitialization = running.some(
    ({ container }) => isInitContainer(pod, container.name) && !isRestartable(pod, container),
  );
  const hasWork = spec.containers.some((container) => {
    const status = newestContainer(runtime, container.name);
    return survivors.some((each) => each === status) || shouldRestart(pod, container, { status, killed });
  });
  if (failsInitialization || !hasWork) {
    const isAlive =
      runtime.containers.some(isRunning) || runtime.sandboxes.some(({ state }) => state === 'SANDBOX_READY');
    return { killPod: isAlive, ...noContainers };
  }
  const attempt = (runtime.sandboxes[0]?.metadata.attempt ?? -1) + 1;
  return { killPod: runtime.sandboxes.length > 0, ...noContainers, createSandbox: { attempt, survivors } };
}

class PodPlan {
  readonly #pod: Pod;
  readonly #all: RuntimePod;
  readonly #round: RuntimePod;
  readonly #current: RuntimePod;
  readonly #probes: ProbeResults;
  readonly #killed: KilledContainers;
  readonly #outdated: ResizeProgress['outdated'];
  readonly #toKill: ContainerToKill[] = [];
  readonly #toUpdate: ContainerToUpdate[] = [];
  readonly #toStart: ContainerToStart[] = [];
  #kept = 0;

  constructor(input: PlanInput, { round, current }: { readonly round: RuntimePod; readonly current: RuntimePod }) {
    this.#pod = input.pod;
    this.#all = input.runtime;
    this.#probes = input.probes;
    this.#killed = input.killed ?? noneKilled;
    this.#outdated = input.outdated ?? noResize.outdated;
    this.#round = round;
    this.#current = current;
  }

  compute(): PodActions {
    const earlier = this.#all.containers.filter((each) => isRunning(each) && !this.#round.containers.includes(each));
    if (earlier.length > 0) return { killPod: false, ...noContainers, containersToKill: earlier.map(killForAll) };
    // Ephemeral containers start first, since they may be needed to debug a stuck init container.
    for (const container of specOf(this.#pod).ephemeralContainers ?? [])
      if (newestContainer(this.#all, container.name) === undefined) this.#start(container);
    const initialized = this.#planInitContainers();
    if (initialized === 'failed') return { killPod: true, ...noContainers };
    if (initialized === 'done') {
      for (const container of specOf(this.#pod).containers) this.#planContainer(container);
      // No regular container is running or will start, so the pod has finished and its sidecars are stopped.
      if (this.#kept === 0 && !this.#startsRegular()) return { killPod: true, ...noContainers };
    }
    return {
      killPod: false,
      containersToKill: this.#toKill,
      containersToUpdate: this.#toUpdate,
      containersToStart: this.#toStart,
    };
  }

  #startsRegular(): boolean {
    return this.#toStart.some(({ name }) => findNamed(specOf(this.#pod).containers, name) !== undefined);
  }

  /**
   * Plans init containers and sidecars. Returns `pending` if one must still start or finish, and `failed` if one failed for good.
   */
  #planInitContainers(): 'done' | 'pending' | 'failed' {
    const spec = specOf(this.#pod);
    const initContainers = spec.initContainers ?? [];
    // Once a regular container exists, initialization is complete and only sidecars are still managed.
    const isInitialized = spec.containers.some(({ name }) => newestContainer(this.#current, name) !== undefined);
    for (const container of initContainers) {
      const status = newestContainer(this.#current, container.name);
      if (isSidecar(container)) {
        const isStarted = this.#planSidecar(container, status);
        if (!isStarted && !isInitialized) return 'pending';
        continue;
      }
      if (isInitialized || (hasExited(status) && status?.exitCode === 0)) continue;
      if (isRunning(status)) {
        this.#planRunning(container, status);
        return 'pending';
      }
      if (status !== undefined && !this.#shouldRestart(container, status)) return 'failed';
      this.#start(container);
      return 'pending';
    }
    return 'done';
  }

  #planSidecar(container: Container, status: ContainerStatus | undefined): boolean {
    if (!isRunning(status) || status === undefined) {
      this.#start(container);
      return false;
    }
    if (this.#planRunning(container, status)) return false;
    return this.#probes.isStarted(status.id, container.name);
  }

  #planContainer(container: Container): void {
    const status = newestContainer(this.#current, container.name);
    if (!isRunning(status) || status === undefined) {
      if (this.#shouldRestart(container, newestContainer(this.#round, container.name))) this.#start(container);
      return;
    }
    // A container that is being killed counts as kept, since it may be restarted after it exits.
    this.#planRunning(container, status);
    this.#kept++;
  }

  #shouldRestart(container: Container, status: ContainerStatus | undefined): boolean {
    return shouldRestart(this.#pod, container, { status, killed: this.#killed });
  }

  /**
   * Plans a kill if a running container's definition changed, a probe failed or a resize requires a restart. Otherwise plans any
   * pending in-place resize. Returns whether the container will be killed.
   */
  #planRunning(container: Container, status: ContainerStatus | undefined): boolean {
    if (status === undefined) return false;
    const hash = status.annotations[annotations.containerHash];
    const { id } = status;
    const { name } = container;
    const kill = (reason: ContainerToKill['reason'], why: string): boolean => {
      // A changed definition or a resize restarts the container regardless of the restart policy.
      const restarts = reason === 'ContainerChanged' || reason === 'Resize' || isRestartable(this.#pod, container);
      const message = `Container ${name} ${why}${restarts && reason !== 'Resize' ? ', will be restarted' : ''}`;
      this.#toKill.push({ id, name, reason, message, restarts });
      return true;
    };
    if (hash !== undefined && hash !== containerHash(container)) return kill('ContainerChanged', 'definition changed');
    if (this.#probes.livenessFailed.has(id)) return kill('LivenessProbe', 'failed liveness probe');
    if (this.#probes.startupFailed.has(id)) return kill('StartupProbe', 'failed startup probe');
    const before = this.#outdated.get(id);
    if (before === undefined) return false;
    if (needsRestart(container, before)) return kill('Resize', 'resize requires restart');
    this.#toUpdate.push({ id, container });
    return false;
  }

  #start(container: Container): void {
    const last = newestContainer(this.#all, container.name);
    // The backoff ignores a container that the kubelet has just killed, so only repeated kills delay the restart, as upstream.
    const ended = allNamed(this.#all.containers, container.name).find(
      (each) => hasExited(each) && !this.#killed.has(each.id),
    );
    this.#toStart.push({
      name: container.name,
      attempt: last === undefined ? this.#restartsBefore(container.name) : last.metadata.attempt + 1,
      ...(ended === undefined ? {} : { lastFinishedAt: ended.finishedAt }),
    });
  }

  /** The next restart count according to the API status, for a container that the runtime has no record of. */
  #restartsBefore(name: string): number {
    const status = findContainerStatus(this.#pod, name);
    return status?.containerID === undefined ? 0 : status.restartCount + 1;
  }
}

const killForAll = ({ id, metadata: { name } }: ContainerStatus): ContainerToKill => ({
  id,
  name,
  reason: 'RestartAllContainers',
  message: `Container ${name} will be restarted with all others`,
  restarts: true,
});
