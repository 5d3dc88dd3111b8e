import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * The delay before a full garbage collection frees startup allocations. Even a whole cluster on few cores has started by then.
 */
const STARTED_MS = 8000;
/** That collection is skipped for a larger heap, because the pause would delay real work. */
const STARTED_HEAP_BYTES_MAX = 96 << 20;

/**
 * Runs a full garbage collection that also returns V8's spare pages to the OS, which an ordinary collection does not. It blocks
 * for about 1 ms per MiB of live heap.
 */
export function collectGarbage(): void {
  setFlagsFromString('--expose-gc');
  const gc = runInNewContext('gc') as (options: object) => void;
  gc({ type: 'major', execution: 'sync', flavor: 'last-resort' });
}

/** Schedules the collection of a long-running process's startup garbage. */
export function collectStartupGarbage(): void {
  setTimeout(() => {
    if (process.memoryUsage().heapUsed <= STARTED_HEAP_BYTES_MAX) collectGarbage();
  }, STARTED_MS).unref();
}
