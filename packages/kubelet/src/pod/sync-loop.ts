import { backoffMs, type Cancel, type Environment, type TimerOptions } from '@naru/component';

/** The backoff after a failed sync, such as a volume setup error or an unreachable runtime. */
const retry = { baseMs: 1000, maxMs: 60_000, jitter: 0.2 };

interface SyncLoopOptions extends Pick<Environment, 'clock' | 'random' | 'signal'> {
  /** Runs one sync. Returns the time of the next one, if it needs a timer. */
  readonly sync: () => Promise<number | undefined>;
  /** The containers that the last sync saw running. */
  readonly runningContainers: () => readonly { readonly id: string }[];
  /** Called for every wake-up, even during a sync. */
  readonly onWake: () => void;
  readonly onError: (error: unknown) => void;
}

/** Schedules one pod's syncs. It runs one at a time, merges the triggers that arrive meanwhile, and retries with backoff. */
export class SyncLoop {
  readonly #options: SyncLoopOptions;
  /** The timers of the next sync. */
  readonly #timers: Cancel[] = [];
  #dirty = false;
  #running: Promise<void> | undefined;
  #failures = 0;
  /** Set if routine triggers arrived since the current sync began, to the ids of the containers that they announced. */
  #announced: Set<string> | undefined;

  constructor(options: SyncLoopOptions) {
    this.#options = options;
  }

  /** Whether the last sync failed. */
  get isFailing(): boolean {
    return this.#failures > 0;
  }

  /** Schedules a sync. */
  wake(): void {
    this.#dirty = true;
    this.#options.onWake();
    if (this.#running !== undefined || this.#options.signal.aborted) return;
    // Deferred, because a runtime may emit an event synchronously during the sync, and `#running` must be set by then.
    this.#running = Promise.resolve()
      .then(async () => await this.#run())
      .finally(() => {
        this.#running = undefined;
        if (this.#dirty) this.wake();
        else this.#checkRoutineTriggers();
      });
  }

  /** Called during a sync, makes another one follow it. */
  requeue(): void {
    this.#dirty = true;
  }

  /** Sets a timer for a sync. An earlier sync cancels it. */
  wakeAfter(delayMs: number, options?: TimerOptions): void {
    this.#timers.push(this.#options.clock.after(delayMs, () => this.wake(), options));
  }

  wakeAt(atMs: number): void {
    this.wakeAfter(Math.max(0, atMs - this.#options.clock.now()));
  }

  /** Handles a trigger that is usually the effect of the pod's own sync. It is checked when that sync has ended. */
  routineTrigger(containerId?: string): void {
    this.#announced ??= new Set();
    if (containerId !== undefined) this.#announced.add(containerId);
    if (this.#running === undefined) this.#checkRoutineTriggers();
  }

  /** Resolves when the current sync has finished. */
  async idle(): Promise<void> {
    await this.#running;
  }

  /** Routine triggers need no sync if the last one succeeded and saw all of their containers running. */
  #checkRoutineTriggers(): void {
    const announced = this.#announced;
    if (announced === undefined) return;
    this.#announced = undefined;
    for (const { id } of this.#options.runningContainers()) announced.delete(id);
    if (announced.size > 0 || this.isFailing) this.wake();
  }

  async #run(): Promise<void> {
    const { sync, onError, random, signal } = this.#options;
    while (this.#dirty && !signal.aborted) {
      this.#dirty = false;
      this.#announced = undefined;
      for (const cancel of this.#timers.splice(0)) cancel();
      try {
        const next = await sync();
        this.#failures = 0;
        if (next !== undefined) this.wakeAt(next);
      } catch (error) {
        if (signal.aborted) return;
        onError(error);
        this.wakeAfter(backoffMs(this.#failures++, { ...retry, random }), { kind: 'retry' });
      }
    }
  }
}
