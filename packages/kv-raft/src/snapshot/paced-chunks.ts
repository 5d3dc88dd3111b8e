import type { Clock } from '@naru/component';

/** Work goes on for this long between pauses. */
const SLICE_MS = 4;
const PAUSE_PER_WORK = 7;
/** The measured time includes other tasks and stalls. This also bounds the interval between checks of `isUrgent`. */
const PAUSE_MS_MAX = 100;

/**
 * Pauses between chunks, so that producing and consuming them takes about an eighth of the time, unless `isUrgent`. All members take
 * a snapshot at the same index, so at full speed they would slow down every write for as long as that takes.
 */
export function pacedChunks<T>(chunks: AsyncIterable<T>, clock: Clock, isUrgent: () => boolean): AsyncIterable<T> {
  const source = chunks[Symbol.asyncIterator]();
  let sliceStartMs: number | undefined;
  // Not a generator, whose `return` would not reach the source before the first `next`.
  const iterator: AsyncIterator<T> = {
    async next() {
      const workMs = clock.monotonic() - (sliceStartMs ??= clock.monotonic());
      if (workMs >= SLICE_MS && !isUrgent()) {
        await clock.sleep(Math.min(PAUSE_MS_MAX, workMs * PAUSE_PER_WORK));
        sliceStartMs = clock.monotonic();
      }
      return await source.next();
    },
    return: async () => (await source.return?.()) ?? { done: true, value: undefined },
  };
  return { [Symbol.asyncIterator]: () => iterator };
}
