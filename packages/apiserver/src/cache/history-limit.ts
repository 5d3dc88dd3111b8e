import type { Logger } from '@naru/component';
import type { WatchEvent } from '@naru/etcd';
import type { WatchCache } from './watch-cache.ts';

/** The size of the history, as a share of the memory budget. */
const BUDGET_SHARE = 1 / 8;
/** Enough for a few of the largest objects. */
const BYTES_MIN = 4 << 20;
/** The memory that a version takes in the store, in addition to its value. */
const VERSION_OVERHEAD_BYTES = 512;

interface HistoryLimitOptions {
  readonly memoryBudgetBytes: number;
  /** Compacts the store. Undefined if compaction is disabled. */
  readonly compact: ((revision: number) => Promise<void>) | undefined;
  readonly logger: Logger;
}

/**
 * Bounds the old versions of objects in the watch caches and in the store. The memory budget counts only current versions, and minutes
 * of updates can be far larger.
 */
export class HistoryLimit {
  readonly #options: HistoryLimitOptions;
  readonly #bytesMax: number;
  /** The revision to compact next, and the size of the writes since then. */
  #mark = 0;
  #writtenBytes = 0;

  constructor(options: HistoryLimitOptions) {
    this.#options = options;
    this.#bytesMax = Math.max(BYTES_MIN, options.memoryBudgetBytes * BUDGET_SHARE);
  }

  /** Called after the caches have applied `events`. */
  enforce(events: readonly WatchEvent[], caches: ReadonlyMap<string, WatchCache>): void {
    this.#trim(caches);
    for (const { kv } of events) this.#writtenBytes += kv.value.length + VERSION_OVERHEAD_BYTES;
    if (this.#writtenBytes < this.#bytesMax) return;
    const { compact, logger } = this.#options;
    const revision = events.at(-1)?.kv.modRevision ?? 0;
    // The mark is ahead after a restore of the store.
    if (this.#mark > 0 && this.#mark < revision)
      compact?.(this.#mark).catch((error: unknown) => logger.warn({ err: error }, 'compaction failed'));
    this.#mark = revision;
    this.#writtenBytes = 0;
  }

  /** Takes from the longest history, so that the watches of quiet resources can still resume. */
  #trim(caches: ReadonlyMap<string, WatchCache>): void {
    let total = 0;
    let longest: WatchCache | undefined;
    for (const cache of caches.values()) {
      total += cache.historyBytes;
      if (cache.historyBytes > (longest?.historyBytes ?? 0)) longest = cache;
    }
    longest?.trimHistory(longest.historyBytes + this.#bytesMax - total);
  }
}
