import { randomBytes } from 'node:crypto';
import { rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileSystemSize } from '@naru/node';

/** Below this, the store cannot write its largest entry. */
const FREE_BYTES_MIN = 2 * 1024 * 1024;
const RESERVE_BYTES = 4 * 1024 * 1024;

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

const reserveOf = (dataDir: string): string => join(dataDir, 'naru.reserve');

/** Sets space aside for the shutdown: a runtime cannot stop a container without recording that. Never rejects. */
export async function reserveSpace(dataDir: string): Promise<void> {
  const found = await statfs(dataDir).catch(() => undefined);
  if (found === undefined || fileSystemSize(found).availableBytes < 4 * RESERVE_BYTES) return;
  // Random, so that a file system cannot compress it.
  await writeFile(reserveOf(dataDir), randomBytes(RESERVE_BYTES), { flag: 'wx' }).catch(() => undefined);
}

export async function releaseReserve(dataDir: string): Promise<void> {
  await rm(reserveOf(dataDir), { force: true }).catch(() => undefined);
}
