import type { Cancel, Clock } from '@naru/component';

/** Settles like `work`, or rejects with the signal's reason if it aborts first. It does not cancel `work`. */
export async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  const aborted = Promise.withResolvers<never>();
  const abort = (): void => aborted.reject(signal.reason);
  if (signal.aborted) abort();
  else signal.addEventListener('abort', abort, { once: true });
  try {
    return await Promise.race([aborted.promise, work]);
  } finally {
    signal.removeEventListener('abort', abort);
  }
}

/** Wraps a clock so that `signal` cancels its `after` timers, pending and future. `sleep` still needs its own signal. */
export function abortableClock(clock: Clock, signal: AbortSignal): Clock {
  const pending = new Set<Cancel>();
  signal.addEventListener('abort', () => {
    for (const cancel of pending) cancel();
    pending.clear();
  });
  return {
    now: () => clock.now(),
    monotonic: () => clock.monotonic(),
    sleep: async (ms, options) => await clock.sleep(ms, options),
    virtual: clock.virtual,
    after(ms, fn, options) {
      if (signal.aborted) return () => undefined;
      const fire = (): void => {
        pending.delete(cancel);
        fn();
      };
      const cancel = clock.after(ms, fire, options);
      pending.add(cancel);
      return () => {
        pending.delete(cancel);
        cancel();
      };
    },
  };
}
