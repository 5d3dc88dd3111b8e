/** The handling of the first and the second SIGINT or SIGTERM in a command that stops pods. */
import { UsageError } from '@naru/component';
import type { CommandContext } from './terminal.ts';

/** Calls `act` for the first and the second Ctrl-C, even if they have already happened. */
export function onEachSignal({ signal, secondSignal }: CommandContext, act: () => void): void {
  for (const each of [signal, secondSignal])
    if (each?.aborted === true) act();
    else each?.addEventListener('abort', act, { once: true });
}

export const SECOND_CTRL_C = 'waiting for pods to terminate; press Ctrl-C again to kill them';

/** The part of NARU_STOP_TIMEOUT that is reserved for stopping CSI drivers, unmounting volumes and stopping the components. */
const CLEANUP_MS = 30_000;

/**
 * Shortens the pods' grace periods on signals. The first signal cuts them to fit NARU_STOP_TIMEOUT, the seconds that Compose or
 * systemd waits between SIGTERM and SIGKILL. A second signal cuts them to zero.
 * @throws UsageError if NARU_STOP_TIMEOUT is not a number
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
