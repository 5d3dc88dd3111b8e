import { setTimeout as delay } from 'node:timers/promises';

const FIRST_DELAY_MS = 5;
const DELAY_MS_MAX = 100;

/**
 * Repeats an attempt, at least once, until its result is final or the time is up.
 * @returns the last result
 */
export async function retry<T>(
  attempt: (leftMs: number) => Promise<T>,
  isFinal: (result: T) => boolean,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<T> {
  const endMs = performance.now() + timeoutMs;
  for (let delayMs = FIRST_DELAY_MS; ; delayMs = Math.min(1.5 * delayMs, DELAY_MS_MAX)) {
    signal.throwIfAborted();
    const result = await attempt(endMs - performance.now());
    if (isFinal(result) || performance.now() + delayMs >= endMs) return result;
    await delay(delayMs);
  }
}
