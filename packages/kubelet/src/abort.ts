import type { Cancel, Clock } from '@naru/component';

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
