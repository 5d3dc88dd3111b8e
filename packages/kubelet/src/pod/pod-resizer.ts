import { parseQuantity, type Pod, type Stored } from '@naru/api';
import { messageOf, type Clock } from '@naru/component';
import type { Refusal } from '../plan/admit.ts';
import type { ContainerToUpdate } from '../plan/compute-pod-actions.ts';
import type { Verdict } from '../plan/pod-conditions.ts';
import {
  changedResources,
  allocatedResources,
  POD_LEVEL,
  resizeMessage,
  desiredResources,
  withResources,
  type Allocation,
  type ResizeProgress,
  type ResourceRequirements,
} from '../plan/resize.ts';
import { isRunning, type RuntimePod } from '../plan/runtime-pod.ts';
import type { RuntimeService } from '../runtime-service.ts';
import type { PodRecorder } from './pod-events.ts';
import type { ResourceLimits } from './pod-setup.ts';

/** The retry interval for a deferred or failed resize. */
const RETRY_MS = 10_000;

interface PodResizerOptions {
  readonly runtime: Pick<RuntimeService, 'updateContainerResources' | 'listContainerStats'>;
  /** Undefined if the runtime enforces no limits. */
  readonly limits: ResourceLimits | undefined;
  /** Why the node cannot grant the pod's new resources, or undefined if it can. */
  readonly admitResize: (pod: Stored<Pod>) => Refusal | undefined;
  /** Called when the resources that the pod holds or waits for have changed. */
  readonly onResourcesChanged: () => void;
  readonly recorder: PodRecorder;
  readonly clock: Clock;
}

/** Resizes a pod's running containers in place, if the node has room for the desired resources. */
export class PodResizer {
  readonly #options: PodResizerOptions;
  readonly #outdated = new Map<string, ResourceRequirements>();
  #outdatedPod: ResourceRequirements | undefined;
  /** The pod before its last allocation, until the pod's cgroup is large enough for both. */
  #toRaise: Stored<Pod> | undefined;
  #runningIds: readonly string[] = [];
  #allocated: Allocation;
  #pending: Verdict | undefined;
  #error: string | undefined;
  /** The generation whose resources are allocated but not yet applied. */
  #underWay: Pick<Verdict, 'observedGeneration'> | undefined;
  #retryAt: number | undefined;

  constructor(options: PodResizerOptions, pod: Stored<Pod>) {
    this.#options = options;
    this.#allocated = allocatedResources(pod);
  }

  get progress(): ResizeProgress {
    const error = this.#error === undefined ? {} : { reason: 'Error', message: this.#error };
    return {
      outdated: this.#outdated,
      outdatedPod: this.#outdatedPod,
      pending: this.#pending,
      inProgress: this.#underWay === undefined ? undefined : { status: 'True', ...this.#underWay, ...error },
    };
  }

  /** When a failed `update` may be repeated. Its error message, and so the status, can change with every attempt. */
  get retryAt(): number | undefined {
    return this.#retryAt;
  }

  allowRetry(): void {
    this.#retryAt = undefined;
  }

  /** The pod with its allocated resources in place of the desired ones. */
  allocated(pod: Stored<Pod>): Stored<Pod> {
    return withResources(pod, this.#allocated);
  }

  /** Allocates the pod's desired resources if they fit on the node. Returns the time of the next retry, if any. */
  allocate(wanted: Stored<Pod>, runtime: RuntimePod): number | undefined {
    const running = runtime.containers.filter(isRunning);
    this.#runningIds = running.map(({ id }) => id);
    for (const id of this.#outdated.keys()) if (!this.#runningIds.includes(id)) this.#outdated.delete(id);
    const before = this.allocated(wanted);
    const refusal = before === wanted ? undefined : this.#options.admitResize(wanted);
    const isGranted = before !== wanted && refusal === undefined;
    if (isGranted || refusal?.reason !== this.#pending?.reason) this.#options.onResourcesChanged();
    if (refusal !== undefined) {
      const { reason, message } = refusal;
      if (this.#pending?.message !== message)
        this.#event(wanted, 'Warning', `Resize${reason}`, resizeMessage(wanted, reason, message));
      this.#pending = { status: 'True', reason, message };
      return reason === 'Deferred' ? this.#options.clock.now() + RETRY_MS : undefined;
    }
    this.#pending = undefined;
    if (before !== wanted) {
      this.#toRaise ??= before;
      const now = desiredResources(wanted);
      const ofPod = this.#allocated.get(POD_LEVEL);
      const podLimits = changedResources({ limits: now.get(POD_LEVEL)?.limits ?? {} }, { limits: ofPod?.limits ?? {} });
      for (const { id, metadata } of running) {
        const allocated = this.#allocated.get(metadata.name);
        if (allocated === undefined || this.#outdated.has(id)) continue;
        const inheritsLimit = podLimits.some((name) => parseQuantity(allocated.limits?.[name] ?? 0).isZero);
        if (inheritsLimit || changedResources(now.get(metadata.name), allocated).length > 0)
          this.#outdated.set(id, allocated);
      }
      if (changedResources(now.get(POD_LEVEL), ofPod).length > 0) this.#outdatedPod ??= ofPod;
      this.#allocated = now;
      this.#underWay = { observedGeneration: wanted.metadata.generation ?? 0 };
      this.#error = undefined;
      this.#event(wanted, 'Normal', 'ResizeStarted', resizeMessage(wanted, 'started'));
    }
    return undefined;
  }

  /**
   * Raises the limits of the pod's cgroup after an allocation, since a container's limits must not exceed them. Completes the
   * resize if no running container needs an update. Returns the time of the next retry, if any.
   */
  async resizePod(pod: Stored<Pod>): Promise<number | undefined> {
    if (this.#toRaise !== undefined) await this.#options.limits?.limit(pod, this.#toRaise);
    this.#toRaise = undefined;
    return await this.#finish(pod);
  }

  /** Applies the allocated resources to running containers and the pod. Returns the time of the next retry, if any. */
  async update(pod: Stored<Pod>, containers: readonly ContainerToUpdate[]): Promise<number | undefined> {
    this.#retryAt = await this.#apply(pod, containers);
    return this.#retryAt;
  }

  async #apply(pod: Stored<Pod>, containers: readonly ContainerToUpdate[]): Promise<number | undefined> {
    const { limits, runtime } = this.#options;
    try {
      const updates = containers.map((each) => ({ ...each, resources: limits?.resources(pod, each.container) }));
      await this.#checkUsage(updates);
      await this.#checkPodUsage(pod);
      for (const { id, resources } of updates) {
        if (resources !== undefined) await runtime.updateContainerResources?.(id, resources);
        this.#outdated.delete(id);
      }
      this.#outdatedPod = undefined;
    } catch (error) {
      return this.#failed(pod, error);
    }
    return await this.#finish(pod);
  }

  /** Rejects a new memory limit below a container's current usage, which would cause an OOM kill. */
  async #checkUsage(
    updates: readonly (ContainerToUpdate & { readonly resources: { memoryLimitInBytes?: number } | undefined })[],
  ): Promise<void> {
    const limited = updates.filter(
      ({ id, container, resources }) =>
        resources?.memoryLimitInBytes !== undefined &&
        changedResources(
          { limits: container.resources?.limits ?? {} },
          { limits: this.#outdated.get(id)?.limits ?? {} },
        ).includes('memory'),
    );
    if (limited.length === 0) return;
    const stats = await this.#options.runtime.listContainerStats();
    const problems = limited.flatMap(({ id, container, resources }) => {
      const usage = stats.find((each) => each.id === id)?.workingSetBytes ?? 0;
      const limit = resources?.memoryLimitInBytes ?? Infinity;
      if (usage < limit) return [];
      return `attempting to set container "${container.name}" memory limit (${limit}) below current usage (${usage})`;
    });
    if (problems.length > 0) throw new Error(`cannot decrease memory limits: ${problems.join(', ')}`);
  }

  /** Rejects a new pod-level memory limit below the containers' total usage. */
  async #checkPodUsage({ spec }: Stored<Pod>): Promise<void> {
    const { limits, runtime } = this.#options;
    const text = spec?.resources?.limits?.['memory'];
    if (limits === undefined || this.#outdatedPod === undefined) return;
    if (text === undefined || text === this.#outdatedPod.limits?.['memory']) return;
    const stats = (await runtime.listContainerStats()).filter(({ id }) => this.#runningIds.includes(id));
    const usage = stats.reduce((sum, each) => sum + (each.workingSetBytes ?? 0), 0);
    const limit = parseQuantity(text).value();
    if (limit > 0 && usage >= limit)
      throw new Error(
        `cannot decrease memory limits: attempting to set pod memory limit (${limit}) below current usage (${usage})`,
      );
  }

  /** Once all containers are resized, sets the pod-level cgroup to its final limits and completes the resize. */
  async #finish(pod: Stored<Pod>): Promise<number | undefined> {
    if (this.#underWay === undefined || this.#outdated.size > 0 || this.#outdatedPod !== undefined) return undefined;
    try {
      await this.#options.limits?.limit(pod);
    } catch (error) {
      return this.#failed(pod, error);
    }
    this.#underWay = undefined;
    this.#error = undefined;
    this.#event(pod, 'Normal', 'ResizeCompleted', resizeMessage(pod, 'completed'));
    return undefined;
  }

  #failed(pod: Stored<Pod>, error: unknown): number {
    const message = messageOf(error);
    if (message !== this.#error) this.#event(pod, 'Warning', 'ResizeError', resizeMessage(pod, 'error', message));
    this.#error = message;
    return this.#options.clock.now() + RETRY_MS;
  }

  #event(pod: Stored<Pod>, type: 'Normal' | 'Warning', reason: string, message: string): void {
    this.#options.recorder.event(pod, { type, reason, message });
  }
}
