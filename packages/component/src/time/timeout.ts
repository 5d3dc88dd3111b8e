import { systemClock, type Cancel, type Clock } from './clock.ts';

/** The ticks of a timeout. It lasts at least this many turns of a busy event loop. */
const TICKS = 16;

/**
 * Calls `onTimeout` when a peer has had `ms` to answer. After a stall of the event loop, Node runs overdue timers before it reads
 * the answers that have arrived, so a plain timer would blame the peer. This one counts ticks, as Raft does, and a stall of any
 * length is one tick. It can therefore fire late: a deadline that safety depends on, such as a lease, needs `clock.after`.
 */
export function startTimeout(ms: number, onTimeout: () => void, clock: Clock = systemClock): Cancel {
  const tickMs = Math.ceil(ms / TICKS);
  let cancel: Cancel;
  const wait = (leftMs: number): void => {
    cancel = leftMs > tickMs ? clock.after(tickMs, () => wait(leftMs - tickMs)) : clock.after(leftMs, onTimeout);
  };
  wait(ms);
  return () => cancel();
}

/** Like `AbortSignal.timeout`, but timed by `startTimeout`. Disposal cancels the timer, which is worthwhile for frequent calls. */
export function timeoutSignal(ms: number, clock?: Clock): AbortSignal & Disposable {
  const controller = new AbortController();
  const abort = (): void =>
    controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError'));
  return Object.assign(controller.signal, { [Symbol.dispose]: startTimeout(ms, abort, clock) });
}
