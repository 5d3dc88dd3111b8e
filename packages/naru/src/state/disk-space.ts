import { statfsSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { attempt } from '@naru/api/attempt';
import { DiskReserve, fileSystemSize } from '@naru/node';

/** Below this, the store cannot write its largest entry. */
const FREE_BYTES_MIN = 2 * 1024 * 1024;

/** A message if the file system of a directory has no space or no inodes left for this user; otherwise undefined. */
export async function describeFullDisk(dir: string): Promise<string | undefined> {
  const found = await statfs(dir).catch(() => undefined);
  // Some file systems report no sizes.
  if (found === undefined || found.blocks === 0) return undefined;
  const size = fileSystemSize(found);
  const freeBytes = process.getuid?.() === 0 ? size.freeBytes : size.availableBytes;
  const lacksInodes = found.files > 0 && found.ffree === 0;
  if (freeBytes >= FREE_BYTES_MIN && !lacksInodes) return undefined;
  const free = lacksInodes ? 'no inodes' : `${Math.floor(freeBytes / 1024)} KiB`;
  return `the disk of ${dir} is full (${free} free); nothing can be stored until you free some space`;
}

/** The space that is set aside for the shutdown. */
export const reserveOf = (dataDir: string): DiskReserve => new DiskReserve(join(dataDir, 'naru.reserve'));

/** The size of a directory's file system; 0 if it is unknown. */
export function diskBytesOf(dir: string): number {
  return attempt(() => fileSystemSize(statfsSync(dir)).capacityBytes) ?? 0;
}
