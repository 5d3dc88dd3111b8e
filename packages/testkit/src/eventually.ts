import { setTimeout as delay } from 'node:timers/promises';

const PAUSE_MS = { min: 5, max: 1000 } as const;
/** Pauses are this part of the time gone by: a try may start a program, and a long wait must not take a core from what it waits for. */
const PAUSE_SHARE = 0.2;

/**
 * Calls `fn` until it neither throws nor returns false, and resolves with what it returned.
 * @throws Error, with the last failure as its cause, when that takes longer than `deadlineMs` (default 60 s: a busy machine is no failure).
 */
export async function eventually<T>(
  fn: () => T | Promise<T>,
  options: { readonly deadlineMs?: number } = {},
): Promise<Exclude<T, false>> {
  const deadlineMs = options.deadlineMs ?? 60_000;
  const startedMs = performance.now();
  for (;;) {
    let failure: unknown = new Error('returned false');
    try {
      const value = await fn();
      if (value !== false) return value as Exclude<T, false>;
    } catch (error) {
      failure = error;
    }
    const waitedMs = performance.now() - startedMs;
    if (waitedMs > deadlineMs) {
      const message = failure instanceof Error ? failure.message : String(failure);
      throw new Error(`not within ${deadlineMs} ms: ${message}`, { cause: failure });
    }
    await delay(Math.min(PAUSE_MS.min + waitedMs * PAUSE_SHARE, PAUSE_MS.max));
  }
}
