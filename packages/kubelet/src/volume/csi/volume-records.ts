/** `vol_data.json`, kept beside each staged and published volume: what a restarted kubelet needs to unpublish and unstage it. */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { writeDurably } from '@naru/component';
import { removeMountPoint } from '../volume-directories.ts';
import type { CsiVolume } from './csi-volume.ts';

export type VolumeIdentity = Pick<CsiVolume, 'driver' | 'volumeHandle' | 'lifecycle'>;

export const RECORD_FILE = 'vol_data.json';

/** Creates the directory if needed. The format is upstream's. */
export async function writeRecord(directory: string, volume: CsiVolume): Promise<void> {
  const record = {
    specVolID: volume.specName,
    volumeHandle: volume.volumeHandle,
    driverName: volume.driver,
    volumeLifecycleMode: volume.lifecycle,
  };
  await writeDurably(join(directory, RECORD_FILE), JSON.stringify(record));
}

/** Undefined if the file is missing or damaged. */
export function readRecord(directory: string): VolumeIdentity | undefined {
  try {
    const record = JSON.parse(readFileSync(join(directory, RECORD_FILE), 'utf8')) as Record<string, unknown>;
    const { driverName: driver, volumeHandle, volumeLifecycleMode } = record;
    if (typeof driver !== 'string' || typeof volumeHandle !== 'string') return undefined;
    return { driver, volumeHandle, lifecycle: volumeLifecycleMode === 'Ephemeral' ? 'Ephemeral' : 'Persistent' };
  } catch {
    return undefined;
  }
}

/** Removes a volume's mount point, then its record and the record's directory. @throws Error if the volume's files are still there */
export function removeRecord(directory: string, mountPoint: string): void {
  removeMountPoint(mountPoint);
  // The pods of a block volume share the parent of their mount points.
  const parent = dirname(mountPoint);
  if (existsSync(parent) && readdirSync(parent).length === 0) removeMountPoint(parent);
  if (!existsSync(directory)) return;
  // An interrupted write leaves a temporary file.
  for (const name of readdirSync(directory)) if (name.startsWith(RECORD_FILE)) rmSync(join(directory, name));
  removeMountPoint(directory);
}
