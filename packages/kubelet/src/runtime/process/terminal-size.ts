import { poll } from '@naru/component/poll';
import { readOrEmpty, runProgram } from '@naru/node';
import type { TerminalSize } from '../../runtime-service.ts';

/**
 * The polling interval and timeout for a TTY that does not exist yet. A busy machine is slow, and without script(1) none appears.
 */
const RETRY_MS = 20;
const WAIT_MS = 30_000;

/** Resizes a program's TTY. The TTY is created after the program is spawned, and its path is then written to a file. */
export class TerminalResizer {
  readonly #ttyFile: string;
  readonly #hasExited: () => boolean;
  #wanted: TerminalSize | undefined;
  #isResizing = false;

  constructor(ttyFile: string, hasExited: () => boolean) {
    this.#ttyFile = ttyFile;
    this.#hasExited = hasExited;
  }

  /** Requests a resize. Only the latest pending size is applied. */
  resize(size: TerminalSize): void {
    this.#wanted = size;
    if (!this.#isResizing) void this.#apply();
  }

  async #apply(): Promise<void> {
    this.#isResizing = true;
    const path = await this.#terminal();
    if (path !== undefined)
      while (this.#wanted !== undefined && !this.#hasExited()) {
        const { width, height } = this.#wanted;
        this.#wanted = undefined;
        const args = ['-F', path, 'rows', String(height), 'cols', String(width)];
        // Errors are ignored, since the TTY may already be closed.
        await runProgram('stty', args).catch(() => undefined);
      }
    this.#isResizing = false;
  }

  async #terminal(): Promise<string | undefined> {
    const read = (): string | undefined => /^\/dev\/.+/u.exec(readOrEmpty(this.#ttyFile))?.[0];
    const isFinal = (path: string | undefined): boolean => path !== undefined || this.#hasExited();
    return await poll(read, isFinal, { timeoutMs: WAIT_MS, intervalMs: RETRY_MS });
  }
}
