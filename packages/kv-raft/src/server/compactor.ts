import type { Cancel, Clock } from '@naru/component';
import type { MvccStore } from '../mvcc/store.ts';
import { runLater } from './run-later.ts';

/** Retry interval while the store is pinned. */
const PINNED_RETRY_MS = 100;
/** Maximum time that compaction runs before yielding to the event loop. */
const SLICE_MS = 2;

/** Drives the physical compaction of a store in short slices between other work. */
export class Compactor implements Disposable {
  readonly #store: () => MvccStore;
  readonly #clock: Clock;
  #waiting: (() => void)[] = [];
  readonly #freed: (bytes: number) => void;
  #running = false;
  #freedBytes = 0;
  #disposed = false;
  #cancel: Cancel | undefined;

  constructor(options: {
    readonly store: () => MvccStore;
    readonly clock: Clock;
    /** Called when physical compaction finishes, with the number of bytes freed. */
    readonly freed: (bytes: number) => void;
  }) {
    this.#freed = options.freed;
    this.#store = options.store;
    this.#clock = options.clock;
  }

  /** Starts physical compaction in the background, unless it is already running. */
  start(): void {
    if (this.#running) return;
    this.#running = true;
    runLater(() => this.#slice());
  }

  /** Resolves when physical compaction has caught up with the compaction revision. */
  async finished(): Promise<void> {
    if (!this.#running || this.#disposed) return;
    await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  [Symbol.dispose](): void {
    this.#disposed = true;
    this.#cancel?.();
    this.#end();
  }

  #slice(): void {
    if (this.#disposed) return;
    const store = this.#store();
    const until = this.#clock.monotonic() + SLICE_MS;
    const sizeBytes = store.sizeBytes;
    let more = true;
    while (more && this.#clock.monotonic() < until) more = store.compactStep();
    this.#freedBytes += sizeBytes - store.sizeBytes;
    if (more) {
      runLater(() => this.#slice());
      return;
    }
    store.pruneAtCompactRevision();
    if (store.pinned) {
      this.#cancel = this.#clock.after(PINNED_RETRY_MS, () => runLater(() => this.#slice()));
      return;
    }
    this.#running = false;
    this.#freed(this.#freedBytes);
    this.#freedBytes = 0;
    this.#end();
  }

  #end(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}
