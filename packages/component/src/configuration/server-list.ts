/** A file that lists the replicas of a server, one URL per line. It may appear, change and disappear while a process runs. */
import type { Logger } from '../process/logger.ts';
import { realTime, type Clock } from '../time/clock.ts';
import { readText } from './read-file.ts';

/** How often the file is checked for changes. */
const POLL_INTERVAL_MS = 2000;

/** Returns the distinct origins in the file's order; undefined if there is no file. @throws Error if it is unreadable or invalid */
export async function readServerList(path: string): Promise<readonly string[] | undefined> {
  const text = await readText(path).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  });
  if (text === undefined) return undefined;
  const lines = text.split('\n').flatMap((line) => line.trim() || []);
  if (lines.length === 0) throw new Error(`${path} lists no server`);
  const invalid = lines.find((line) => !/^https?:\/\/[^\s,/?#@]+\/?$/u.test(line) || !URL.canParse(line));
  if (invalid !== undefined)
    throw new Error(`${path}: ${JSON.stringify(invalid.slice(0, 100))} must be https://HOST:PORT or http://HOST:PORT`);
  return [...new Set(lines.map((line) => new URL(line).origin))];
}

/** The current content of a server list file. While the file is invalid, the previous list stays in use. */
export class ServerList {
  readonly #path: string;
  readonly #logger: Logger;
  #current: readonly string[] | undefined;
  #problem: string | undefined;

  private constructor(path: string, logger: Logger) {
    this.#path = path;
    this.#logger = logger;
  }

  /** Reads the file, and then polls it until the signal aborts. `onChange` is also called if the first read finds a list. */
  static async follow(
    path: string,
    context: { readonly clock: Clock; readonly logger: Logger; readonly signal: AbortSignal },
    onChange?: (servers: readonly string[] | undefined) => void,
  ): Promise<ServerList> {
    const { clock, logger, signal } = context;
    const list = new ServerList(path, logger);
    const refresh = async (): Promise<void> => {
      if ((await list.#reload()) && !signal.aborted) onChange?.(list.current);
    };
    const poll = async (): Promise<void> => {
      for (;;) {
        await realTime(clock)
          .sleep(POLL_INTERVAL_MS, { signal })
          .catch(() => undefined);
        if (signal.aborted) return;
        await refresh();
      }
    };
    await refresh();
    void poll();
    return list;
  }

  /** Undefined while there is no file. Each change replaces the array, so callers can compare by identity. */
  get current(): readonly string[] | undefined {
    return this.#current;
  }

  /** @returns whether the list changed */
  async #reload(): Promise<boolean> {
    const path = this.#path;
    try {
      const servers = await readServerList(path);
      this.#problem = undefined;
      if (servers?.join() === this.#current?.join()) return false;
      this.#current = servers;
      this.#logger.info({ path, servers }, 'server list changed');
      return true;
    } catch (error) {
      if (this.#problem !== String(error))
        this.#logger.warn({ err: error, path }, 'failed to read the server list, keeping the previous one');
      this.#problem = String(error);
      return false;
    }
  }
}
