import { namespaceOf, type Pod, type Stored } from '@naru/api';
import { Gauge, type Registry } from 'prom-client';
import type { VolumeUsage } from '../plan/usage.ts';

const gauges = {
  capacity_bytes: ['capacityBytes', 'Capacity in bytes of the volume'],
  available_bytes: ['availableBytes', 'Number of available bytes in the volume'],
  used_bytes: ['usedBytes', 'Number of used bytes in the volume'],
  inodes: ['inodes', 'Maximum number of inodes in the volume'],
  inodes_free: ['inodesFree', 'Number of free inodes in the volume'],
  inodes_used: ['inodesUsed', 'Number of used inodes in the volume'],
} as const;

/** Registers the kubelet_volume_stats_* gauges, which are measured at scrape time. */
export function measureVolumes(
  registry: Registry,
  options: {
    readonly pods: () => readonly Stored<Pod>[];
    readonly usageOf: (pod: Stored<Pod>) => Promise<readonly VolumeUsage[]>;
  },
): void {
  const read = async () =>
    await Promise.all(options.pods().map(async (pod) => ({ pod, volumes: await options.usageOf(pod) })));
  // The gauges are collected concurrently, and share one measurement.
  let reading: ReturnType<typeof read> | undefined;
  for (const [name, [field, help]] of Object.entries(gauges))
    registry.registerMetric(
      new Gauge({
        name: `kubelet_volume_stats_${name}`,
        help,
        labelNames: ['namespace', 'persistentvolumeclaim'],
        registers: [],
        async collect() {
          const pods = await (reading ??= read().finally(() => (reading = undefined)));
          this.reset();
          for (const { pod, volumes } of pods)
            for (const usage of volumes)
              if (usage.claimName !== undefined)
                this.set({ namespace: namespaceOf(pod), persistentvolumeclaim: usage.claimName }, usage[field]);
        },
      }),
    );
}
