import type { Clock, VirtualTime } from '@naru/component';
import type { Activity } from './activity.ts';
import type { Timeline } from './timeline.ts';

/** A real timer up to this long is a pause in the middle of some work, rather than a deadline or a poll. */
const PAUSE_MS_MAX = 200;

export interface ComponentClocks {
  /** For controllers, the scheduler and kubelets: cluster time. */
  readonly client: Clock;
  /** For the store and the API server: timestamps are cluster time, but timers are real, so no request waits for frozen time. */
  readonly server: Clock;
  readonly real: Clock;
}

export function componentClocks(system: Clock, timeline: Timeline, activity: Activity): ComponentClocks {
  const originMs = timeline.now();
  const clockOf = (source: Pick<Clock, 'now' | 'monotonic' | 'after'>): Clock => ({
    ...source,
    sleep: sleepWith(source.after),
    get virtual() {
      return virtual;
    },
  });
  const cluster = clockOf({
    now: () => timeline.now(),
    monotonic: () => timeline.now() - originMs,
    after: (ms, fn, options) => timeline.after(ms, fn, options),
  });
  const realTimers: Pick<Clock, 'monotonic' | 'after'> = {
    monotonic: () => system.monotonic(),
    after(ms, fn) {
      if (ms > PAUSE_MS_MAX) return system.after(ms, fn);
      const pause = activity.begin({ description: `a pause of ${Math.round(ms)} ms` });
      const cancel = system.after(ms, () => {
        pause[Symbol.dispose]();
        fn();
      });
      return () => {
        pause[Symbol.dispose]();
        cancel();
      };
    },
  };
  const real = clockOf({ ...realTimers, now: () => system.now() });
  const virtual: VirtualTime = { cluster, real, begin: (work) => activity.begin(work) };
  return { client: cluster, server: clockOf({ ...realTimers, now: () => timeline.now() }), real };
}

function sleepWith(after: Clock['after']): Clock['sleep'] {
  return async (ms, { signal, ...options } = {}) => {
    signal?.throwIfAborted();
    const done = Promise.withResolvers<void>();
    const cancel = after(ms, done.resolve, options);
    const abort = (): void => {
      cancel();
      done.reject(signal?.reason);
    };
    signal?.addEventListener('abort', abort);
    try {
      await done.promise;
    } finally {
      signal?.removeEventListener('abort', abort);
    }
  };
}
