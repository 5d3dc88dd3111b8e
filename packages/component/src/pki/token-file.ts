import type { Clock } from '../time/clock.ts';
import { readText } from '../configuration/read-file.ts';

/** How long a token is cached before the file is read again, as in client-go. */
const REREAD_MS = 60_000;

/** A bearer token read from a file that is rotated, such as a pod's ServiceAccount token. */
export class TokenFile {
  readonly #path: string;
  readonly #clock: Clock;
  #token: string | undefined;
  #readMs = -Infinity;

  constructor(path: string, clock: Clock) {
    this.#path = path;
    this.#clock = clock;
  }

  /** Returns the token, or the last good one if the file is unreadable or empty. @throws Error if no token was ever read. */
  async read(): Promise<string> {
    const nowMs = this.#clock.monotonic();
    if (this.#token !== undefined && nowMs < this.#readMs + REREAD_MS) return this.#token;
    try {
      const token = (await readText(this.#path)).trim();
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
