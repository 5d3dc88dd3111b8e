import { readFile } from 'node:fs/promises';
import type { Clock } from '../time/clock.ts';

/** How long a token that was read is used, as upstream's client has it. */
const REREAD_MS = 60_000;

/** A bearer token in a file that somebody renews, such as a ServiceAccount's in a pod. */
export class TokenFile {
  readonly #path: string;
  readonly #clock: Clock;
  #token: string | undefined;
  #readMs = -Infinity;

  constructor(path: string, clock: Clock) {
    this.#path = path;
    this.#clock = clock;
  }

  /** The token; the last one while the file cannot be read. @throws Error where it never could be, or is empty. */
  async read(): Promise<string> {
    const nowMs = this.#clock.monotonic();
    if (this.#token !== undefined && nowMs < this.#readMs + REREAD_MS) return this.#token;
    try {
      const token = (await readFile(this.#path, 'utf8')).trim();
      if (token === '') throw new Error(`${this.#path} contains no token`);
      this.#token = token;
      this.#readMs = nowMs;
      return token;
    } catch (error) {
      if (this.#token === undefined) throw error;
      return this.#token;
    }
  }
}
