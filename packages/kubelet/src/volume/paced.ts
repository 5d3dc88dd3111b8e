import { setImmediate as turn } from 'node:timers/promises';

/** Yields the items, and lets the event loop run after each batch. A pod can have thousands of volumes, mounts and files. */
export async function* paced<T>(items: Iterable<T>, batch: number): AsyncGenerator<T> {
  let count = 0;
  for (const item of items) {
    if (++count % batch === 0) await turn();
    yield item;
  }
}
