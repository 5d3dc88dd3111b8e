import { openSync, writeSync } from 'node:fs';
import { attempt } from '@naru/api/attempt';

/** The longest time that one log line may block the process on a full pipe. */
const FULL_PIPE_MS_MAX = 100;
const FULL_PIPE_RETRY_MS = 10;

/** Opens a private log file for appending; undefined if that fails, as on a full disk. The program then runs without the log. */
export function openLog(path: string): number | undefined {
  return attempt(() => openSync(path, 'a', 0o600));
}

/** Writes bytes and returns how many were written. @throws the system call's error */
type WriteBytes = (bytes: Uint8Array) => number;

/**
 * A synchronous log sink that never fails the process. A line that cannot be written, because the disk or the pipe is full, is
 * dropped and counted. The count is logged before the next line that can be written.
 */
export class LogDestination {
  readonly #write: WriteBytes;
  #dropped = 0;
  /** The last line was only partly written, so the next write must start with a newline. */
  #isTorn = false;

  constructor(write: WriteBytes = (bytes) => writeSync(1, bytes)) {
    this.#write = write;
  }

  /** Writes a newline-terminated line. Never throws. */
  write(line: string): void {
    const time = new Date().toISOString();
    const notice =
      this.#dropped === 0
        ? ''
        : `${JSON.stringify({ level: 40, time, dropped: this.#dropped, msg: 'log lines dropped' })}\n`;
    const bytes = Buffer.from(`${this.#isTorn ? '\n' : ''}${notice}${line}`);
    const written = this.#writeAll(bytes);
    if (written === bytes.length) {
      this.#dropped = 0;
      this.#isTorn = false;
      return;
    }
    this.#dropped++;
    if (written > 0) this.#isTorn = true;
  }

  /** @returns how many bytes were written */
  #writeAll(bytes: Uint8Array): number {
    let written = 0;
    let waitedMs = 0;
    while (written < bytes.length) {
      try {
        written += this.#write(bytes.subarray(written));
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EAGAIN' || waitedMs >= FULL_PIPE_MS_MAX) return written;
        waitedMs += FULL_PIPE_RETRY_MS;
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_RETRY_MS);
      }
    }
    return written;
  }
}
