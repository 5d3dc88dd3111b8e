import { setImmediate as nextTurn } from 'node:timers/promises';
import type { WorkQueueMetrics } from '../metrics/work-queue-metrics.ts';
import { backoffMs } from './backoff.ts';
import { systemClock, type Cancel, type Clock, type TimerKind } from './clock.ts';

/**
 * A worker lets the event loop run after this many keys. Reconciles that change nothing do no I/O, so a long queue of them would block
 * everything else, including the renewal of the leader's Lease.
 */
const KEYS_PER_TURN = 100;

export interface WorkQueueOptions {
  readonly clock?: Clock;
  /** The initial delay of `addRateLimited`. Default 5 ms, as upstream. */
  readonly baseDelayMs?: number;
  /** The maximum delay of `addRateLimited`. Default 1000 s, as upstream. */
  readonly maxDelayMs?: number;
  readonly metrics?: WorkQueueMetrics | undefined;
}

/** Schedules another reconcile of a key. */
export interface Requeue {
  readonly requeueAfterMs?: number | undefined;
  readonly requeueKind?: TimerKind | undefined;
}

interface Delay {
  readonly atMs: number;
  readonly kind: TimerKind | undefined;
  readonly cancel: Cancel;
}

/** The kind of a timer that stands for two: it must not fire later than either would. */
function mergeKinds(a: TimerKind | undefined, b: TimerKind | undefined): TimerKind | undefined {
  if (a === 'retry' || b === 'retry') return 'retry';
  return a === b ? a : undefined;
}

/** The workers of `WorkQueue.run`. */
export interface QueueWorkers<K> {
  /** Number of keys that are processed concurrently. */
  readonly workers: number;
  /** A rejection requeues the key with exponential backoff; success resets the backoff. */
  reconcile(key: K): Promise<Requeue | void>;
  /** Called for each rejection, unless the queue is shut down. */
  failed(key: K, error: unknown): void;
}

/**
 * A deduplicating, rate-limited work queue, like client-go's. A key is queued at most once and is never processed concurrently:
 * if it is added during processing, it is requeued after `done`. Keys are strings or numbers, since they are compared as Map
 * keys.
 */
export class WorkQueue<K extends string | number> {
  readonly #clock: Clock;
  readonly #baseDelayMs: number;
  readonly #maxDelayMs: number;
  readonly #metrics: WorkQueueMetrics | undefined;
  /** The queued keys, in insertion order. */
  readonly #waiting = new Set<K>();
  /**
   * Yields the oldest queued key. A new iterator would first step over the slots of all keys that were removed since the Set last
   * shrank. Invariant: it is advanced only while a key is queued, so it never finishes.
   */
  readonly #head = this.#waiting.values();
  readonly #processing = new Set<K>();
  /** Keys that were added while being processed, to be requeued by `done`. */
  readonly #again = new Set<K>();
  readonly #failures = new Map<K, number>();
  readonly #delayed = new Map<K, Delay>();
  readonly #getters: ((key: K | undefined) => void)[] = [];
  #shutDown = false;

  constructor(options: WorkQueueOptions = {}) {
    this.#clock = options.clock ?? systemClock;
    this.#baseDelayMs = options.baseDelayMs ?? 5;
    this.#maxDelayMs = options.maxDelayMs ?? 1_000_000;
    this.#metrics = options.metrics;
  }

  /** The number of queued keys, excluding delayed keys and those being processed. */
  get length(): number {
    return this.#waiting.size;
  }

  add(key: K): void {
    if (this.#shutDown) return;
    this.#metrics?.added(key);
    if (this.#processing.has(key)) {
      this.#again.add(key);
      return;
    }
    if (this.#waiting.has(key)) return;
    const getter = this.#getters.shift();
    if (getter === undefined) {
      this.#waiting.add(key);
      return;
    }
    this.#begin(key);
    getter(key);
  }

  #begin(key: K): void {
    this.#processing.add(key);
    this.#metrics?.started(key);
  }

  /** Adds the key after `ms`. If the key is already delayed, the earlier deadline wins. */
  addAfter(key: K, ms: number, timerKind?: TimerKind): void {
    if (this.#shutDown) return;
    this.#metrics?.delayed();
    if (ms <= 0) {
      this.add(key);
      return;
    }
    const nowMs = this.#clock.monotonic();
    const delayed = this.#delayed.get(key);
    const atMs = Math.min(nowMs + ms, delayed?.atMs ?? Infinity);
    const kind = delayed === undefined ? timerKind : mergeKinds(delayed.kind, timerKind);
    if (delayed?.atMs === atMs && delayed.kind === kind) return;
    delayed?.cancel();
    const add = (): void => {
      this.#delayed.delete(key);
      this.add(key);
    };
    const delayMs = delayed?.atMs === atMs ? Math.max(0, atMs - nowMs) : ms;
    this.#delayed.set(key, { atMs, kind, cancel: this.#clock.after(delayMs, add, { kind }) });
  }

  /** Adds the key after a delay that doubles with each call until `forget`. */
  addRateLimited(key: K): void {
    const failures = this.#failures.get(key) ?? 0;
    this.#failures.set(key, failures + 1);
    this.addAfter(key, backoffMs(failures, { baseMs: this.#baseDelayMs, maxMs: this.#maxDelayMs }), 'retry');
  }

  /** Resets the key's backoff. */
  forget(key: K): void {
    this.#failures.delete(key);
  }

  /** The number of `addRateLimited` calls for the key since the last `forget`. */
  numRequeues(key: K): number {
    return this.#failures.get(key) ?? 0;
  }

  /** Waits for the next key and marks it as being processed until `done`. Returns undefined once the queue is shut down. */
  async get(): Promise<K | undefined> {
    if (this.#shutDown) return undefined;
    const key = this.#waiting.size === 0 ? undefined : this.#head.next().value;
    if (key !== undefined) {
      this.#waiting.delete(key);
      this.#begin(key);
      return key;
    }
    return await new Promise((resolve) => {
      this.#getters.push(resolve);
    });
  }

  done(key: K): void {
    this.#processing.delete(key);
    this.#metrics?.finished(key);
    if (this.#again.delete(key)) this.add(key);
  }

  /**
   * Drops queued and delayed keys, ignores further adds, and resolves pending `get` calls with undefined. Keys being processed
   * are unaffected.
   */
  shutDown(): void {
    this.#shutDown = true;
    this.#waiting.clear();
    this.#again.clear();
    this.#metrics?.cleared();
    for (const { cancel } of this.#delayed.values()) cancel();
    this.#delayed.clear();
    for (const getter of this.#getters.splice(0)) getter(undefined);
  }

  /** Processes keys until the signal aborts or the queue is shut down, then waits for the reconciles in progress. */
  async run(workers: QueueWorkers<K>, signal: AbortSignal): Promise<void> {
    const shutDown = (): void => this.shutDown();
    if (signal.aborted) shutDown();
    signal.addEventListener('abort', shutDown, { once: true });
    await Promise.all(Array.from({ length: workers.workers }, async () => await this.#work(workers)));
    signal.removeEventListener('abort', shutDown);
  }

  async #work(workers: QueueWorkers<K>): Promise<void> {
    let count = 0;
    for (let key = await this.get(); key !== undefined; key = await this.get()) {
      try {
        const result = await workers.reconcile(key);
        // A timer of NaN fires at once, which would be a busy loop.
        if (Number.isNaN(result?.requeueAfterMs)) throw new RangeError('requeueAfterMs is NaN');
        this.forget(key);
        if (result?.requeueAfterMs !== undefined) this.addAfter(key, result.requeueAfterMs, result.requeueKind);
      } catch (error) {
        if (this.#shutDown) return;
        workers.failed(key, error);
        this.addRateLimited(key);
      } finally {
        this.done(key);
      }
      if (++count % KEYS_PER_TURN === 0 && this.length > 0) await nextTurn();
    }
  }
}
