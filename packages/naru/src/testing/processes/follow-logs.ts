import { createReadStream } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';

const POLL_MS = 200;

/** Copies the complete lines of each `.log` file in a directory to `output`, until disposal. */
export function followLogs(directory: string, output: Writable): AsyncDisposable {
  const offsets = new Map<string, number>();
  const copy = async (): Promise<void> => {
    for (const name of await readdir(directory)) {
      if (!name.endsWith('.log')) continue;
      const path = join(directory, name);
      const copied = offsets.get(name) ?? 0;
      // A shorter file has been rotated.
      const start = (await stat(path)).size < copied ? 0 : copied;
      const bytes = await buffer(createReadStream(path, { start }));
      const length = bytes.lastIndexOf('\n') + 1;
      output.write(bytes.subarray(0, length));
      offsets.set(name, start + length);
    }
  };
  const stop = new AbortController();
  const following = (async () => {
    while (!stop.signal.aborted) {
      await delay(POLL_MS, undefined, { signal: stop.signal }).catch(() => undefined);
      // The supervisor may not have created the directory yet.
      await copy().catch(() => undefined);
    }
  })();
  return {
    async [Symbol.asyncDispose]() {
      stop.abort();
      await following;
    },
  };
}
