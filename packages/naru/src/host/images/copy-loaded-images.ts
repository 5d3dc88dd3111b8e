/** Gives nodes the images that were loaded while they did not exist. */
import { Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '@naru/component';
import { pause } from '@naru/component/poll';
import { nativePlatform } from './built-in-images.ts';
import type { ImageStore, NodeImage } from './image-store.ts';

const POLL_MS = 250;
/** The longest time by which the copies delay the report that the cluster is ready. */
const WAIT_MS = 20_000;

/** Waits until the node answers. Rejects only if the signal aborts. */
async function listOnceUp(store: ImageStore, signal: AbortSignal): Promise<readonly NodeImage[]> {
  for (;;) {
    const images = await store.list().catch(() => undefined);
    if (images !== undefined) return images;
    await delay(POLL_MS, undefined, { signal });
  }
}

async function copyImage(name: string, from: ImageStore, to: ImageStore, signal: AbortSignal): Promise<void> {
  // A pull in progress has its tag a moment before its digest, and so looks loaded. It may be private.
  if (!(await from.list()).some((each) => each.name === name && each.source === 'loaded')) return;
  let exportError: unknown;
  const archive = Readable.from(from.save(name), { objectMode: false, signal });
  // An error with a code is the stream's own, as when the import has ended first.
  archive.on('error', (error: NodeJS.ErrnoException) => (exportError = error.code === undefined ? error : undefined));
  try {
    await to.load(archive, nativePlatform());
  } catch (error) {
    throw exportError ?? error;
  } finally {
    archive.destroy();
  }
}

export interface ImageCopies extends Disposable {
  /** Resolves once the copies are done, or after WAIT_MS. */
  settled(): Promise<void>;
}

/** Copies the first node's loaded images to each other node that lacks them, or has another version loaded. Disposal cancels that. */
export function copyLoadedImages(
  [first, ...others]: readonly ImageStore[],
  print: (line: string) => void,
): ImageCopies {
  const stop = new AbortController();
  const { signal } = stop;
  const copyAll = async (): Promise<void> => {
    if (first === undefined || others.length === 0) return;
    const loaded = (await listOnceUp(first, signal)).filter(({ source }) => source === 'loaded');
    if (loaded.length === 0) return;
    for (const other of others) {
      const present = new Map((await listOnceUp(other, signal)).map((each) => [each.name, each]));
      for (const { name, digest } of loaded) {
        const own = present.get(name);
        if (own?.digest === digest || own?.source === 'pulled') continue;
        await copyImage(name, first, other, signal).catch((error: unknown) => {
          signal.throwIfAborted();
          print(`warning: failed to copy ${name} to ${other.node}; load it again: ${messageOf(error)}`);
        });
      }
    }
  };
  const done = copyAll().catch(() => undefined);
  return {
    settled: async () => await Promise.race([done, pause(WAIT_MS, signal)]),
    [Symbol.dispose]: () => stop.abort(),
  };
}
