import { systemClock, type Clock, type Work } from '@naru/component';
import { Activity } from '@naru/embedded/activity';

/** The timers of `systemClock` would let the process exit while `settle` waits, since no socket is open. */
const keepAliveClock: Clock = {
  ...systemClock,
  after(ms, fn) {
    const timer = setTimeout(fn, ms);
    return () => clearTimeout(timer);
  },
};

let threadActivity: Activity | undefined;
const activity = (): Activity => (threadActivity ??= new Activity(keepAliveClock));

/** Makes `settle` wait until the result is disposed of. */
export function beginWork(work: Work): Disposable {
  return activity().begin(work);
}

/**
 * Resolves when this thread has nothing left to do without a timer: no promise continuation, immediate, file operation or data on
 * an in-process connection is pending. It does not wait for sockets, child processes, workers or asynchronous cryptography.
 */
export async function settle(): Promise<void> {
  await activity().idle(new AbortController().signal);
}
