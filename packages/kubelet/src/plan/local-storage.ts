/** Ephemeral storage limits. The kernel does not enforce them; the kubelet evicts a pod that exceeds one. */
import { allContainers, parseQuantity, podLimits, type Pod, type Quantity } from '@naru/api';

export const EPHEMERAL_STORAGE = 'ephemeral-storage';

export type DiskUnit = 'bytes' | 'inodes';

/** A pod's ephemeral storage usage, in one `DiskUnit`. */
export interface StorageUsage {
  /** Disk-backed emptyDir volumes, by volume name. */
  readonly emptyDirs: ReadonlyMap<string, number>;
  /** Logs plus writable layer, by container name. */
  readonly containers: ReadonlyMap<string, number>;
}

interface StorageLimit {
  /** The label of kubelet_evictions. */
  readonly signal: 'emptydirfs.limit' | 'ephemeralpodfs.limit' | 'ephemeralcontainerfs.limit';
  readonly limit: Quantity;
  readonly used: (usage: StorageUsage) => number;
  /** The eviction message, in upstream's format. */
  readonly message: string;
}

export function totalUsage({ emptyDirs, containers }: StorageUsage): number {
  return [...emptyDirs.values(), ...containers.values()].reduce((sum, each) => sum + each, 0);
}

/** A pod's storage limits in the order that upstream checks them: emptyDirs, the whole pod, containers. */
export function storageLimits(pod: Pod): readonly StorageLimit[] {
  const limits: StorageLimit[] = [];
  for (const { name, emptyDir } of pod.spec?.volumes ?? []) {
    if (emptyDir?.sizeLimit === undefined || emptyDir.medium === 'Memory') continue;
    const limit = parseQuantity(emptyDir.sizeLimit);
    const message = `Usage of EmptyDir volume "${name}" exceeds the limit "${limit.toString()}". `;
    limits.push({ signal: 'emptydirfs.limit', limit, used: ({ emptyDirs }) => emptyDirs.get(name) ?? 0, message });
  }
  const total = podLimits(pod.spec).get(EPHEMERAL_STORAGE);
  if (total !== undefined) {
    const message = `Pod ephemeral local storage usage exceeds the total limit of containers ${total.toString()}. `;
    limits.push({ signal: 'ephemeralpodfs.limit', limit: total, used: totalUsage, message });
    for (const { name, resources } of allContainers(pod.spec)) {
      const limit = parseQuantity(resources?.limits?.[EPHEMERAL_STORAGE] ?? 0);
      const own = `Container ${name} exceeded its local ephemeral storage limit "${limit.toString()}". `;
      limits.push({
        signal: 'ephemeralcontainerfs.limit',
        limit,
        used: ({ containers }) => containers.get(name) ?? 0,
        message: own,
      });
    }
  }
  return limits.filter(({ limit }) => limit.sign > 0);
}

/** The first exceeded limit; undefined if the pod is within all its limits. */
export function exceededStorageLimit(pod: Pod, usage: StorageUsage): StorageLimit | undefined {
  return storageLimits(pod).find(({ limit, used }) => used(usage) > limit.toNumber());
}
