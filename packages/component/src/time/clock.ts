import { setTimeout as delay } from 'node:timers/promises';

/** Cancels a timer; calling it twice, or after the timer fired, does nothing. */
export type Cancel = () => void;

/**
 * Time as a dependency. Components take a Clock instead of calling Date.now() and setTimeout(), so that tests can
 * advance a virtual one (`@naru/testkit`).
 */
export interface Clock {
  /** Wall-clock time in milliseconds since the epoch. Use it for timestamps. */
  now(): number;
  /** Monotonic time in milliseconds from an arbitrary origin. Use it for durations. */
  monotonic(): number;
  /** Calls `fn` once after `ms`. */
  after(ms: number, fn: () => void): Cancel;
  /** Resolves after `ms`; rejects with the signal's reason when it aborts first. */
  sleep(ms: number, options?: { readonly signal?: AbortSignal }): Promise<void>;
}

/** The longest delay that Node's timers support, in milliseconds. A longer one would fire immediately. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** The real clock. Timers from `after` do not keep the process alive; `sleep` does. */
export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  after(ms, fn) {
    let timer: NodeJS.Timeout;
    const wait = (leftMs: number): void => {
      timer =
        leftMs > TIMER_MS_MAX ? setTimeout(() => wait(leftMs - TIMER_MS_MAX), TIMER_MS_MAX) : setTimeout(fn, leftMs);
      timer.unref();
    };
    wait(ms);
    return () => clearTimeout(timer);
  },
  async sleep(ms, options = {}) {
    const { signal } = options;
    for (let leftMs = ms; ; leftMs -= TIMER_MS_MAX) {
      await delay(Math.min(leftMs, TIMER_MS_MAX), undefined, signal === undefined ? {} : { signal });
      if (leftMs <= TIMER_MS_MAX) return;
    }
  },
};
