/** The use and the faults of the disks that hold a cluster's data. */
import { stat, statfs } from 'node:fs/promises';
import type { Disk } from '@naru/api';
import { runProgram, type ProgramError } from '@naru/node';
import { formatBytes } from '../base/terminal.ts';
import { describeNoSpace, diskSpaceOf } from '../state/disk-space.ts';
import type { Finding } from './finding.ts';

/** The kubelet's default eviction thresholds, `nodefs.available` and `nodefs.inodesFree`. */
const AVAILABLE_SHARE_MIN = 0.1;
const FREE_INODES_SHARE_MIN = 0.05;
const RESPONSE_TIMEOUT_MS = 5000;

/** A call on a dead network file system blocks its thread for good, so a child process makes the first one. */
const responds = async (dir: string): Promise<boolean> =>
  await runProgram('df', ['-P', dir], { timeoutMs: RESPONSE_TIMEOUT_MS }).then(
    () => true,
    ({ code }: ProgramError) => code !== undefined,
  );

/** The disks of the data directory and of other directories, once for each file system. */
export async function readDisks(dataDir: string, others: readonly (string | undefined)[]): Promise<readonly Disk[]> {
  const devices = new Set<number>();
  const disks: Disk[] = [];
  for (const dir of [dataDir, ...others].filter((each) => each !== undefined)) {
    const isAlive = dir === dataDir || (await responds(dir));
    const found = isAlive ? await Promise.all([stat(dir), statfs(dir)]).catch(() => undefined) : undefined;
    if (found === undefined) disks.push({ dir, space: isAlive ? 'missing' : 'unresponsive' });
    else if (!devices.has(found[0].dev)) disks.push({ dir, space: diskSpaceOf(found[1]) });
    if (found !== undefined) devices.add(found[0].dev);
  }
  return disks;
}

/** @param node set for a disk of another machine */
export function describeDisk({ dir, space }: Disk, node?: string): Finding {
  const where = node === undefined ? dir : `${dir} on ${node}`;
  const finding = (level: Finding['level'], text: string): Finding => ({ level, text, id: `disk ${where}` });
  if (space === 'missing') return finding('fault', `the disk of ${where} is not mounted: the directory is missing`);
  if (space === 'unresponsive') return finding('fault', `the disk of ${where} does not respond`);
  const full = describeNoSpace(where, space);
  if (full !== undefined) return finding('fault', full);
  const { usedBytes, availableBytes, inodes, inodesFree } = space;
  // As in df, the space that is reserved for root does not count.
  const usedShare = usedBytes / (usedBytes + availableBytes) || 0;
  const use = `${Math.ceil(100 * usedShare)}% used, ${formatBytes(availableBytes)} free`;
  if (usedShare > 1 - AVAILABLE_SHARE_MIN)
    return finding('warning', `warning: the disk of ${where} is nearly full: ${use}`);
  return inodesFree < FREE_INODES_SHARE_MIN * inodes
    ? finding('warning', `warning: the disk of ${where} is nearly full: ${inodesFree} of ${inodes} inodes are free`)
    : finding('note', `disk of ${where}: ${use}`);
}
