import { setImmediate as turn } from 'node:timers/promises';
import type { Cancel, Clock, VirtualTime } from '@naru/component';
import { beginWork, settle } from './settle.ts';

interface Timer {
  readonly atMs: number;
  readonly fn: () => void;
}

interface VirtualClockOptions {
  /** Replaces `settle()` with this many event loop turns, for simulations that fire very many timers. */
  readonly settleTurns?: number;
  /** Whether `settle()` also waits for the work that components declare through `virtual`, such as signing. Default false. */
  readonly awaitsWork?: boolean;
}

/** A Clock that moves only when `advance` is called. Timers fire in deadline order, then in creation order. */
export class VirtualClock implements Clock {
  readonly virtual: VirtualTime | undefined;
  #originMs: number;
  readonly #settleTurns: number | undefined;
  #elapsedMs = 0;
  #timers = new Set<Timer>();

  /** Starts at `originMs`, by default January 1, 2026. */
  constructor(originMs: number = Date.UTC(2026, 0, 1), options: VirtualClockOptions = {}) {
    this.virtual = options.awaitsWork === true ? { cluster: this, real: this, begin: beginWork } : undefined;
    this.#originMs = originMs;
    this.#settleTurns = options.settleTurns;
  }

  /** The number of pending timers. */
  get pending(): number {
    return this.#timers.size;
  }

  now(): number {
    return this.#originMs + this.#elapsedMs;
  }

  monotonic(): number {
    return this.#elapsedMs;
  }

  after(ms: number, fn: () => void): Cancel {
    const timer: Timer = { atMs: this.#elapsedMs + Math.max(0, ms), fn };
    this.#timers.add(timer);
    return () => {
      this.#timers.delete(timer);
    };
  }

  async sleep(ms: number, options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    const { signal } = options;
    signal?.throwIfAborted();
    await new Promise<void>((resolve, reject) => {
      const onAbort = (): void => {
        cancel();
        reject(signal?.reason as Error);
      };
      const cancel = this.after(ms, () => {
        signal?.removeEventListener('abort', onAbort);
        resolve();
      });
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }

  /**
   * Advances the clock by `ms` and fires each timer that falls due. It settles before the first timer and after each one, so
   * timers that they set within the interval fire too.
   */
  async advance(ms: number): Promise<void> {
    const endMs = this.#elapsedMs + ms;
    await this.settle();
    for (;;) {
      let next: Timer | undefined;
      for (const timer of this.#timers) if (next === undefined || timer.atMs < next.atMs) next = timer;
      if (next === undefined || next.atMs > endMs) break;
      this.#timers.delete(next);
      this.#elapsedMs = Math.max(this.#elapsedMs, next.atMs);
      next.fn();
      await this.settle();
    }
    this.#elapsedMs = endMs;
  }

  /** Lets time pass without firing a timer, as in a stalled event loop. The next `advance` fires the overdue ones. */
  stall(ms: number): void {
    this.#elapsedMs += ms;
  }

  /** Moves only the date, as a suspended machine or a step of the system clock does. */
  stepDate(ms: number): void {
    this.#originMs += ms;
  }

  /** Waits like `settle()`, without advancing the clock. */
  async settle(): Promise<void> {
    if (this.#settleTurns === undefined) await settle();
    else for (let i = 0; i < this.#settleTurns; i++) await turn();
  }
}
