import { statfsSync } from 'node:fs';
import { messageOf, type Clock, type Logger } from '@naru/component';
import { fileSystemSize, importedNames } from '@naru/node';
import type { ImageStore, RuntimeService, StoredImage } from '../runtime-service.ts';

/** Upstream's ImageGCPeriod. */
const PERIOD_MS = 300_000;

export interface ImageGCPolicy {
  /** Disk usage at which garbage collection starts; 100 disables it. */
  readonly highThresholdPercent: number;
  /** Disk usage that garbage collection tries to get down to. */
  readonly lowThresholdPercent: number;
  /** Images younger than this are kept, because a container may be about to use them. */
  readonly minAgeMs: number;
  /** Whether to keep images that were imported rather than pulled, like pinned ones. Default: false, as upstream. */
  readonly keepsImported?: boolean;
}

interface ImageGCManagerOptions {
  readonly store: ImageStore;
  readonly runtime: Pick<RuntimeService, 'listContainers'>;
  readonly policy: ImageGCPolicy;
  /** The sandbox (pause) image, which is in use although no listed container refers to it. */
  readonly sandboxImage: string;
  /** Records a Warning event on the Node. */
  readonly warn: (reason: string, message: string) => void;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** Measures the file system that holds a directory. Default: statfs. */
  readonly diskOf?: (dir: string) => Disk;
}

interface Disk {
  readonly capacityBytes: number;
  readonly availableBytes: number;
}

interface ImageRecord {
  readonly firstDetectedMs: number;
  lastUsedMs: number;
}

/** Removes unused images, least recently used first, when the disk fills up (upstream's image GC manager). */
export class ImageGCManager {
  readonly #options: ImageGCManagerOptions;
  readonly #records = new Map<string, ImageRecord>();
  #hasFailed = false;

  constructor(options: ImageGCManagerOptions) {
    this.#options = options;
  }

  start(): void {
    const { clock, logger, policy, signal } = this.#options;
    if (policy.highThresholdPercent === 100) return;
    const tick = (): void => {
      if (signal.aborted) return;
      this.collect()
        .then(
          () => (this.#hasFailed = false),
          (error: unknown) => {
            if (signal.aborted) return;
            logger.warn({ err: messageOf(error) }, 'image garbage collection failed');
            // Only repeated failures cause an event, since the runtime may still have been starting.
            if (this.#hasFailed) this.#options.warn('ImageGCFailed', messageOf(error));
            this.#hasFailed = true;
          },
        )
        .finally(() => clock.after(PERIOD_MS, tick));
    };
    tick();
  }

  /** Above the high threshold, removes images until disk usage reaches the low threshold. Rejects if it cannot free enough. */
  async collect(): Promise<void> {
    const { store, policy, clock, warn, diskOf = readDisk } = this.#options;
    const unused = await this.#detect(clock.now());
    const { capacityBytes, availableBytes } = diskOf(await store.imageFolder());
    if (capacityBytes === 0) {
      warn('InvalidDiskCapacity', 'invalid capacity 0 on image filesystem');
      throw new Error('invalid capacity 0 on image filesystem');
    }
    const usedPercent = 100 - Math.floor((availableBytes * 100) / capacityBytes);
    if (usedPercent < policy.highThresholdPercent) return;
    const wanted = Math.floor((capacityBytes * (100 - policy.lowThresholdPercent)) / 100) - availableBytes;
    const freed = await this.#free(unused, wanted);
    if (freed >= wanted) return;
    const message = `Insufficient free disk space on the node's image filesystem (${usedPercent}% of ${(capacityBytes / 2 ** 30).toFixed(1)} GiB used). Failed to free sufficient space by deleting unused images (freed ${freed} bytes). Investigate disk usage, as it could be used by active images, logs, volumes, or other data.`;
    warn('FreeDiskSpaceFailed', message);
    throw new Error(message);
  }

  /** Removes all images that no container uses or mounts. */
  async deleteUnusedImages(): Promise<void> {
    await this.#free(await this.#detect(this.#options.clock.now()), Infinity);
  }

  /** Updates the image records, and returns the images that may be removed, least recently used first. */
  async #detect(nowMs: number): Promise<readonly StoredImage[]> {
    const { store, runtime, sandboxImage, policy } = this.#options;
    const [images, containers] = await Promise.all([store.listImages(), runtime.listContainers()]);
    const mounted = containers.flatMap(({ mounts = [] }) => mounts.map(({ image }) => image?.image ?? ''));
    const used = new Set([...containers.flatMap(({ image, imageRef }) => [image, imageRef]), ...mounted, sandboxImage]);
    const isUsed = ({ id, names, isPinned }: StoredImage): boolean =>
      isPinned || used.has(id) || names.some((name) => used.has(name));
    // Images found in the first pass predate this kubelet, and count as old enough.
    const firstDetectedMs = this.#records.size === 0 ? 0 : nowMs;
    for (const image of images) {
      const record = this.#records.get(image.id) ?? { firstDetectedMs, lastUsedMs: 0 };
      if (isUsed(image)) record.lastUsedMs = nowMs;
      this.#records.set(image.id, record);
    }
    const ids = new Set(images.map(({ id }) => id));
    for (const id of this.#records.keys()) if (!ids.has(id)) this.#records.delete(id);
    const ageOf = ({ id }: StoredImage): ImageRecord => this.#records.get(id) ?? { firstDetectedMs, lastUsedMs: 0 };
    return images
      .filter((image) => !isUsed(image) && nowMs - ageOf(image).firstDetectedMs >= policy.minAgeMs)
      .filter((image) => policy.keepsImported !== true || importedNames(image.names).length === 0)
      .toSorted(
        (a, b) => ageOf(a).lastUsedMs - ageOf(b).lastUsedMs || ageOf(a).firstDetectedMs - ageOf(b).firstDetectedMs,
      );
  }

  /** Removes images in order until `wantedBytes` are freed, skipping any that fail. Returns the bytes freed. */
  async #free(images: readonly StoredImage[], wantedBytes: number): Promise<number> {
    const { store, logger } = this.#options;
    let freed = 0;
    for (const { id, names, sizeBytes } of images) {
      if (freed >= wantedBytes) break;
      try {
        await store.removeImage(id);
        freed += sizeBytes;
        logger.info({ image: names[0] ?? id, bytes: sizeBytes }, 'removed unused image to free disk space');
      } catch (error) {
        logger.warn({ image: id, err: messageOf(error) }, 'failed to remove image');
      }
    }
    return freed;
  }
}

function readDisk(dir: string): Disk {
  return fileSystemSize(statfsSync(dir));
}
