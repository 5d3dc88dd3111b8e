import { join } from 'node:path';
import { allContainers, type Pod } from '@naru/api';
import type { DiskUnit, StorageUsage } from '../plan/local-storage.ts';
import type { PodUsage } from '../plan/usage.ts';
import type { VolumeAccess } from '../volume/access/volume-access.ts';
import { diskUsage, measureAroundMounts } from './disk-usage.ts';

interface StorageDirs {
  readonly access: VolumeAccess;
  readonly emptyDir: (name: string) => string;
  /** The pod's log directory, with one subdirectory per container. */
  readonly logs: string;
}

/** Measures a pod's ephemeral storage usage. The runtime measures writable layers, which are passed in `usage`. */
export async function readStorageUsage(
  pod: Pod,
  usage: PodUsage | undefined,
  dirs: StorageDirs,
  unit: DiskUnit,
): Promise<StorageUsage> {
  const emptyDirs = new Map<string, number>();
  for (const { name, emptyDir } of pod.spec?.volumes ?? [])
    if (emptyDir !== undefined && emptyDir.medium !== 'Memory')
      emptyDirs.set(name, await emptyDirUsage(dirs.access, dirs.emptyDir(name), unit));
  const containers = new Map<string, number>();
  for (const { name } of allContainers(pod.spec)) {
    const container = usage?.containers.find((each) => each.name === name);
    const layer = (unit === 'bytes' ? container?.writableLayerBytes : container?.writableLayerInodes) ?? 0;
    containers.set(name, layer + (await diskUsage(join(dirs.logs, name), unit)));
  }
  return { emptyDirs, containers };
}

async function emptyDirUsage(access: VolumeAccess, dir: string, unit: DiskUnit): Promise<number> {
  if (access.locator.externalMountsAt(dir).length === 0) return await diskUsage(dir, unit);
  const used = await measureAroundMounts(access, dir);
  return (unit === 'bytes' ? used?.usedBytes : used?.inodesUsed) ?? 0;
}
