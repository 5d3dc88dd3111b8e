import type { Cancel, Clock } from '@naru/component';
import { every } from './every.ts';

/** Freeing less than this does not justify a garbage collection, because later writes reuse the memory. */
const FREED_BYTES_MIN = 32 << 20;
/** Larger stores are not collected. A full GC pauses for about 1 ms per MiB of live data, which would delay new requests. */
const STORE_BYTES_MAX = 128 << 20;
/** The member counts as idle after applying nothing for this long. */
const IDLE_MS = 1000;

interface MemoryReclaimerOptions {
  readonly clock: Clock;
  readonly appliedIndex: () => number;
  readonly sizeBytes: () => number;
  /** Runs a full garbage collection that returns free memory to the OS. */
  readonly collect: () => void;
}

/**
 * Forces a garbage collection when compaction has freed a lot of memory and the member is idle. V8 collects only under allocation
 * pressure, so an idle process would never return that memory to the OS. A busy member reuses it for new writes.
 */
export class MemoryReclaimer implements Disposable {
  readonly #options: MemoryReclaimerOptions;
  #freedBytes = 0;
  #seenIndex = -1;
  #cancel: Cancel | undefined;

  constructor(options: MemoryReclaimerOptions) {
    this.#options = options;
  }

  /** Records that a compaction freed `bytes` of the store. */
  freed(bytes: number): void {
    this.#freedBytes += bytes;
    if (this.#freedBytes < FREED_BYTES_MIN || this.#cancel !== undefined) return;
    this.#seenIndex = -1;
    this.#cancel = every(this.#options.clock, IDLE_MS, () => this.#collectWhenIdle());
  }

  [Symbol.dispose](): void {
    this.#cancel?.();
  }

  #collectWhenIdle(): void {
    const { appliedIndex, sizeBytes, collect } = this.#options;
    const index = appliedIndex();
    const isIdle = index === this.#seenIndex;
    this.#seenIndex = index;
    if (!isIdle || sizeBytes() > STORE_BYTES_MAX) return;
    this.#cancel?.();
    this.#cancel = undefined;
    this.#freedBytes = 0;
    collect();
  }
}
