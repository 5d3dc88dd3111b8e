import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';

/** Cancels a timer; calling it twice, or after the timer fired, does nothing. */
export type Cancel = () => void;

/**
 * Tells virtual time what a timer is for; the real clock ignores it. A timer without a kind fires at its exact time.
 * One with a kind also fires once its delay has passed in real time, so that it still works if cluster time is frozen.
 * - `periodic` repeats even in an idle cluster. Its delay is its period: it fires at the next multiple of it, counted from the
 *   cluster's start, which can be sooner than the delay. It fires on time after each change to a stored object. A jump in time skips
 *   its further runs, except the last. Those runs must therefore write only heartbeats and Events; work that the passage of time
 *   or another program can cause needs `hasWork`, `lagMs` or a timer without a kind.
 * - `heartbeat` is periodic, and fires before the periodic timers that check it. Their periods must divide its own.
 * - `expiry` deletes Events. It fires at its exact time, but periodic work is not run for it, since that would write them again.
 * - `retry` delays a retry or collects a batch. A test that waits for the cluster to settle fires a short one early.
 */
export type TimerKind = 'periodic' | 'heartbeat' | 'expiry' | 'retry';

export interface TimerOptions {
  readonly kind?: TimerKind | undefined;
  /** For a periodic timer: while this returns true, the timer has work to do and no run is skipped. */
  readonly hasWork?: () => boolean;
  /** For a periodic timer: how much longer than one period its work can take to act on a change. */
  readonly lagMs?: () => number;
}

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
  after(ms: number, fn: () => void, options?: TimerOptions): Cancel;
  /** Resolves after `ms`; rejects with the signal's reason when it aborts first. */
  sleep(ms: number, options?: TimerOptions & { readonly signal?: AbortSignal }): Promise<void>;
  /** Present in an embedded cluster. A wrapper of a Clock must pass it on, and the options of timers too. */
  readonly virtual?: VirtualTime | undefined;
}

/** Work that waits for something other than a timer or the event loop. Virtual time stands still until it ends. */
export interface Work {
  /** Names the work in an error message. */
  readonly description: string;
  /** Set for an API request. */
  readonly request?: {
    readonly socket: Socket;
    readonly isWrite: boolean;
    /** A watch or stream, which does not hold up virtual time. */
    readonly isLongRunning: boolean;
  };
}

/** The extension of a Clock in an embedded cluster, which has two timelines. */
export interface VirtualTime {
  /** Drives what the API shows: timestamps, schedules, TTLs and backoff. */
  readonly cluster: Clock;
  /** Drives transport, and dates certificates, which TLS checks against the real date. */
  readonly real: Clock;
  /** Disposing the result ends the work. */
  begin(work: Work): Disposable;
}

export function clusterTime(clock: Clock): Clock {
  return clock.virtual?.cluster ?? clock;
}

export function realTime(clock: Clock): Clock {
  return clock.virtual?.real ?? clock;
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
