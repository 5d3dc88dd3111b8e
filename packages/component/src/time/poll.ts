/** Polling in real time, for commands, the testing library, and waits for I/O. Otherwise, components use their `Clock`. */
import { setTimeout as delay } from 'node:timers/promises';

const FIRST_DELAY_MS = 4;
const DELAY_MS_MAX = 100;

interface PollOptions {
  readonly signal?: AbortSignal | undefined;
  readonly intervalMs?: number;
}

/**
 * Repeats an attempt, at least once, until its result is final or the time is up. Without `intervalMs`, it backs off.
 * @returns the last result
 */
export async function poll<T>(
  attempt: (leftMs: number) => T | Promise<T>,
  isFinal: (result: T) => boolean,
  { timeoutMs, signal, intervalMs }: PollOptions & { readonly timeoutMs: number },
): Promise<T> {
  const endMs = performance.now() + timeoutMs;
  for (let backoffMs = FIRST_DELAY_MS; ; backoffMs = Math.min(1.5 * backoffMs, DELAY_MS_MAX)) {
    signal?.throwIfAborted();
    const result = await attempt(endMs - performance.now());
    const delayMs = intervalMs ?? backoffMs;
    if (isFinal(result) || performance.now() + delayMs >= endMs) return result;
    await delay(delayMs);
  }
}

/** Polls at a fixed interval, for the last time after `ms`. @returns whether the condition held */
export async function until(
  condition: () => boolean | Promise<boolean>,
  ms: number,
  { signal, intervalMs = FIRST_DELAY_MS }: PollOptions = {},
): Promise<boolean> {
  return await poll(() => condition(), Boolean, { timeoutMs: ms + intervalMs, signal, intervalMs });
}

/** Waits for `ms`, or until the signal aborts. Never rejects. */
export const pause = async (ms: number, signal: AbortSignal): Promise<void> =>
  await delay(ms, undefined, { signal }).catch(() => undefined);
