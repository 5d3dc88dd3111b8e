import { writeSync } from 'node:fs';

/** How long a pipe that is full may hold the process up for one line. */
const FULL_PIPE_MS_MAX = 100;
const FULL_PIPE_RETRY_MS = 10;

/** Writes bytes and tells how many were taken. @throws what the system says */
type WriteBytes = (bytes: Uint8Array) => number;

/**
 * Where log lines go. One that cannot be written, as the disk is full or nobody reads, is dropped and counted: a log is no reason
 * to stop what the process is for. The next line that can be written comes after one that tells how many were dropped.
 */
export class LogDestination {
  readonly #write: WriteBytes;
  #dropped = 0;
  /** A part of the last line was written: the next one must not begin within it. */
  #isTorn = false;

  constructor(write: WriteBytes = (bytes) => writeSync(1, bytes)) {
    this.#write = write;
  }

  /** Takes a line with its end. Never throws. */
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
