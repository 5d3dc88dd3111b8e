import { statfs } from 'node:fs/promises';
import type { FileSystem } from '../plan/stats-summary.ts';
import type { DiskUse } from '../runtime-service.ts';

export type FileSystemUsage = FileSystem & Record<keyof DiskUse, number>;

export async function readFileSystem(path: string): Promise<FileSystemUsage> {
  const { bsize, blocks, bavail, bfree, files, ffree } = await statfs(path);
  return {
    capacityBytes: blocks * bsize,
    availableBytes: bavail * bsize,
    usedBytes: (blocks - bfree) * bsize,
    inodes: files,
    inodesFree: ffree,
    inodesUsed: files - ffree,
  };
}
