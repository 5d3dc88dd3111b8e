import { statfs } from 'node:fs/promises';
import { fileSystemSize } from '@naru/node';
import type { FileSystem } from '../plan/stats-summary.ts';
import type { DiskUse } from '../runtime-service.ts';

export type FileSystemUsage = FileSystem & Record<keyof DiskUse, number>;

export async function readFileSystem(path: string): Promise<FileSystemUsage> {
  const stats = await statfs(path);
  const { files, ffree } = stats;
  const { capacityBytes, availableBytes, freeBytes } = fileSystemSize(stats);
  return {
    capacityBytes,
    availableBytes,
    usedBytes: capacityBytes - freeBytes,
    inodes: files,
    inodesFree: ffree,
    inodesUsed: files - ffree,
  };
}
