import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '@naru/component';

const POLL_MS = 5;
/** An attempt that takes longer than this has probably spawned a process. */
const CHEAP_TRY_MS = 30;
const CHEAP_PAUSE_MS_MAX = 100;
const PAUSE_MS_MAX = 1500;

/**
 * The pause between attempts. In a long wait, attempts take about a tenth of the time, which leaves CPU for the system under
 * test.
 */
function pauseMs(tryMs: number, waitedMs: number): number {
  const limitMs =
    tryMs < CHEAP_TRY_MS ? Math.min(waitedMs / 10, CHEAP_PAUSE_MS_MAX) : Math.min(waitedMs / 2, PAUSE_MS_MAX);
  return Math.max(POLL_MS, Math.min(10 * tryMs, limitMs));
}

/** For each pending wait, a function that describes it. */
const pendingWaits = new Set<() => string>();

/** The test runner sends SIGALRM to a test file that hangs. tap handles it next, provided that no other listener remains. */
function printPendingWaits(): void {
  for (const describe of pendingWaits) process.stdout.write(`${describe().replaceAll(/^/gmu, '# ')}\n`);
}

function trackWait(describe: () => string): Disposable {
  if (pendingWaits.size === 0) process.prependOnceListener('SIGALRM', printPendingWaits);
  pendingWaits.add(describe);
  return {
    [Symbol.dispose]: () => {
      pendingWaits.delete(describe);
      if (pendingWaits.size === 0) process.off('SIGALRM', printPendingWaits);
    },
  };
}

/**
 * Retries `fn` until it neither throws nor returns false, and resolves with its result.
 * A tap assertion in `fn` is not retried: use `node:assert` there.
 * @throws Error, with the last failure as its cause, after `deadlineMs` (default 60 s, to tolerate a busy machine).
 */
export async function eventually<T>(
  fn: () => T | Promise<T>,
  options: { readonly deadlineMs?: number } = {},
): Promise<Exclude<T, false>> {
  const deadlineMs = options.deadlineMs ?? 60_000;
  const startedMs = performance.now();
  let failure: unknown = 'the first attempt has not ended';
  using _ = trackWait(() => `waiting for: ${String(fn)}\nlast failure: ${String(failure)}`);
  for (;;) {
    const triedMs = performance.now();
    try {
      const value = await fn();
      if (value !== false) return value as Exclude<T, false>;
      failure = new Error('returned false');
    } catch (error) {
      failure = error;
    }
    const nowMs = performance.now();
    if (nowMs - startedMs > deadlineMs) {
      const message = messageOf(failure);
      throw new Error(`condition not met within ${deadlineMs} ms: ${message}`, { cause: failure });
    }
    await delay(pauseMs(nowMs - triedMs, nowMs - startedMs));
  }
}
