import { podQosClass, type Pod, type Stored } from '@naru/api';
import { messageOf, type Clock, type Logger } from '@naru/component';
import type { DiskReserve } from '@naru/node';
import type { KubeletMetrics } from '../kubelet-metrics.ts';
import {
  diskUnitOf,
  evictionMessage,
  isCritical,
  isMet,
  limitOf,
  pressureOf,
  rankForEviction,
  type Candidate,
  type Observations,
  type Pressure,
  type Threshold,
} from '../plan/eviction.ts';
import {
  exceededStorageLimit,
  storageLimits,
  totalUsage,
  type DiskUnit,
  type StorageUsage,
} from '../plan/local-storage.ts';
import type { PodUsage, Usage } from '../plan/usage.ts';
import type { PodWorker } from '../pod/pod-worker.ts';

/** Upstream's monitoring interval. */
const PERIOD_MS = 10_000;
/** How often pods with ephemeral storage limits are measured: upstream's volume stats period. */
const STORAGE_PERIOD_MS = 60_000;
/** See `EvictionPolicy.sparesSmallPods`. */
const SMALL_POD_SHARE = 0.1;

export interface EvictionPolicy {
  /** Hard and soft thresholds. Soft thresholds have a grace period. */
  readonly thresholds: readonly Threshold[];
  /** How long a pressure condition stays set after its threshold is no longer met, to prevent flapping. */
  readonly transitionMs: number;
  /** The maximum termination grace period of a pod in a soft eviction. */
  readonly maxPodGraceSeconds: number;
  /** Whether a pod that uses less than a tenth of a threshold for disk space or inodes is spared, because others fill the disk too. */
  readonly sparesSmallPods?: boolean;
}

type EvictablePod = Pick<PodWorker, 'pod' | 'isActive' | 'evict'>;

export interface EvictionManagerOptions {
  readonly policy: EvictionPolicy;
  readonly observe: () => Promise<Observations>;
  readonly pods: () => readonly EvictablePod[];
  readonly usage: () => Promise<Usage>;
  readonly storage: (pod: Stored<Pod>, usage: PodUsage | undefined, unit: DiskUnit) => Promise<StorageUsage>;
  /** The disk usage of a pod's exited containers. One that fills the disk usually crashes. */
  readonly exitedUsage?: (pod: Stored<Pod>, unit: DiskUnit) => Promise<number>;
  /** Space for the runtime, which cannot stop a container on a full disk. */
  readonly reserve?: Pick<DiskReserve, 'create' | 'release'> | undefined;
  /** Frees disk space by deleting the containers of finished pods and unused images, before any pod is evicted. */
  readonly reclaimDisk: () => Promise<void>;
  /** Records a Warning event on the Node. */
  readonly warn: (reason: string, message: string) => void;
  /** Called when the node's conditions have changed. */
  readonly onPressure: () => void;
  readonly metrics?: KubeletMetrics | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

const isDiskSpace = ({ signal }: Threshold): boolean => diskUnitOf(signal) === 'bytes';

/** Monitors the node's resources, and evicts pods one at a time while an eviction threshold is met. */
export class EvictionManager {
  readonly #options: EvictionManagerOptions;
  /** For each threshold: since when it has been met continuously, and when it was last met. */
  readonly #met = new Map<Threshold, { readonly since: number | undefined; readonly last: number }>();
  #pressure: Pressure = { memory: false, disk: false, pid: false };
  #evicted: EvictablePod | undefined;
  #hasJustEvicted = false;

  constructor(options: EvictionManagerOptions) {
    this.#options = options;
  }

  get pressure(): Pressure {
    return this.#pressure;
  }

  start(): void {
    this.#every(PERIOD_MS, async () => await this.synchronize());
    // A separate loop, so that measuring a large volume cannot delay the response to memory pressure.
    this.#every(STORAGE_PERIOD_MS, async () => await this.#enforceStorageLimits());
  }

  #every(periodMs: number, task: () => Promise<void>): void {
    const { clock, logger, signal } = this.#options;
    const tick = (): void => {
      if (signal.aborted) return;
      task()
        .catch((error: unknown) => {
          if (!signal.aborted) logger.warn({ err: messageOf(error) }, 'failed to check eviction thresholds');
        })
        .finally(() => clock.after(periodMs, tick, { kind: 'periodic' }));
    };
    tick();
  }

  /** Why node pressure prevents admitting the pod, or undefined. Memory pressure rejects only BestEffort pods. */
  refusal(pod: Stored<Pod>): string | undefined {
    if (isCritical(pod)) return undefined;
    const { spec } = pod;
    const { memory, disk, pid } = this.#pressure;
    const isBestEffort = spec !== undefined && podQosClass(spec) === 'BestEffort';
    const conditions = [
      ...(memory && isBestEffort ? ['MemoryPressure'] : []),
      ...(disk ? ['DiskPressure'] : []),
      ...(pid ? ['PIDPressure'] : []),
    ];
    return conditions.length === 0 ? undefined : `The node had condition: [${conditions.join(' ')}]. `;
  }

  async synchronize(): Promise<void> {
    const { policy, observe, clock } = this.#options;
    const observations = await observe();
    const now = clock.monotonic();
    for (const threshold of policy.thresholds) {
      const known = this.#met.get(threshold);
      if (isMet(threshold, observations)) this.#met.set(threshold, { since: known?.since ?? now, last: now });
      else if (known !== undefined)
        if (now - known.last < policy.transitionMs) this.#met.set(threshold, { ...known, since: undefined });
        else this.#met.delete(threshold);
    }
    this.#setPressure(pressureOf([...this.#met.keys()]));
    // The first threshold that has been met continuously for its grace period.
    const due = policy.thresholds.find((threshold) => {
      const since = this.#met.get(threshold)?.since;
      return since !== undefined && now - since >= threshold.graceMs;
    });
    await this.#manageReserve(observations);
    if (due === undefined || this.#evicted?.isActive === true) return;
    await this.#reclaim(due, observations);
  }

  /** The reserve is released a period after an eviction, when the pod's processes have been killed and cannot take the space. */
  async #manageReserve(observations: Observations): Promise<void> {
    const { reserve, policy } = this.#options;
    const thresholds = policy.thresholds.filter(isDiskSpace);
    const isShort = thresholds.some((each) => isMet(each, observations));
    if (isShort && this.#hasJustEvicted) await reserve?.release();
    else if (!isShort && thresholds.length > 0) await reserve?.create();
    this.#hasJustEvicted = false;
  }

  async #enforceStorageLimits(): Promise<void> {
    const limited = this.#options
      .pods()
      .filter(({ pod, isActive }) => isActive && !isCritical(pod) && storageLimits(pod).length > 0);
    if (limited.length === 0) return;
    const usageOf = await this.#usage();
    for (const each of limited) {
      const storage = await this.#storage(each.pod, usageOf(each.pod), 'bytes');
      const exceeded = exceededStorageLimit(each.pod, storage);
      if (exceeded === undefined) continue;
      each.evict({ message: exceeded.message }, 0);
      this.#options.metrics?.count('evictions', { eviction_signal: exceeded.signal });
    }
  }

  async #usage(): Promise<(pod: Stored<Pod>) => PodUsage | undefined> {
    const used = new Map((await this.#options.usage()).pods.map((each) => [each.uid, each]));
    return ({ metadata }) => used.get(metadata.uid);
  }

  /** Counts a pod that cannot be measured as using no storage, so that other pods can still be evicted. */
  async #storage(pod: Stored<Pod>, usage: PodUsage | undefined, unit: DiskUnit): Promise<StorageUsage> {
    return await this.#options.storage(pod, usage, unit).catch((error: unknown) => {
      this.#options.logger.warn({ err: messageOf(error) }, 'failed to measure the ephemeral storage of a pod');
      return { emptyDirs: new Map(), containers: new Map() };
    });
  }

  async #diskUsage(pod: Stored<Pod>, usage: PodUsage | undefined, unit: DiskUnit): Promise<number> {
    const exited = await this.#options.exitedUsage?.(pod, unit).catch(() => 0);
    return totalUsage(await this.#storage(pod, usage, unit)) + (exited ?? 0);
  }

  #setPressure(pressure: Pressure): void {
    const before = this.#pressure;
    this.#pressure = pressure;
    if ((['memory', 'disk', 'pid'] as const).some((each) => before[each] !== pressure[each]))
      this.#options.onPressure();
  }

  async #reclaim(threshold: Threshold, before: Observations): Promise<void> {
    const { policy, observe, pods, reclaimDisk, warn, logger } = this.#options;
    warn('EvictionThresholdMet', `Attempting to reclaim ${threshold.signal.replace(/\..*/u, '')}`);
    let observations = before;
    const unit = diskUnitOf(threshold.signal);
    if (unit !== undefined) {
      await reclaimDisk();
      observations = await observe();
      if (!isMet(threshold, observations)) return;
    }
    const observation = observations[threshold.signal];
    const active = pods().filter(({ isActive }) => isActive);
    const usageOf = await this.#usage();
    const spares = policy.sparesSmallPods === true && unit !== undefined && observation !== undefined;
    const usageMin = spares ? SMALL_POD_SHARE * limitOf(threshold, observation) : 0;
    const candidates: Candidate[] = [];
    for (const { pod } of active) {
      const usage = usageOf(pod);
      const diskUsage = unit === undefined ? 0 : await this.#diskUsage(pod, usage, unit);
      if (diskUsage >= usageMin) candidates.push({ pod, usage, diskUsage });
    }
    const [first] = rankForEviction(candidates, threshold.signal);
    if (first === undefined || observation === undefined) {
      logger.warn({ signal: threshold.signal }, 'eviction threshold met, but no pod can be evicted');
      return;
    }
    this.#evicted = active.find(({ pod }) => pod.metadata.uid === first.pod.metadata.uid);
    this.#hasJustEvicted = true;
    const grace = threshold.graceMs === 0 ? 0 : policy.maxPodGraceSeconds;
    this.#evicted?.evict({ message: evictionMessage(threshold, observation, first), isDisruption: true }, grace);
    this.#options.metrics?.count('evictions', { eviction_signal: threshold.signal });
  }
}
