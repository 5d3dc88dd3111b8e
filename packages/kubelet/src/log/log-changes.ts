import { watch, type FSWatcher } from 'node:fs';

/** How long a followed log may be silent before its container and its rotation are checked. */
export const FOLLOW_POLL_MS = 1000;

/** Reports the writes to a log file from its creation on. */
export class LogChanges implements Disposable {
  readonly #watcher: FSWatcher | undefined;
  readonly #events = new Set<string>();
  #wake: (() => void) | undefined;

  constructor(path: string) {
    const note = (event: string): void => {
      this.#events.add(event);
      this.#wake?.();
    };
    try {
      this.#watcher = watch(path, { persistent: false }, note).on('error', () => note('error'));
    } catch {
      // The file was just rotated, or the host has no watches left. Polling remains.
    }
  }

  /** Waits for a change since the last call. Resolves with true for mere writes; with false for a rename, silence or an abort. */
  async written(signal: AbortSignal): Promise<boolean> {
    if (this.#events.size === 0 && !signal.aborted) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const wake = (): void => resolve();
      this.#wake = wake;
      const timer = setTimeout(wake, FOLLOW_POLL_MS);
      signal.addEventListener('abort', wake);
      await promise;
      clearTimeout(timer);
      signal.removeEventListener('abort', wake);
    }
    const isWritten = this.#events.size === 1 && this.#events.has('change');
    this.#events.clear();
    return isWritten;
  }

  [Symbol.dispose](): void {
    this.#watcher?.close();
  }
}
