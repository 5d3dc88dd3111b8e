import type { StatsFs } from 'node:fs';

/** All are 0 on a file system that reports no size, such as ramfs. */
export interface FileSystemSize {
  readonly capacityBytes: number;
  /** Includes the blocks that are reserved for root. */
  readonly freeBytes: number;
  /** The free space that any user can fill. */
  readonly availableBytes: number;
}

/**
 * Converts the result of `statfs` to bytes. Its blocks are counted in `frsize`; `bsize` is the preferred size of a transfer, which is
 * 256 times as large on virtiofs. Node before 24.16 reports only `bsize`, and the two are equal on most file systems.
 */
export function fileSystemSize(
  stats: Pick<StatsFs, 'blocks' | 'bfree' | 'bavail' | 'bsize'> & { readonly frsize?: number },
): FileSystemSize {
  const blockBytes = stats.frsize || stats.bsize;
  return {
    capacityBytes: stats.blocks * blockBytes,
    freeBytes: stats.bfree * blockBytes,
    availableBytes: stats.bavail * blockBytes,
  };
}
