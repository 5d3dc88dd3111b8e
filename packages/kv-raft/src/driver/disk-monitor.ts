import type { Logger } from '@naru/component';
import type { DiskSpace } from '../disk/disk.ts';
import { isDiskLow, roomBytes, spareBytes, type DiskUsage } from '../snapshot/disk-budget.ts';

const UNLIMITED: DiskSpace = { totalBytes: Infinity, freeBytes: Infinity };

interface DiskMonitorOptions {
  readonly space: () => DiskSpace | undefined;
  readonly storeBytes: () => number;
  /** Whether the store grows only because the member applies the log that it started with. */
  readonly isReplaying: () => boolean;
  readonly logger: Logger;
}

/** Measures a member's disk. Other members and programs may share it, so its own writes do not tell how much is free. */
export class DiskMonitor {
  /** The size of the snapshot that this member is creating. */
  unfinishedBytes = 0;
  readonly #options: DiskMonitorOptions;
  #usage: DiskUsage = { ...UNLIMITED, storeBytes: 0 };
  /** The store's smallest size since the disk last had space to spare. */
  #graceStartBytes = Infinity;
  #hasWarned = false;

  constructor(options: DiskMonitorOptions) {
    this.#options = options;
  }

  /** The last measurement. */
  get usage(): DiskUsage {
    return this.#usage;
  }

  get roomBytes(): number {
    return roomBytes(this.#usage, Math.max(0, this.#usage.storeBytes - this.#graceStartBytes));
  }

  measure(): DiskUsage {
    const { space, isReplaying, logger } = this.#options;
    const { totalBytes, freeBytes } = space() ?? UNLIMITED;
    const storeBytes = this.#options.storeBytes();
    this.#usage = { totalBytes, freeBytes: freeBytes + this.unfinishedBytes, storeBytes };
    const missingBytes = Math.ceil(-spareBytes(this.#usage));
    const isShort = missingBytes > 0;
    this.#graceStartBytes = isShort && !isReplaying() ? Math.min(this.#graceStartBytes, storeBytes) : Infinity;
    if (isShort && !this.#hasWarned)
      logger.warn(
        { freeBytes, storeBytes, missingBytes },
        'the disk is nearly full: free some space, or delete keys and compact',
      );
    this.#hasWarned = isShort || (this.#hasWarned && isDiskLow(this.#usage));
    return this.#usage;
  }
}
