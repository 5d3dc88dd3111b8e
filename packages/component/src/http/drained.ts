import type { BodyWriter } from '../http2/http2-response.ts';

/** Resolves when a stream emits `drain` or `close`, or `signal` aborts. */
export async function drained(stream: BodyWriter, signal?: AbortSignal): Promise<void> {
  if (stream.destroyed || stream.closed || signal?.aborted === true) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  const done = (): void => resolve();
  stream.on('drain', done).on('close', done);
  signal?.addEventListener('abort', done);
  await promise;
  stream.off('drain', done).off('close', done);
  signal?.removeEventListener('abort', done);
}
