import { join } from 'node:path';
import { allContainers, type Pod } from '@naru/api';
import type { StorageUsage } from '../plan/local-storage.ts';
import type { PodUsage } from '../plan/usage.ts';
import type { VolumeAccess } from '../volume/access/volume-access.ts';
import { diskBytes, measureAroundMounts } from './disk-usage.ts';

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
): Promise<StorageUsage> {
  const emptyDirs = new Map<string, number>();
  for (const { name, emptyDir } of pod.spec?.volumes ?? [])
    if (emptyDir !== undefined && emptyDir.medium !== 'Memory')
      emptyDirs.set(name, await emptyDirBytes(dirs.access, dirs.emptyDir(name)));
  const containers = new Map<string, number>();
  for (const { name } of allContainers(pod.spec)) {
    const layer = usage?.containers.find((each) => each.name === name)?.writableLayerBytes ?? 0;
    containers.set(name, layer + (await diskBytes(join(dirs.logs, name))));
  }
  return { emptyDirs, containers };
}

async function emptyDirBytes(access: VolumeAccess, dir: string): Promise<number> {
  if (access.locator.externalMountsAt(dir).length === 0) return await diskBytes(dir);
  return (await measureAroundMounts(access, dir))?.usedBytes ?? 0;
}
