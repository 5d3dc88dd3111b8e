import { isSidecar, type Container, type Pod } from '@naru/api';
import { annotations, type ContainerStatus } from '../runtime-service.ts';
import { allContainerStatuses, containerHash, specOf } from './pod-spec.ts';
import { needsRestart, noResize, type ResizeProgress } from './resize.ts';
import { isRestartable, lastRestartAllAt, shouldRestart, type KilledContainers } from './restart-policy.ts';
import { hasExited, isRunning, newestContainer, readySandbox, type RuntimePod } from './runtime-pod.ts';

/** What probes have found of running containers, by container id. */
export interface ProbeResults {
  /** Liveness probes that have failed often enough. */
  readonly livenessFailed: ReadonlySet<string>;
  readonly startupFailed: ReadonlySet<string>;
  /** Containers whose startup probe has succeeded, or that have none. */
  isStarted(containerId: string, containerName: string): boolean;
}

export interface ContainerToKill {
  readonly id: string;
  readonly name: string;
  /** Why, for the event and the log. */
  readonly message: string;
  readonly reason: 'ContainerChanged' | 'Resize' | 'LivenessProbe' | 'StartupProbe' | 'RestartAllContainers';
  /** It starts again afterwards, however it exits. */
  readonly restarts: boolean;
}

/** What a running container may use has changed. */
export interface ContainerToUpdate {
  readonly id: string;
  readonly container: Container;
}

export interface ContainerToStart {
  readonly name: string;
  /** Restart count of the new container. */
  readonly attempt: number;
  /** When the last one ended, for the backoff; undefined for a first start. */
  readonly lastFinishedAt?: number;
}

/** What must be done to bring a pod from what the runtime has to what its spec says, in this order. */
export interface PodActions {
  /** The sandbox and all its containers must go: it is no longer ready, or the pod is done. */
  readonly killPod: boolean;
  /** A new sandbox is needed, with this attempt. */
  readonly createSandbox?: { readonly attempt: number };
  readonly containersToKill: readonly ContainerToKill[];
  readonly containersToUpdate: readonly ContainerToUpdate[];
  readonly containersToStart: readonly ContainerToStart[];
}

export interface PlanInput {
  readonly pod: Pod;
  readonly runtime: RuntimePod;
  readonly probes: ProbeResults;
  /** Default: none. */
  readonly killed?: KilledContainers;
  /** What running containers still have of before a resize. Default: none. */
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
  // Init containers run once per sandbox and round: those of an earlier one do not count.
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
  const none = { killPod: runtime.sandboxes.length > 0, ...noContainers };
  const attempt = (runtime.sandboxes[0]?.metadata.attempt ?? -1) + 1;
  const wanted = specOf(pod).containers.some((each) =>
    shouldRestart(pod, each, { status: newestContainer(runtime, each.name), killed }),
  );
  // A pod whose containers have all ended for good needs no new sandbox.
  if (!wanted) return { ...none, killPod: runtime.sandboxes.some(({ state }) => state === 'SANDBOX_READY') };
  return { ...none, createSandbox: { attempt } };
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
    // Before all others: they may be there to see why an init container does not end.
    for (const container of specOf(this.#pod).ephemeralContainers ?? [])
      if (newestContainer(this.#all, container.name) === undefined) this.#start(container);
    const initialized = this.#planInitContainers();
    if (initialized === 'failed') return { killPod: true, ...noContainers };
    if (initialized === 'done') {
      for (const container of specOf(this.#pod).containers) this.#planContainer(container);
      // Nothing runs and nothing will: the pod is finished, and so are its sidecars.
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
    return specOf(this.#pod).containers.some(({ name }) => this.#toStart.some((each) => each.name === name));
  }

  /** `pending`: one of them must run or end first. `failed`: one has failed for good. */
  #planInitContainers(): 'done' | 'pending' | 'failed' {
    const spec = specOf(this.#pod);
    const initContainers = spec.initContainers ?? [];
    // Once a regular container exists, initialization is over; only sidecars are still looked after.
    const isOver = spec.containers.some(({ name }) => newestContainer(this.#current, name) !== undefined);
    for (const container of initContainers) {
      const status = newestContainer(this.#current, container.name);
      if (isSidecar(container)) {
        const isStarted = this.#planSidecar(container, status);
        if (!isStarted && !isOver) return 'pending';
        continue;
      }
      if (isOver || (hasExited(status) && status?.exitCode === 0)) continue;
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
    // One that is killed may start again once it has ended; until then the pod is not finished.
    this.#planRunning(container, status);
    this.#kept++;
  }

  #shouldRestart(container: Container, status: ContainerStatus | undefined): boolean {
    return shouldRestart(this.#pod, container, { status, killed: this.#killed });
  }

  /**
   * A running container whose definition changed or whose probe failed is killed; its end makes it start again. One that is
   * well gets what it may use now.
   */
  #planRunning(container: Container, status: ContainerStatus | undefined): boolean {
    if (status === undefined) return false;
    const hash = status.annotations[annotations.containerHash];
    const { id } = status;
    const { name } = container;
    const kill = (reason: ContainerToKill['reason'], why: string): boolean => {
      // Another definition starts under every policy.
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
    // What the kubelet has killed just now it starts at once, unless it has to do so again and again, as upstream.
    const ended = this.#all.containers.find(
      (each) => each.metadata.name === container.name && hasExited(each) && !this.#killed.has(each.id),
    );
    this.#toStart.push({
      name: container.name,
      attempt: last === undefined ? this.#restartsBefore(container.name) : last.metadata.attempt + 1,
      ...(ended === undefined ? {} : { lastFinishedAt: ended.finishedAt }),
    });
  }

  /** The runtime has forgotten the container, but the API has not: the count goes on. */
  #restartsBefore(name: string): number {
    const status = allContainerStatuses(this.#pod.status).find((each) => each.name === name);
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
