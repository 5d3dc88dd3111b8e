import { systemClock, type Cancel, type Clock } from '@naru/component';

const SLEEP_MS_MAX = 20;

/**
 * The system clock with short sleeps, for code that polls or backs off beside real sockets or processes. Timers that are set with
 * `after`, such as timeouts, keep their full duration, so a busy machine does not trip them.
 */
export class FastForwardClock implements Clock {
  #skippedMs = 0;

  now(): number {
    return systemClock.now() + this.#skippedMs;
  }

  monotonic(): number {
    return systemClock.monotonic() + this.#skippedMs;
  }

  after(ms: number, fn: () => void): Cancel {
    return systemClock.after(ms, fn);
  }

  async sleep(ms: number, options: Parameters<Clock['sleep']>[1] = {}): Promise<void> {
    await systemClock.sleep(Math.min(ms, SLEEP_MS_MAX), options);
  }

  /** Moves `now` and `monotonic` forward without firing any timer. */
  skip(ms: number): void {
    this.#skippedMs += ms;
  }
}
