import { statfsSync, type StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { DiskSpace } from '@naru/api';
import { attempt } from '@naru/api/attempt';
import { DiskReserve, fileSystemSize } from '@naru/node';

/** Below this, the store cannot write its largest entry. */
const FREE_BYTES_MIN = 2 * 1024 * 1024;

export function diskSpaceOf(stats: StatsFs): DiskSpace {
  const { capacityBytes, freeBytes, availableBytes } = fileSystemSize(stats);
  return { usedBytes: capacityBytes - freeBytes, availableBytes, inodes: stats.files, inodesFree: stats.ffree };
}

/** A message if a file system has no space or no inodes left; otherwise undefined. */
export function describeNoSpace(dir: string, { usedBytes, availableBytes, inodes, inodesFree }: DiskSpace) {
  // Some file systems report no sizes.
  if (usedBytes + availableBytes === 0) return undefined;
  const lacksInodes = inodes > 0 && inodesFree === 0;
  if (availableBytes >= FREE_BYTES_MIN && !lacksInodes) return undefined;
  const free = lacksInodes ? 'no inodes' : `${Math.floor(availableBytes / 1024)} KiB`;
  return `the disk of ${dir} is full (${free} free); nothing can be stored until you free some space`;
}

/** Like `describeNoSpace`, for this user: root can also fill the reserved blocks. */
export async function describeFullDisk(dir: string): Promise<string | undefined> {
  const found = await statfs(dir).catch(() => undefined);
  if (found !== undefined && process.getuid?.() === 0) found.bavail = found.bfree;
  return found && describeNoSpace(dir, diskSpaceOf(found));
}

/** The space that is set aside for the shutdown. */
export const reserveOf = (dataDir: string): DiskReserve => new DiskReserve(join(dataDir, 'naru.reserve'));

/** The size of a directory's file system; 0 if it is unknown. */
export function diskBytesOf(dir: string): number {
  return attempt(() => fileSystemSize(statfsSync(dir)).capacityBytes) ?? 0;
}
