import { allContainers, namespaceOf, parseTime, podLimits, type Pod, type PodStatus, type Stored } from '@naru/api';
import type { Clock } from '@naru/component';
import { allContainerStatuses } from '../plan/pod-spec.ts';
import {
  sumOf,
  type Amounts,
  type ContainerUsage,
  type NodeUsage,
  type PodUsage,
  type Usage,
  type VolumeUsage,
} from '../plan/usage.ts';
import type { ContainerStats, RuntimeService } from '../runtime-service.ts';
import { sampleKubelet, sampleMachine, type Sample } from './machine-stats.ts';

/** The minimum interval between the two samples that a CPU usage rate is computed from. */
const RATE_MS_MIN = 1000;

/** Provides raw CPU and memory samples. */
export interface UsageSource {
  /** Samples all containers at once, and resolves with a lookup. `previous` is the container's last reading. */
  sampleContainers(): Promise<
    (id: string, pod: Stored<Pod>, previous: Reading | undefined) => Omit<ContainerStats, 'id'> | undefined
  >;
  sampleNode(containers: readonly ContainerUsage[]): Sample;
}

interface UsageReaderOptions {
  readonly nodeName: string;
  readonly source: UsageSource;
  /** The active pods, with their status. */
  readonly pods: () => readonly { readonly pod: Stored<Pod>; readonly status: PodStatus }[];
  readonly memoryBytes: () => number;
  readonly claimUsage: (pod: Stored<Pod>) => Promise<readonly VolumeUsage[]>;
  readonly clock: Clock;
}

type Reading = Pick<Amounts, 'timestamp' | 'cpuSeconds' | 'cores'>;

/** Reads the CPU, memory and volume usage of the node and its pods. */
export class UsageReader {
  readonly #options: UsageReaderOptions;
  readonly #startedAt: number;
  /** The last reading by container id. The node and its system containers have keys that start with `/`. */
  #last = new Map<string, Reading>();
  /** The CPU time of each container at the last read, by id. */
  #cpuSeconds: ReadonlyMap<string, number> = new Map();
  /** The CPU time of all containers so far. It does not drop when one of them exits. */
  #podsCpuSeconds = 0;

  constructor(options: UsageReaderOptions) {
    this.#options = options;
    this.#startedAt = options.clock.now();
  }

  async read({ withClaims = false } = {}): Promise<Usage> {
    const { pods, source, claimUsage } = this.#options;
    const statsOf = await source.sampleContainers();
    const last = this.#last;
    this.#last = new Map();
    const active = pods();
    const cpuSeconds = new Map<string, number>();
    const found = active.map(({ pod, status }): PodUsage => {
      const containers = allContainerStatuses(status).flatMap((each): readonly ContainerUsage[] => {
        const { containerID = '', name, image, state } = each;
        if (state?.running === undefined) return [];
        const id = containerID.slice(containerID.indexOf('://') + 3);
        const used = statsOf(id, pod, last.get(id));
        if (used === undefined) return [];
        const startedAt = parseTime(state.running.startedAt);
        const { writableLayerBytes, writableLayerInodes, swapUsageBytes } = used;
        const amounts = this.#rated(id, used, last);
        cpuSeconds.set(id, amounts.cpuSeconds);
        return [{ ...amounts, name, image, startedAt, writableLayerBytes, writableLayerInodes, swapUsageBytes }];
      });
      const { name, uid } = pod.metadata;
      const namespace = namespaceOf(pod);
      return {
        namespace,
        name,
        uid,
        startedAt: parseTime(status.startTime) || 0,
        containers,
        memoryLimitBytes: memoryLimitOf(pod),
      };
    });
    for (const [id, seconds] of cpuSeconds)
      this.#podsCpuSeconds += Math.max(0, seconds - (this.#cpuSeconds.get(id) ?? 0));
    this.#cpuSeconds = cpuSeconds;
    const node = this.#node(found, last);
    if (!withClaims) return { node, pods: found };
    const volumes = await Promise.all(active.map(async ({ pod }) => await claimUsage(pod)));
    return {
      node,
      pods: found.map((each, i) => ({ ...each, volumes: volumes[i] ?? [] })),
    };
  }

  /** Converts a sample, and adds the CPU usage rate since the previous reading. */
  #rated(
    id: string,
    { timestamp, cpuNanoseconds, workingSetBytes, memory }: Omit<ContainerStats, 'id'>,
    last: ReadonlyMap<string, Reading>,
  ): Amounts {
    const cpuSeconds = cpuNanoseconds / 1e9;
    const before = last.get(id);
    const passedMs = before === undefined ? 0 : timestamp - before.timestamp;
    if (before !== undefined && passedMs < RATE_MS_MIN) {
      this.#last.set(id, before);
      return { timestamp, cpuSeconds, cores: before.cores, workingSetBytes, memory };
    }
    const cores = before === undefined ? undefined : Math.max(0, (cpuSeconds - before.cpuSeconds) / (passedMs / 1000));
    this.#last.set(id, { timestamp, cpuSeconds, cores });
    return { timestamp, cpuSeconds, cores, workingSetBytes, memory };
  }

  #node(pods: readonly PodUsage[], last: ReadonlyMap<string, Reading>): NodeUsage {
    const { nodeName, source, memoryBytes, clock } = this.#options;
    const timestamp = clock.now();
    const startedAt = this.#startedAt;
    const containers = pods.flatMap((each) => each.containers);
    const used = source.sampleNode(containers);
    const system = (name: string, sample: Sample) => ({
      ...this.#rated(`/${name}`, { ...sample, timestamp }, last),
      name,
      startedAt,
    });
    const ofPods = { ...sumOf(containers, memoryBytes()), cpuNanoseconds: this.#podsCpuSeconds * 1e9 };
    // Pods without any sample are not measured, which is not the same as idle.
    const arePodsMeasured = containers.length > 0 || pods.length === 0;
    return {
      ...this.#rated('/', { timestamp, ...used }, last),
      name: nodeName,
      startedAt,
      availableBytes: Math.max(0, memoryBytes() - used.workingSetBytes),
      systemContainers: [system('kubelet', sampleKubelet()), ...(arePodsMeasured ? [system('pods', ofPods)] : [])],
    };
  }
}

/** A pod has a memory limit if it sets one itself, or all its containers do. */
function memoryLimitOf({ spec }: Pod): number | undefined {
  const isLimited = ({ resources }: { readonly resources?: { readonly limits?: object } }): boolean =>
    'memory' in (resources?.limits ?? {});
  return isLimited(spec ?? {}) || allContainers(spec).every(isLimited)
    ? podLimits(spec).get('memory')?.value()
    : undefined;
}

/** Containers are measured by the runtime. The node's usage is that of the whole machine. */
export function measuredUsage(runtime: RuntimeService): UsageSource {
  return {
    async sampleContainers() {
      const stats = new Map((await runtime.listContainerStats()).map((each) => [each.id, each]));
      return (id) => stats.get(id);
    },
    sampleNode: sampleMachine,
  };
}
