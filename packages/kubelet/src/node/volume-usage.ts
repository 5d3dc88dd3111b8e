import { stat } from 'node:fs/promises';
import { namespaceOf, type Pod, type Stored } from '@naru/api';
import { Gauge, type Registry } from 'prom-client';
import type { VolumeUsage } from '../plan/usage.ts';
import type { ClaimMount } from '../volume/claimed-volumes.ts';
import { readFileSystem } from './disk-usage.ts';

/** Measures the file systems of mounted claims. Block volumes are skipped. */
export async function readVolumeUsage(mounts: readonly ClaimMount[]): Promise<readonly VolumeUsage[]> {
  const read = await Promise.all(
    mounts.map(async ({ name, claimName, path }): Promise<readonly VolumeUsage[]> => {
      try {
        if (!(await stat(path)).isDirectory()) return [];
        return [{ name, claimName, ...(await readFileSystem(path)) }];
      } catch {
        // The volume is being mounted or unmounted.
        return [];
      }
    }),
  );
  return read.flat();
}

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
    readonly mountsOf: (pod: Stored<Pod>) => readonly ClaimMount[];
  },
): void {
  for (const [name, [field, help]] of Object.entries(gauges))
    registry.registerMetric(
      new Gauge({
        name: `kubelet_volume_stats_${name}`,
        help,
        labelNames: ['namespace', 'persistentvolumeclaim'],
        registers: [],
        async collect() {
          this.reset();
          for (const pod of options.pods())
            for (const usage of await readVolumeUsage(options.mountsOf(pod)))
              this.set({ namespace: namespaceOf(pod), persistentvolumeclaim: usage.claimName }, usage[field]);
        },
      }),
    );
}
