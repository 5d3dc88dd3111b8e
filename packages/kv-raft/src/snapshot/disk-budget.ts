/** The rules that bound a member's files, and that keep room on its disk for deletes and for the next snapshot. */

const MIB = 2 ** 20;
/** On a smaller disk, the margins shrink in proportion. */
const SMALL_DISK_MIB = 64;
/** The store stops growing when no more than this and the room for a snapshot is free. */
const RESERVE_MIB = 24;
/** The growth that is still accepted then, so that Leases are renewed and deletions can update their objects. */
const GRACE_MIB = 1;
/** Below this, only deletes and compactions are accepted. A snapshot leaves half of it. */
const FLOOR_MIB = 4;
/** The least room that is worth a snapshot on a full disk, or worth accepting writes again. */
const GAIN_MIB = 4;
/** A snapshot of a small store waits for this much garbage, if the disk has room. */
const GARBAGE_MIB = 32;
/** On a full disk, a snapshot still waits for this share of garbage, because it writes the whole store. */
const GARBAGE_SHARE_MIN = 1 / 32;
/** A larger snapshot waits for proportionally more entries than `--snapshot-count`. */
const SNAPSHOT_BYTES_PER_COUNT = 256 * MIB;

export interface DiskUsage {
  readonly totalBytes: number;
  /** Includes what this member's unfinished snapshot has taken. */
  readonly freeBytes: number;
  /** An upper estimate of the next snapshot's size. */
  readonly storeBytes: number;
}

export function marginBytes({ totalBytes }: DiskUsage, mib: number): number {
  return mib * Math.min(MIB, totalBytes / SMALL_DISK_MIB);
}

/** The free space beyond the next snapshot and the reserve; negative if they do not fit. */
export function spareBytes(usage: DiskUsage): number {
  return usage.freeBytes - usage.storeBytes - marginBytes(usage, RESERVE_MIB);
}

/** By how much the store may grow, if it has grown by `graceUsedBytes` since the disk last had space to spare. */
export function roomBytes(usage: DiskUsage, graceUsedBytes: number): number {
  if (usage.freeBytes < marginBytes(usage, FLOOR_MIB)) return -Infinity;
  // A byte takes space in the log now, and in the next snapshot.
  return Math.max(0, spareBytes(usage) / 2) + marginBytes(usage, GRACE_MIB) - graceUsedBytes;
}

export function isDiskLow(usage: DiskUsage): boolean {
  return spareBytes(usage) < marginBytes(usage, GAIN_MIB);
}

export function fitsSnapshot(usage: DiskUsage, snapshotBytes: number): boolean {
  return usage.freeBytes >= snapshotBytes + marginBytes(usage, FLOOR_MIB / 2);
}

/** A snapshot that waits for as much garbage as it writes at most doubles the bytes written. */
function garbageBytesMax(usage: DiskUsage): number {
  return Math.max(marginBytes(usage, GARBAGE_MIB), usage.storeBytes);
}

/** The latest snapshot and the entries that were applied after it. */
export interface Generation {
  readonly snapshotBytes: number;
  readonly logBytes: number;
  readonly entries: number;
}

/** Whether a snapshot would free enough space, or spare a restart enough entries. */
export function isSnapshotDue(usage: DiskUsage, generation: Generation, snapshotCount: number): boolean {
  const { snapshotBytes, logBytes, entries } = generation;
  const garbageBytesMin = Math.max(marginBytes(usage, GAIN_MIB), usage.storeBytes * GARBAGE_SHARE_MIN);
  const limit = Math.max(garbageBytesMin, Math.min(garbageBytesMax(usage), spareBytes(usage)));
  return (
    snapshotBytes + logBytes - usage.storeBytes >= limit ||
    entries >= snapshotCount * Math.max(1, snapshotBytes / SNAPSHOT_BYTES_PER_COUNT)
  );
}

/** Whether to keep the previous generation, from which a restart rebuilds a damaged snapshot. */
export function keepsFallback(usage: DiskUsage, fallbackBytes: number): boolean {
  const limit = garbageBytesMax(usage);
  return spareBytes(usage) >= limit && fallbackBytes <= 3 * limit;
}
