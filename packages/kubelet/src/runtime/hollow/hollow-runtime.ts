import { allContainers, namespaceOf, parseTime, type Container, type Pod, type Stored } from '@naru/api';
import { parseDuration, type Cancel, type Clock } from '@naru/component';
import { RuntimeError } from '../../errors.ts';
import { hollowExit, type HollowExit } from './hollow-life.ts';
import type { HollowNetwork } from './hollow-network.ts';
import { allContainerStatuses, containerHash, specOf } from '../../plan/pod-spec.ts';
import {
  annotations,
  labels,
  type ContainerConfig,
  type ContainerEvent,
  type ContainerStats,
  type ContainerStatus,
  type ExecProcess,
  type ExecSyncResponse,
  type LabelFilter,
  type PodSandbox,
  type PodSandboxConfig,
  type RuntimeService,
} from '../../runtime-service.ts';

/** The container annotation that holds its run time and exit code, as JSON. */
const lifeAnnotation = 'hollow.naru.dev/life';

/** The container annotation that tells the hollow runtime when and how the container exits. */
export function hollowExitAnnotation(pod: Stored<Pod>, container: Container): Readonly<Record<string, string>> {
  const life = hollowExit(pod, container, parseDuration);
  return life === undefined ? {} : { [lifeAnnotation]: JSON.stringify(life) };
}

interface HollowPod {
  readonly sandboxes: Map<string, PodSandbox>;
  readonly containers: Map<string, ContainerStatus>;
}

interface HollowRuntimeOptions {
  readonly network: HollowNetwork;
  readonly nodeIP: string;
  readonly runtimeVersion: string;
  readonly clock: Clock;
}

/**
 * A runtime that only simulates pods. Every container starts immediately, and runs until it is stopped or its simulated run time
 * is over. State is kept in memory and indexed by pod, so thousands of pods are cheap. After a restart it is restored from the
 * API.
 */
export class HollowRuntime implements RuntimeService {
  readonly version: { readonly runtimeName: string; readonly runtimeVersion: string };
  readonly #options: HollowRuntimeOptions;
  readonly #pods = new Map<string, HollowPod>();
  /** Pod uid of each sandbox and container. */
  readonly #owners = new Map<string, string>();
  /** Exit timers by container id. */
  readonly #ends = new Map<string, Cancel>();
  readonly #listeners = new Set<(event: ContainerEvent) => void>();
  #sequence = 0;

  constructor(options: HollowRuntimeOptions) {
    this.#options = options;
    this.version = { runtimeName: 'hollow', runtimeVersion: options.runtimeVersion };
  }

  /** Recreates a running pod's sandbox and containers from its API status, after a kubelet restart. */
  restore(pod: Stored<Pod>): void {
    const { uid, name } = pod.metadata;
    const namespace = namespaceOf(pod);
    const statuses = allContainerStatuses(pod.status);
    const podIP = pod.status?.podIP;
    if (podIP === undefined || !statuses.some(({ state }) => state?.running !== undefined)) return;
    const id = this.#newId();
    const config = {
      metadata: { name, namespace, uid, attempt: 0 },
      hostname: name,
      logDirectory: '',
      labels: { [labels.podUid]: uid },
      annotations: {},
      hostNetwork: specOf(pod).hostNetwork === true,
    };
    this.#putSandbox({ id, config, ip: podIP, createdAt: parseTime(pod.status?.startTime) });
    if (!config.hostNetwork) this.#options.network.reserve(id, podIP);
    for (const { name, restartCount, containerID, state, image } of statuses) {
      const startedAt = parseTime(state?.running?.startedAt ?? state?.terminated?.startedAt);
      const container = allContainers(pod.spec).find((each) => each.name === name);
      if (containerID === undefined || container === undefined || state?.waiting !== undefined) continue;
      this.#putContainer(uid, {
        id: containerID.slice(containerID.indexOf('://') + 3),
        podSandboxId: id,
        metadata: { name, attempt: restartCount },
        state: state?.running === undefined ? 'CONTAINER_EXITED' : 'CONTAINER_RUNNING',
        createdAt: startedAt,
        startedAt,
        finishedAt: parseTime(state?.terminated?.finishedAt) || 0,
        exitCode: state?.terminated?.exitCode ?? 0,
        image,
        imageRef: image,
        reason: state?.terminated?.reason ?? '',
        message: '',
        labels: { [labels.podUid]: uid },
        annotations: {
          [annotations.containerHash]: containerHash(container),
          ...hollowExitAnnotation(pod, container),
        },
        logPath: '',
      });
      this.#awaitEnd(containerID.slice(containerID.indexOf('://') + 3));
    }
  }

  async runPodSandbox(config: PodSandboxConfig): Promise<string> {
    const id = this.#newId();
    const ip = config.hostNetwork ? this.#options.nodeIP : (await this.#options.network.setUpPod(id)).ip;
    this.#putSandbox({ id, config, ip, createdAt: this.#options.clock.now() });
    return id;
  }

  async stopPodSandbox(podSandboxId: string): Promise<void> {
    const pod = this.#podOf(podSandboxId);
    const sandbox = pod?.sandboxes.get(podSandboxId);
    if (pod === undefined || sandbox === undefined) return;
    for (const { id, podSandboxId: of } of pod.containers.values()) if (of === podSandboxId) this.#stop(pod, id);
    pod.sandboxes.set(podSandboxId, { ...sandbox, state: 'SANDBOX_NOTREADY', ip: '' });
    await this.#options.network.tearDownPod(podSandboxId);
  }

  async removePodSandbox(podSandboxId: string): Promise<void> {
    await this.stopPodSandbox(podSandboxId);
    const pod = this.#podOf(podSandboxId);
    const uid = this.#owners.get(podSandboxId);
    if (pod === undefined || uid === undefined) return;
    for (const { id, podSandboxId: of } of pod.containers.values()) {
      if (of !== podSandboxId) continue;
      pod.containers.delete(id);
      this.#owners.delete(id);
    }
    pod.sandboxes.delete(podSandboxId);
    this.#owners.delete(podSandboxId);
    if (pod.sandboxes.size === 0) this.#pods.delete(uid);
  }

  async listPodSandbox(filter: LabelFilter = {}): Promise<readonly PodSandbox[]> {
    return this.#select(filter).flatMap(({ sandboxes }) => [...sandboxes.values()]);
  }

  async createContainer(podSandboxId: string, config: ContainerConfig): Promise<string> {
    const uid = this.#owners.get(podSandboxId);
    if (uid === undefined) throw new RuntimeError('not-found', `sandbox ${podSandboxId} not found`);
    const id = this.#newId();
    this.#putContainer(uid, {
      id,
      podSandboxId,
      metadata: config.metadata,
      state: 'CONTAINER_CREATED',
      createdAt: this.#options.clock.now(),
      startedAt: 0,
      finishedAt: 0,
      exitCode: 0,
      image: config.image,
      imageRef: config.image,
      reason: '',
      message: '',
      labels: config.labels,
      annotations: config.annotations,
      logPath: '',
    });
    return id;
  }

  async startContainer(containerId: string): Promise<void> {
    const pod = this.#podOf(containerId);
    const status = pod?.containers.get(containerId);
    if (pod === undefined || status === undefined)
      throw new RuntimeError('not-found', `container ${containerId} not found`);
    pod.containers.set(containerId, { ...status, state: 'CONTAINER_RUNNING', startedAt: this.#options.clock.now() });
    this.#awaitEnd(containerId);
  }

  async stopContainer(containerId: string): Promise<void> {
    const pod = this.#podOf(containerId);
    if (pod !== undefined) this.#stop(pod, containerId);
  }

  async removeContainer(containerId: string): Promise<void> {
    this.#podOf(containerId)?.containers.delete(containerId);
    this.#owners.delete(containerId);
  }

  async listContainers(filter: LabelFilter = {}): Promise<readonly ContainerStatus[]> {
    return this.#select(filter).flatMap(({ containers }) => [...containers.values()]);
  }

  async containerStatus(containerId: string): Promise<ContainerStatus> {
    const status = this.#podOf(containerId)?.containers.get(containerId);
    if (status === undefined) throw new RuntimeError('not-found', `container ${containerId} not found`);
    return status;
  }

  /** Always empty: the kubelet takes hollow pods' usage from their annotations. */
  async listContainerStats(): Promise<readonly ContainerStats[]> {
    return [];
  }

  async execSync(): Promise<ExecSyncResponse> {
    throw new RuntimeError('failed-precondition', 'hollow containers have no processes');
  }

  async exec(): Promise<ExecProcess> {
    throw new RuntimeError('failed-precondition', 'hollow containers have no processes');
  }

  async reopenContainerLog(): Promise<void> {}

  /** Events are emitted only for containers that exit on their own. */
  onContainerEvent(listener: (event: ContainerEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const cancel of this.#ends.values()) cancel();
    this.#ends.clear();
  }

  /** Schedules a running container's simulated exit, if it has one. */
  #awaitEnd(id: string): void {
    const status = this.#podOf(id)?.containers.get(id);
    const life = status?.annotations[lifeAnnotation];
    if (status?.state !== 'CONTAINER_RUNNING' || life === undefined) return;
    const { runsMs, exitCode } = JSON.parse(life) as HollowExit;
    const { clock } = this.#options;
    const end = (): void => {
      const pod = this.#podOf(id);
      const podUid = this.#owners.get(id);
      if (pod === undefined || podUid === undefined) return;
      this.#stop(pod, id, exitCode);
      for (const listener of this.#listeners) listener({ containerId: id, type: 'CONTAINER_STOPPED_EVENT', podUid });
    };
    this.#ends.set(id, clock.after(Math.max(0, status.startedAt + runsMs - clock.now()), end));
  }

  #newId(): string {
    // The timestamp keeps ids unique across kubelet restarts.
    return `${Math.floor(this.#options.clock.now()).toString(16)}${(this.#sequence++).toString(16).padStart(8, '0')}`.padStart(
      64,
      '0',
    );
  }

  #podOf(id: string): HollowPod | undefined {
    return this.#pods.get(this.#owners.get(id) ?? '');
  }

  #select({ labelSelector }: LabelFilter): readonly HollowPod[] {
    const uid = labelSelector?.[labels.podUid];
    if (uid === undefined) return [...this.#pods.values()];
    const pod = this.#pods.get(uid);
    return pod === undefined ? [] : [pod];
  }

  #putSandbox(sandbox: {
    readonly id: string;
    readonly config: PodSandboxConfig;
    readonly ip: string;
    readonly createdAt: number;
  }): void {
    const { id, config, ip, createdAt } = sandbox;
    const { uid } = config.metadata;
    const pod = this.#pods.get(uid) ?? { sandboxes: new Map(), containers: new Map() };
    pod.sandboxes.set(id, {
      id,
      metadata: config.metadata,
      state: 'SANDBOX_READY',
      createdAt,
      labels: config.labels,
      annotations: config.annotations,
      ip,
    });
    this.#pods.set(uid, pod);
    this.#owners.set(id, uid);
  }

  #putContainer(uid: string, status: ContainerStatus): void {
    this.#pods.get(uid)?.containers.set(status.id, status);
    this.#owners.set(status.id, uid);
  }

  #stop(pod: HollowPod, id: string, exitCode = 0): void {
    this.#ends.get(id)?.();
    this.#ends.delete(id);
    const status = pod.containers.get(id);
    if (status?.state !== 'CONTAINER_RUNNING') return;
    const finishedAt = this.#options.clock.now();
    const reason = exitCode === 0 ? 'Completed' : 'Error';
    pod.containers.set(id, { ...status, state: 'CONTAINER_EXITED', finishedAt, exitCode, reason });
  }
}
