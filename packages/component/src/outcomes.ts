/** Waits for the outcome of other work. */
import { addAbortListener, once } from 'node:events';
import type { Socket } from 'node:net';

export const resolves = async (work: Promise<unknown>): Promise<boolean> =>
  await work.then(
    () => true,
    () => false,
  );

interface Connecting {
  readonly event?: 'connect' | 'secureConnect';
  readonly signal?: AbortSignal;
}

/** Whether a new socket connects or, with `secureConnect`, completes its TLS handshake. It is then destroyed. */
export async function connects(socket: Socket, { event = 'connect', ...options }: Connecting = {}): Promise<boolean> {
  socket.on('error', () => undefined);
  return await resolves(once(socket, event, options)).finally(() => socket.destroy());
}

/** Settles like `work`, or rejects with the signal's reason if it aborts first. It does not cancel `work`. */
export async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  const aborted = Promise.withResolvers<never>();
  if (signal.aborted) aborted.reject(signal.reason);
  using _ = addAbortListener(signal, () => aborted.reject(signal.reason));
  return await Promise.race([aborted.promise, work]);
}
