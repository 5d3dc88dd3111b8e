import type { Clock } from '@naru/component';
import { RuntimeError } from '../../src/errors.ts';
import {
  labels,
  type ContainerConfig,
  type ContainerEvent,
  type ContainerStats,
  type ContainerStatus,
  type ExecProcess,
  type ExecSyncResponse,
  type LabelFilter,
  type LinuxContainerResources,
  type PodSandbox,
  type PodSandboxConfig,
  type RuntimeService,
} from '../../src/runtime-service.ts';

/** A container's scripted behavior. */
export interface Program {
  /** How long it takes to start; default: no time. */
  readonly startMs?: number;
  /** Ends by itself after `ms`. */
  readonly ends?: { readonly ms: number; readonly exitCode: number };
  /** The reaction to a stop signal. By default, the container ignores it and is killed after its grace period. */
  readonly onStop?: { readonly ms: number; readonly exitCode: number };
}

interface Running {
  status: ContainerStatus;
  readonly config: ContainerConfig;
  readonly waiters: (() => void)[];
}

/** A runtime with scripted containers, on the test's clock. `calls` lists the kubelet's requests with their time in seconds. */
export class ScriptedRuntime implements RuntimeService {
  readonly version = { runtimeName: 'scripted', runtimeVersion: '0' };
  readonly calls: string[] = [];
  /** By container name. Other containers keep running, and exit as soon as they are stopped. */
  readonly programs: Record<string, Program> = {};
  /** Of each container, in bytes. */
  memoryUsage = 0;
  /** Called for each execSync; the exit code. */
  onExec: (container: string, command: readonly string[]) => number | Promise<number> = () => 0;
  readonly #clock: Clock;
  readonly #sandboxes = new Map<string, PodSandbox>();
  readonly #containers = new Map<string, Running>();
  readonly #listeners = new Set<(event: ContainerEvent) => void>();
  /** Ends that are due but not told yet: as with a real runtime, whoever lists containers finds them first. */
  readonly #due = new Set<() => void>();
  #ids = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  async runPodSandbox(config: PodSandboxConfig): Promise<string> {
    const id = `sandbox-${this.#ids++}`;
    this.#note(
      ['sandbox', config.metadata.attempt, config.runtimeHandler].filter((each) => each !== undefined).join(' '),
    );
    const { metadata, labels: of, annotations } = config;
    const createdAt = this.#clock.now();
    this.#sandboxes.set(id, {
      id,
      metadata,
      state: 'SANDBOX_READY',
      createdAt,
      labels: of,
      annotations,
      ip: `10.0.0.${this.#ids}`,
    });
    return id;
  }

  async stopPodSandbox(id: string): Promise<void> {
    const sandbox = this.#sandboxes.get(id);
    if (sandbox === undefined) return;
    for (const [each, { status }] of this.#containers)
      if (status.podSandboxId === id && status.state === 'CONTAINER_RUNNING') this.end(each, 137);
    this.#sandboxes.set(id, { ...sandbox, state: 'SANDBOX_NOTREADY', ip: '' });
  }

  async removePodSandbox(id: string): Promise<void> {
    await this.stopPodSandbox(id);
    for (const [each, { status }] of this.#containers) if (status.podSandboxId === id) this.#containers.delete(each);
    this.#sandboxes.delete(id);
  }

  async listPodSandbox(filter: LabelFilter = {}): Promise<readonly PodSandbox[]> {
    return [...this.#sandboxes.values()].filter((each) => matches(each.labels, filter));
  }

  /** The configs of the created containers. */
  readonly configs: ContainerConfig[] = [];

  async createContainer(podSandboxId: string, config: ContainerConfig, sandbox: PodSandboxConfig): Promise<string> {
    this.configs.push(config);
    const { metadata, image, annotations } = config;
    // Of several pods' containers of one name the later ones have their pod's uid in their ids.
    const short = `${metadata.name}-${metadata.attempt}`;
    const id = this.#containers.has(short) ? `${short}-${sandbox.metadata.uid}` : short;
    const status: ContainerStatus = {
      id,
      podSandboxId,
      metadata,
      state: 'CONTAINER_CREATED',
      createdAt: this.#clock.now(),
      startedAt: 0,
      finishedAt: 0,
      exitCode: 0,
      image,
      imageRef: image,
      reason: '',
      message: '',
      labels: config.labels,
      annotations,
      logPath: `${sandbox.logDirectory}/${config.logPath}`,
    };
    this.#containers.set(id, { status, config, waiters: [] });
    this.#emit(id, 'CONTAINER_CREATED_EVENT');
    return id;
  }

  async startContainer(id: string): Promise<void> {
    const container = this.#get(id);
    this.#note(`start ${id}`);
    const { startMs = 0 } = this.programs[container.config.metadata.name] ?? {};
    if (startMs > 0) await this.#clock.sleep(startMs);
    container.status = { ...container.status, state: 'CONTAINER_RUNNING', startedAt: this.#clock.now() };
    const { ends } = this.programs[container.config.metadata.name] ?? {};
    if (ends !== undefined) this.#clock.after(ends.ms, () => this.end(id, ends.exitCode));
    this.#emit(id, 'CONTAINER_STARTED_EVENT');
  }

  async stopContainer(id: string, { timeoutSeconds }: { readonly timeoutSeconds: number }): Promise<void> {
    const container = this.#containers.get(id);
    if (container === undefined || container.status.state !== 'CONTAINER_RUNNING') return;
    this.#note(`stop ${id} ${timeoutSeconds}`);
    const { onStop } = this.programs[container.config.metadata.name] ?? { onStop: { ms: 0, exitCode: 143 } };
    const ended = new Promise<void>((resolve) => container.waiters.push(resolve));
    if (onStop !== undefined) this.#clock.after(onStop.ms, () => this.end(id, onStop.exitCode));
    this.#clock.after(timeoutSeconds * 1000, () => this.end(id, 137));
    await ended;
  }

  async removeContainer(id: string): Promise<void> {
    this.#containers.delete(id);
  }

  async listContainers(filter: LabelFilter = {}): Promise<readonly ContainerStatus[]> {
    for (const tell of this.#due) tell();
    return [...this.#containers.values()].map(({ status }) => status).filter((each) => matches(each.labels, filter));
  }

  async containerStatus(id: string): Promise<ContainerStatus> {
    return this.#get(id).status;
  }

  async listContainerStats(): Promise<readonly ContainerStats[]> {
    const used = { timestamp: this.#clock.now(), cpuNanoseconds: 0, workingSetBytes: this.memoryUsage };
    return [...this.#containers.keys()].map((id) => ({ id, ...used }));
  }

  async updateContainerResources(id: string, { memoryLimitInBytes }: LinuxContainerResources): Promise<void> {
    this.#note(`update ${id} ${memoryLimitInBytes}`);
  }

  async execSync(id: string, command: readonly string[]): Promise<ExecSyncResponse> {
    const { status, config } = this.#get(id);
    if (status.state !== 'CONTAINER_RUNNING') throw new RuntimeError('failed-precondition', 'container is not running');
    this.#note(`exec ${id} ${command.join(' ')}`);
    const exitCode = await this.onExec(config.metadata.name, command);
    return { stdout: Buffer.alloc(0), stderr: Buffer.alloc(0), exitCode };
  }

  async exec(): Promise<ExecProcess> {
    throw new RuntimeError('internal', 'not scripted');
  }

  async reopenContainerLog(): Promise<void> {}

  onContainerEvent(listener: (event: ContainerEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The sandbox's pause process dies. Its containers keep running, and there is no event. */
  killSandbox(id: string): void {
    const sandbox = this.#sandboxes.get(id);
    if (sandbox !== undefined) this.#sandboxes.set(id, { ...sandbox, state: 'SANDBOX_NOTREADY', ip: '' });
  }

  /** The container ends now. */
  end(id: string, exitCode: number): void {
    const container = this.#containers.get(id);
    if (container === undefined || container.status.state !== 'CONTAINER_RUNNING') return;
    const reason = exitCode === 0 ? 'Completed' : 'Error';
    const finishedAt = this.#clock.now();
    container.status = { ...container.status, state: 'CONTAINER_EXITED', finishedAt, exitCode, reason };
    this.#note(`end ${id} ${exitCode}`);
    for (const wake of container.waiters.splice(0)) wake();
    const tell = (): void => {
      if (this.#due.delete(tell)) this.#emit(id, 'CONTAINER_STOPPED_EVENT');
    };
    this.#due.add(tell);
    this.#clock.after(0, tell);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listeners.clear();
  }

  #get(id: string): Running {
    const container = this.#containers.get(id);
    if (container === undefined) throw new RuntimeError('not-found', `container ${id} not found`);
    return container;
  }

  #note(call: string): void {
    this.calls.push(`${this.#clock.monotonic() / 1000} ${call}`);
  }

  #emit(containerId: string, type: ContainerEvent['type']): void {
    const podUid = this.#containers.get(containerId)?.config.labels[labels.podUid] ?? '';
    for (const listener of this.#listeners) listener({ containerId, type, podUid });
  }
}

function matches(have: Readonly<Record<string, string>>, { labelSelector = {} }: LabelFilter): boolean {
  return Object.entries(labelSelector).every(([key, value]) => have[key] === value);
}
