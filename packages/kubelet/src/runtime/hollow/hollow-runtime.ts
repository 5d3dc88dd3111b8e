import { hash } from 'node:crypto';
import {
  allContainers,
  equalJson,
  findCondition,
  isTerminalPhase,
  namespaceOf,
  parseTime,
  podIPsOf,
  type Pod,
  type Stored,
} from '@naru/api';
import type { Cancel, Clock } from '@naru/component';
import { RuntimeError } from '../../errors.ts';
import { hollowExit, type HollowTermination } from './hollow-life.ts';
import type { HollowNetwork } from './hollow-network.ts';
import { allContainerStatuses, containerHash, specOf } from '../../plan/pod-spec.ts';
import {
  annotations,
  labels,
  sandboxAddresses,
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
  type SandboxAddresses,
} from '../../runtime-service.ts';

/** The exit code after SIGTERM, for a container that is stopped before its run time is over. */
const INTERRUPTED = 143;

/** IDs derive from what they identify, so they stay unique across kubelet restarts, even while the clock stands still. */
const idOf = (podUid: string, name: string, attempt: number): string => hash('sha256', `${podUid}/${name}/${attempt}`);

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
  /** The latest version of each pod, whose annotations say when its containers exit. */
  readonly #followed = new Map<string, Stored<Pod>>();

  constructor(options: HollowRuntimeOptions) {
    this.#options = options;
    this.version = { runtimeName: 'hollow', runtimeVersion: options.runtimeVersion };
  }

  /** Reschedules the exits of a pod's containers if its annotations have changed, and returns whether they have. */
  follow(pod: Stored<Pod>): boolean {
    const { uid, annotations: current } = pod.metadata;
    const before = this.#followed.get(uid);
    this.#followed.set(uid, pod);
    if (before === undefined || equalJson(before.metadata.annotations, current)) return false;
    for (const id of this.#pods.get(uid)?.containers.keys() ?? []) this.#awaitEnd(id);
    return true;
  }

  forget(podUid: string): void {
    this.#followed.delete(podUid);
  }

  /** Recreates a pod's sandbox and the last run of each container from its API status, after a kubelet restart. */
  restore(pod: Stored<Pod>): void {
    const { uid, name } = pod.metadata;
    const namespace = namespaceOf(pod);
    const podIPs = podIPsOf(pod);
    if (podIPs.length === 0 || isTerminalPhase(pod.status?.phase)) return;
    // A pod in the host's network has an IP before it has a sandbox.
    if (findCondition(pod.status?.conditions, 'PodReadyToStartContainers')?.status === 'False') return;
    this.follow(pod);
    const id = idOf(uid, '', 0);
    const config = {
      metadata: { name, namespace, uid, attempt: 0 },
      hostname: name,
      logDirectory: '',
      labels: { [labels.podUid]: uid },
      annotations: {},
      hostNetwork: specOf(pod).hostNetwork === true,
    };
    this.#putSandbox({ id, config, addresses: sandboxAddresses(podIPs), createdAt: parseTime(pod.status?.startTime) });
    if (!config.hostNetwork) this.#options.network.reserve(id, podIPs);
    for (const { name, restartCount, containerID, state, lastState, image } of allContainerStatuses(pod.status)) {
      const { running, terminated } = (state?.waiting === undefined ? state : lastState) ?? {};
      if (containerID === undefined || (running ?? terminated) === undefined) continue;
      const containerId = containerID.slice(containerID.indexOf('://') + 3);
      const startedAt = parseTime((running ?? terminated)?.startedAt);
      this.#putContainer(uid, {
        id: containerId,
        podSandboxId: id,
        metadata: { name, attempt: restartCount },
        state: running === undefined ? 'CONTAINER_EXITED' : 'CONTAINER_RUNNING',
        createdAt: startedAt,
        startedAt,
        finishedAt: parseTime(terminated?.finishedAt) || 0,
        exitCode: terminated?.exitCode ?? 0,
        image,
        imageRef: image,
        reason: terminated?.reason ?? '',
        message: terminated?.message ?? '',
        labels: { [labels.podUid]: uid },
        annotations: { [annotations.containerHash]: containerHash({ name, image }) },
        logPath: '',
      });
      this.#awaitEnd(containerId);
    }
  }

  async runPodSandbox(config: PodSandboxConfig): Promise<string> {
    const id = idOf(config.metadata.uid, '', config.metadata.attempt);
    const addresses = config.hostNetwork ? { ip: this.#options.nodeIP } : await this.#options.network.setUpPod(id);
    this.#putSandbox({ id, config, addresses, createdAt: this.#options.clock.now() });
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
    const id = idOf(uid, config.metadata.name, config.metadata.attempt);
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

  /** Schedules a running container's simulated exit, if it has one. An exit that is due happens at once. */
  #awaitEnd(id: string): void {
    this.#cancelEnd(id);
    const podUid = this.#owners.get(id) ?? '';
    const [pod, followed] = [this.#pods.get(podUid), this.#followed.get(podUid)];
    const status = pod?.containers.get(id);
    if (pod === undefined || followed === undefined || status?.state !== 'CONTAINER_RUNNING') return;
    const { name, attempt } = status.metadata;
    const container = allContainers(followed.spec).find((each) => each.name === name);
    const exit = container && hollowExit(followed, { container, attempt });
    if (exit === undefined) return;
    const { clock } = this.#options;
    const end = (): void => {
      this.#stop(pod, id, exit);
      for (const listener of this.#listeners) listener({ containerId: id, type: 'CONTAINER_STOPPED_EVENT', podUid });
    };
    const leftMs = status.startedAt + exit.runsMs - clock.now();
    if (exit.runsMs === 0 || leftMs <= 0) end();
    else this.#ends.set(id, clock.after(leftMs, end));
  }

  #cancelEnd(id: string): void {
    this.#ends.get(id)?.();
    this.#ends.delete(id);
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
    readonly addresses: SandboxAddresses;
    readonly createdAt: number;
  }): void {
    const { id, config, addresses, createdAt } = sandbox;
    const { uid } = config.metadata;
    const pod = this.#pods.get(uid) ?? { sandboxes: new Map(), containers: new Map() };
    pod.sandboxes.set(id, {
      id,
      metadata: config.metadata,
      state: 'SANDBOX_READY',
      createdAt,
      labels: config.labels,
      annotations: config.annotations,
      ...addresses,
    });
    this.#pods.set(uid, pod);
    this.#owners.set(id, uid);
  }

  #putContainer(uid: string, status: ContainerStatus): void {
    this.#pods.get(uid)?.containers.set(status.id, status);
    this.#owners.set(status.id, uid);
  }

  /** Without a `termination`, a server shuts down cleanly, and a container that has work left fails. */
  #stop(pod: HollowPod, id: string, termination?: HollowTermination): void {
    const { exitCode, reason, message = '' } = termination ?? { exitCode: this.#ends.has(id) ? INTERRUPTED : 0 };
    this.#cancelEnd(id);
    const status = pod.containers.get(id);
    if (status?.state !== 'CONTAINER_RUNNING') return;
    const finishedAt = this.#options.clock.now();
    const ended = { finishedAt, exitCode, reason: reason ?? (exitCode === 0 ? 'Completed' : 'Error'), message };
    pod.containers.set(id, { ...status, state: 'CONTAINER_EXITED', ...ended });
  }
}
