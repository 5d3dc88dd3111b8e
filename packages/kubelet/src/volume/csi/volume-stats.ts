import { messageOf, startTimeout, type Clock, type Logger } from '@naru/component';
import { SLOW_MS } from '../access/call-queues.ts';
import type { FileSystemUsage } from '../file-system-usage.ts';
import type { CsiDrivers } from './csi-drivers.ts';
import type { VolumeIdentity } from './volume-records.ts';

/** Upstream's volumeStatsAggPeriod. Some drivers walk the whole volume to measure it. */
const PERIOD_MS = 60_000;

interface StatsResponse {
  readonly usage: readonly (Readonly<Record<'total' | 'available' | 'used', number>> & { readonly unit: string })[];
}

interface VolumeStatsOptions {
  readonly drivers: Pick<CsiDrivers, 'get'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The usage of one published volume, from NodeGetVolumeStats. The driver gets one call at a time, and at most one per period. */
export class VolumeStats {
  readonly #volume: VolumeIdentity;
  readonly #path: string;
  readonly #options: VolumeStatsOptions;
  #usage: FileSystemUsage | undefined;
  #dueAt = -Infinity;
  #answeredOrSlow: Promise<void> | undefined;

  constructor(volume: VolumeIdentity, path: string, options: VolumeStatsOptions) {
    this.#volume = volume;
    this.#path = path;
    this.#options = options;
  }

  /** Undefined if the driver reports no usage. If it is slow, its previous answer is used. Never rejects. */
  async read(): Promise<FileSystemUsage | undefined> {
    const { clock } = this.#options;
    if (this.#dueAt <= clock.monotonic())
      this.#answeredOrSlow = new Promise((resolve) => {
        const cancel = startTimeout(SLOW_MS, resolve, clock);
        void this.#refresh().then(cancel).then(resolve);
      });
    await this.#answeredOrSlow;
    return this.#usage;
  }

  async #refresh(): Promise<void> {
    const { clock, logger } = this.#options;
    this.#dueAt = Infinity;
    this.#usage = await this.#ask().catch((error: unknown) => {
      logger.debug({ path: this.#path, err: messageOf(error) }, 'failed to get volume stats');
      return undefined;
    });
    this.#dueAt = clock.monotonic() + PERIOD_MS;
  }

  async #ask(): Promise<FileSystemUsage | undefined> {
    const driver = this.#options.drivers.get(this.#volume.driver);
    if (!(await driver.hasCapability('GET_VOLUME_STATS'))) return undefined;
    const request = { volumeId: this.#volume.volumeHandle, volumePath: this.#path };
    const { usage } = await driver.call<StatsResponse>('NodeGetVolumeStats', request);
    if (usage.length === 0) return undefined;
    const amounts = (unit: string) =>
      usage.findLast((each) => each.unit === unit) ?? { total: 0, available: 0, used: 0 };
    const { total: capacityBytes, available: availableBytes, used: usedBytes } = amounts('BYTES');
    const { total: inodes, available: inodesFree, used: inodesUsed } = amounts('INODES');
    return { capacityBytes, availableBytes, usedBytes, inodes, inodesFree, inodesUsed };
  }
}
