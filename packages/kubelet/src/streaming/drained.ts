import { once } from 'node:events';
import type { Writable } from 'node:stream';

/** Resolves when a stream emits `drain` or `close`. */
export async function drained(stream: Writable): Promise<void> {
  const settled = new AbortController();
  const { signal } = settled;
  const wait = async (event: 'drain' | 'close'): Promise<void> => {
    await once(stream, event, { signal }).catch(() => undefined);
  };
  await Promise.race([wait('drain'), wait('close')]);
  // Remove the other listener.
  settled.abort();
}
