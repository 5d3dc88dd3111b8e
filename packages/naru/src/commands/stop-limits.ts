import { UsageError } from '@naru/component';
import type { CommandContext } from './command.ts';

/** The part of NARU_STOP_TIMEOUT that is kept for CSI drivers, unmounting and the other processes. */
const CLEANUP_MS = 30_000;

/**
 * Shortens the pods' grace periods: to nothing on a second Ctrl-C, and on the first signal to what fits into NARU_STOP_TIMEOUT, the
 * seconds after which Compose or systemd follows its SIGTERM with SIGKILL.
 * @throws UsageError
 */
export function followStopLimits(
  { env, signal, secondSignal }: Pick<CommandContext, 'env' | 'signal' | 'secondSignal'>,
  shorten: (graceMs: number) => void,
): void {
  const limit = (by: AbortSignal | undefined, graceMs: number): void => {
    if (by?.aborted === true) shorten(graceMs);
    else by?.addEventListener('abort', () => shorten(graceMs), { once: true });
  };
  limit(secondSignal, 0);
  const { NARU_STOP_TIMEOUT: text = '' } = env;
  if (text === '') return;
  if (!/^\d{1,9}$/u.test(text)) throw new UsageError(`NARU_STOP_TIMEOUT=${text}: must be a number of seconds`);
  const timeoutMs = Number(text) * 1000;
  limit(signal, Math.max(timeoutMs - CLEANUP_MS, timeoutMs / 2));
}
