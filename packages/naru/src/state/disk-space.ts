import { statfsSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { DiskReserve, fileSystemSize } from '@naru/node';
import { flagValue, toArgs, type ProcessSpec } from '../spec/process-spec.ts';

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

/** The store needs its own size free, up to its quota of 2 GiB, and a little more. A small disk cannot spare that much. */
const THRESHOLD_BYTES_MAX = 2100 * 2 ** 20;
const THRESHOLD_SHARE = 0.1;

/**
 * The flags that make a container node evict pods before the store runs out of space, unless its thresholds cover the disk already,
 * or are switched off. Upstream's 10% alone would stop all pods on a laptop that has tens of gigabytes free.
 */
export function diskThresholdArgs(
  { role, args }: Pick<ProcessSpec, 'role' | 'args'>,
  capacityBytes: number,
): readonly string[] {
  const thresholds = args.filter((each) => /^--eviction-hard=./u.test(each));
  if (role !== 'kubelet' || flagValue(args, 'container-runtime-endpoint') === undefined || thresholds.length === 0)
    return [];
  if (thresholds.some((each) => each.includes('nodefs.available<'))) return [];
  const mib = Math.floor(Math.min(THRESHOLD_BYTES_MAX, THRESHOLD_SHARE * capacityBytes) / 2 ** 20);
  const spares = flagValue(args, 'spare-small-pods') ?? 'true';
  return toArgs({ 'eviction-hard': `nodefs.available<${mib}Mi`, 'spare-small-pods': spares });
}

/** The size of a directory's file system; 0 if it is unknown. */
export function diskBytesOf(dir: string): number {
  try {
    return fileSystemSize(statfsSync(dir)).capacityBytes;
  } catch {
    return 0;
  }
}
