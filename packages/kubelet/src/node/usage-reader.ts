import { readFileSync } from 'node:fs';
import { namespaceOf, parseTime, type Pod, type PodStatus, type Stored } from '@naru/api';
import type { Clock } from '@naru/component';
import { allContainerStatuses } from '../plan/pod-spec.ts';
import type { Amounts, ContainerUsage, NodeUsage, PodUsage, Usage } from '../plan/usage.ts';
import type { ContainerStats, RuntimeService } from '../runtime-service.ts';
import type { ClaimMount } from '../volume/claimed-volumes.ts';
import { readVolumeUsage } from './volume-usage.ts';

/** The minimum interval between the two samples that a CPU usage rate is computed from. */
const RATE_MS_MIN = 1000;

/** Provides raw CPU and memory samples. */
export interface UsageSource {
  /** Samples all containers at once, and resolves with a lookup. `previous` is the container's last reading. */
  sampleContainers(): Promise<
    (id: string, pod: Stored<Pod>, previous: Reading | undefined) => Omit<ContainerStats, 'id'> | undefined
  >;
  sampleNode(containers: readonly ContainerUsage[]): Pick<ContainerStats, 'cpuNanoseconds' | 'workingSetBytes'>;
}

interface UsageReaderOptions {
  readonly nodeName: string;
  readonly source: UsageSource;
  /** The active pods, with their status. */
  readonly pods: () => readonly { readonly pod: Stored<Pod>; readonly status: PodStatus }[];
  readonly memoryBytes: () => number;
  /** The mount paths of a pod's PersistentVolumeClaims. */
  readonly claimMounts: (pod: Stored<Pod>) => readonly ClaimMount[];
  readonly clock: Clock;
}

type Reading = Pick<Amounts, 'timestamp' | 'cpuSeconds' | 'cores'>;

/** Reads the CPU, memory and volume usage of the node and its pods. */
export class UsageReader {
  readonly #options: UsageReaderOptions;
  readonly #startedAt: number;
  /** The last reading by container id; the key '' is the node. */
  #last = new Map<string, Reading>();

  constructor(options: UsageReaderOptions) {
    this.#options = options;
    this.#startedAt = options.clock.now();
  }

  async read(): Promise<Usage> {
    const { pods, source, claimMounts } = this.#options;
    const statsOf = await source.sampleContainers();
    const last = this.#last;
    this.#last = new Map();
    const active = pods();
    const found = active.map(({ pod, status }): PodUsage => {
      const containers = allContainerStatuses(status).flatMap((each): readonly ContainerUsage[] => {
        const { containerID = '', name, image, state } = each;
        if (state?.running === undefined) return [];
        const id = containerID.slice(containerID.indexOf('://') + 3);
        const used = statsOf(id, pod, last.get(id));
        if (used === undefined) return [];
        const startedAt = parseTime(state.running.startedAt);
        return [
          { ...this.#rated(id, used, last), name, image, startedAt, writableLayerBytes: used.writableLayerBytes },
        ];
      });
      const { name, uid } = pod.metadata;
      const namespace = namespaceOf(pod);
      return { namespace, name, uid, startedAt: parseTime(status.startTime) || 0, containers };
    });
    const volumes = await Promise.all(active.map(async ({ pod }) => await readVolumeUsage(claimMounts(pod))));
    return {
      node: this.#node(found, last),
      pods: found.map((each, i) => ({ ...each, volumes: volumes[i] ?? [] })),
    };
  }

  /** Converts a sample, and adds the CPU usage rate since the previous reading. */
  #rated(
    id: string,
    { timestamp, cpuNanoseconds, workingSetBytes }: Omit<ContainerStats, 'id'>,
    last: ReadonlyMap<string, Reading>,
  ): Amounts {
    const cpuSeconds = cpuNanoseconds / 1e9;
    const before = last.get(id);
    const passedMs = before === undefined ? 0 : timestamp - before.timestamp;
    if (before !== undefined && passedMs < RATE_MS_MIN) {
      this.#last.set(id, before);
      return { timestamp, cpuSeconds, cores: before.cores, workingSetBytes };
    }
    const cores = before === undefined ? undefined : Math.max(0, (cpuSeconds - before.cpuSeconds) / (passedMs / 1000));
    this.#last.set(id, { timestamp, cpuSeconds, cores });
    return { timestamp, cpuSeconds, cores, workingSetBytes };
  }

  #node(pods: readonly PodUsage[], last: ReadonlyMap<string, Reading>): NodeUsage {
    const { nodeName, source, memoryBytes, clock } = this.#options;
    const timestamp = clock.now();
    const used = source.sampleNode(pods.flatMap((each) => each.containers));
    const amounts = this.#rated('', { timestamp, ...used }, last);
    const availableBytes = Math.max(0, memoryBytes() - used.workingSetBytes);
    return { ...amounts, name: nodeName, startedAt: this.#startedAt, availableBytes };
  }
}

/** Containers are measured by the runtime. The node's usage is that of the whole machine. */
export function measuredUsage(runtime: RuntimeService): UsageSource {
  return {
    async sampleContainers() {
      const stats = new Map((await runtime.listContainerStats()).map((each) => [each.id, each]));
      return (id) => stats.get(id);
    },
    sampleNode: machineUsage,
  };
}

function machineUsage(): Pick<ContainerStats, 'cpuNanoseconds' | 'workingSetBytes'> {
  const [, user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0, steal = 0] = readFileSync('/proc/stat', 'latin1')
    .split('\n', 1)
    .flatMap((line) => line.split(/ +/u).map(Number));
  const meminfo = readFileSync('/proc/meminfo', 'latin1');
  const kilobytes = (name: string): number => Number(new RegExp(`^${name}: +(\\d+)`, 'mu').exec(meminfo)?.[1] ?? 0);
  return {
    // /proc/stat counts in ticks of 10 ms.
    cpuNanoseconds: (user + nice + system + irq + softirq + steal) * 1e7,
    workingSetBytes: (kilobytes('MemTotal') - kilobytes('MemAvailable')) * 1024,
  };
}
