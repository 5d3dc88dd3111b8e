import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import type { TerminalSize } from '../../runtime-service.ts';

/** How often a size that came first looks for the terminal, and for how long: a busy machine is slow, and one without script(1) has none. */
const RETRY_MS = 20;
const WAIT_MS = 30_000;

/** Sets the size of a program's terminal, which is made after the program was started and then says its name in a file. */
export class TerminalResizer {
  readonly #ttyFile: string;
  readonly #isOver: () => boolean;
  #wanted: TerminalSize | undefined;
  #isResizing = false;

  constructor(ttyFile: string, isOver: () => boolean) {
    this.#ttyFile = ttyFile;
    this.#isOver = isOver;
  }

  /** The newest size counts. */
  resize(size: TerminalSize): void {
    this.#wanted = size;
    if (!this.#isResizing) void this.#apply();
  }

  async #apply(): Promise<void> {
    this.#isResizing = true;
    const path = await this.#terminal();
    if (path !== undefined)
      while (this.#wanted !== undefined && !this.#isOver()) {
        const { width, height } = this.#wanted;
        this.#wanted = undefined;
        const args = ['-F', path, 'rows', String(height), 'cols', String(width)];
        // A terminal that is gone by now needs no size.
        await new Promise<void>((resolve) => execFile('stty', args, () => resolve()));
      }
    this.#isResizing = false;
  }

  async #terminal(): Promise<string | undefined> {
    for (const endMs = performance.now() + WAIT_MS; !this.#isOver() && performance.now() < endMs;) {
      try {
        const path = readFileSync(this.#ttyFile, 'utf8').trim();
        if (path.startsWith('/dev/')) return path;
      } catch {
        // Not there yet.
      }
      await delay(RETRY_MS);
    }
    return undefined;
  }
}
