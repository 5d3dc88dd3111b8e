import { readFileSync } from 'node:fs';
import { cpus, totalmem } from 'node:os';
import { parseQuantity, type Container, type Pod, type Stored } from '@naru/api';
import { messageOf, type Clock, type Logger } from '@naru/component';
import {
  cgroupExists,
  cgroupsLimitSwap,
  cgroupWorkingSet,
  createCgroup,
  ensureSlice,
  hasSystemd,
  isCgroupV2,
  limitCgroup,
  removeCgroupOrSlice,
  slicePath,
  type CgroupLimits,
} from '@naru/node';
import type { KubeletMetrics } from '../kubelet-metrics.ts';
import type { Observation } from '../plan/eviction.ts';
import {
  containerResources,
  cpuSharesOf,
  maxResources,
  oomScoreAdjust,
  podCgroup,
  podCgroups,
  podResources,
  qosCgroup,
  qosCpuShares,
} from '../plan/linux-resources.ts';
import type { Reserved } from '../plan/node-allocatable.ts';
import type { LinuxContainerResources } from '../runtime-service.ts';
import type { ResourceLimits } from './pod-setup.ts';

/** How often the QoS cgroups are compared with the active pods. */
const SYNC_MS = 10_000;

/** `none` is for nodes without writable cgroups. */
export const cgroupDrivers = ['cgroupfs', 'systemd', 'none'] as const;
export type CgroupDriver = (typeof cgroupDrivers)[number];

export interface CgroupPolicy {
  /** The driver to use if the runtime does not report one. `none` applies regardless. Default: cgroupfs. */
  readonly driver?: CgroupDriver | undefined;
  /** Whether to create cgroups for QoS classes and pods. Default: true. */
  readonly perQos?: boolean;
  /** The reserved resources, which the `kubepods` cgroup may not use. Default: none. */
  readonly enforcedReserved?: Reserved;
  /** The maximum number of processes and threads in a pod; no limit unless it is positive. */
  readonly podPidsMax?: number;
  /** Default: false. */
  readonly singleProcessOOMKill?: boolean;
}

interface PodCgroupsOptions extends CgroupPolicy {
  /** The parent of the `kubepods` cgroup, as a cgroupfs path under either driver. */
  readonly root: string;
  /** The driver that the runtime has reported, if any. */
  readonly runtimeDriver: () => CgroupDriver | undefined;
  /** The active pods, with their allocated resources. */
  readonly pods: () => readonly Pod[];
  readonly metrics?: KubeletMetrics | undefined;
  readonly logger: Logger;
}

/** Manages the cgroups above containers: `kubepods`, the QoS classes and the pods. The runtime manages those of containers. */
export class PodCgroups implements ResourceLimits {
  readonly #options: PodCgroupsOptions;
  /** The limits last applied to `kubepods` and the QoS cgroups as JSON, by path. */
  readonly #applied = new Map<string, string>();
  /** Serializes the updates of the QoS cgroups. */
  #syncing = Promise.resolve();
  #lastFailure: string | undefined;

  constructor(options: PodCgroupsOptions) {
    this.#options = options;
  }

  /** False if the node has no cgroups, so that neither limits nor usage exist. */
  get areEnabled(): boolean {
    return this.#options.driver !== 'none';
  }

  /** Whether pods and QoS classes have cgroups. */
  get perQos(): boolean {
    return this.areEnabled && this.#options.perQos !== false;
  }

  /** The cgroups above those of pods. */
  get qosPaths(): readonly string[] {
    const classes = ['Guaranteed', 'Burstable', 'BestEffort'] as const;
    return classes.map((each) => this.#pathOf(qosCgroup(each, this.#options.root)));
  }

  get #usesSlices(): boolean {
    return (this.#options.runtimeDriver() ?? this.#options.driver) === 'systemd';
  }

  /** Keeps the QoS cgroups up to date as pods end, until the clock's timers are canceled. The first pod creates them. */
  start(clock: Clock): void {
    if (!this.perQos) return;
    const sync = async (): Promise<void> => {
      if (cgroupExists(this.#kubepods)) await this.#syncQos();
      this.start(clock);
    };
    clock.after(SYNC_MS, () => void sync());
  }

  /** The sandbox's cgroup parent. '' leaves the choice to the runtime. */
  parentOf(pod: Stored<Pod>): string {
    return this.perQos ? this.#pathOf(podCgroup(pod, this.#options.root)) : '';
  }

  /**
   * Creates the pod's cgroup if necessary, and sets its limits.
   * @param before the pod before a resize in progress; the larger limits of the two apply
   */
  async limit(pod: Stored<Pod>, before: Stored<Pod> = pod): Promise<void> {
    if (!this.perQos) return;
    await this.#syncQos();
    const pidsMax = Math.max(0, this.#options.podPidsMax ?? 0);
    await this.#apply(this.parentOf(pod), { ...maxResources(podResources(pod), podResources(before)), pidsMax });
  }

  resources(pod: Stored<Pod>, container: Container): LinuxContainerResources {
    const memoryCapacityBytes = totalmem();
    if (!this.areEnabled) return { oomScoreAdj: oomScoreAdjust(pod, container, memoryCapacityBytes) };
    return containerResources(pod, container, {
      memoryCapacityBytes,
      version: isCgroupV2() ? 2 : 1,
      limitsSwap: cgroupsLimitSwap(),
      singleProcessOOMKill: this.#options.singleProcessOOMKill === true,
    });
  }

  /** Removes the pod's cgroup, which runtimes leave behind. */
  async remove(podUid: string): Promise<void> {
    if (!this.perQos) return;
    const end = this.#options.metrics?.startTimer('cgroupOperation');
    for (const group of podCgroups(podUid, this.#options.root)) await removeCgroupOrSlice(group);
    end?.({ operation_type: 'destroy' });
  }

  /** The memory left below the limit of `kubepods`: upstream's allocatableMemory.available. Undefined if none is reserved. */
  observeMemory(): Observation | undefined {
    if (!this.perQos || this.#options.enforcedReserved?.memory === undefined) return undefined;
    const used = cgroupWorkingSet(this.#kubepods);
    const capacity = this.#nodeLimits().memoryLimitInBytes;
    return used === undefined ? undefined : { available: Math.max(0, capacity - used), capacity };
  }

  get #kubepods(): string {
    return this.#pathOf(qosCgroup('Guaranteed', this.#options.root));
  }

  #pathOf(group: string): string {
    return this.#usesSlices ? slicePath(group) : group;
  }

  /** The limits of `kubepods`. They include the hard eviction threshold, so that eviction comes before an OOM kill. */
  #nodeLimits(): CgroupLimits & { readonly memoryLimitInBytes: number } {
    const { cpu = 0, memory = 0, pid = 0 } = this.#options.enforcedReserved ?? {};
    const kernelLimit = (name: string): number => Number(readFileSync(`/proc/sys/kernel/${name}`, 'utf8'));
    const pids = Math.min(kernelLimit('pid_max'), kernelLimit('threads-max'));
    return {
      cpuShares: cpuSharesOf(cpus().length * 1000 - parseQuantity(cpu).milliValue()),
      memoryLimitInBytes: Math.max(1, totalmem() - parseQuantity(memory).value()),
      pidsMax: Math.max(1, pids - parseQuantity(pid).value()),
    };
  }

  /** Never rejects: as upstream, a failure does not keep pods from starting. */
  async #syncQos(): Promise<void> {
    const { root, pods, logger } = this.#options;
    const update = async (path: string, limits: CgroupLimits): Promise<void> => {
      const text = JSON.stringify(limits);
      if (this.#applied.get(path) === text && cgroupExists(path)) return;
      await this.#apply(path, limits);
      this.#applied.set(path, text);
    };
    const sync = async (): Promise<void> => {
      // kubepods comes last, because cgroup v1 refuses a memory limit below the current usage.
      for (const each of ['Burstable', 'BestEffort'] as const)
        await update(this.#pathOf(qosCgroup(each, root)), { cpuShares: qosCpuShares(each, pods()) });
      await update(this.#kubepods, this.#nodeLimits());
      this.#lastFailure = undefined;
    };
    this.#syncing = this.#syncing.then(sync).catch((error: unknown) => {
      const err = messageOf(error);
      if (err !== this.#lastFailure) logger.warn({ err }, 'failed to update the QoS cgroups, retrying');
      this.#lastFailure = err;
    });
    await this.#syncing;
  }

  async #apply(path: string, limits: CgroupLimits): Promise<void> {
    const end = this.#options.metrics?.startTimer('cgroupOperation');
    const labels = { operation_type: cgroupExists(path) ? 'update' : 'create' };
    try {
      // A kubelet in a container may see the host's slices without being able to reach systemd.
      if (this.#usesSlices && hasSystemd()) await ensureSlice(path, limits);
      else {
        createCgroup(path);
        limitCgroup(path, limits);
      }
    } catch (error) {
      throw new Error(`failed to set up cgroup ${path}: ${messageOf(error)}`, { cause: error });
    } finally {
      end?.(labels);
    }
  }
}
