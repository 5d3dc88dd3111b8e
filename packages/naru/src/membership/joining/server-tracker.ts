/** A joined node's knowledge of the API servers: which ones exist, and whether any answers. */
import { join } from 'node:path';
import { configMaps } from '@naru/api';
import { readServerList, writeDurably, type Logger } from '@naru/component';
import { pause } from '@naru/component/poll';
import { files } from '../../spec/data-dir-layout.ts';
import { decodeMachines, MACHINES } from '../../spec/machines.ts';
import type { LazyClient } from '../../state/lazy-client.ts';
import { outageOf } from './server-outage.ts';

/** Nodes may only get the list of machines, not watch it. */
const POLL_INTERVAL_MS = 5000;
const CREDENTIALS_POLL_MS = 250;

/** The API servers that the node has learned; none if the file is missing or damaged. */
export async function knownServers(dataDir: string): Promise<readonly string[]> {
  return (await readServerList(join(dataDir, files.apiServers)).catch(() => undefined)) ?? [];
}

/** Saves the servers of a machine list. An empty list changes nothing. @throws Error if the list is invalid */
export async function saveServers(dataDir: string, data: Readonly<Record<string, string>> | undefined): Promise<void> {
  const servers = [...new Set(decodeMachines(data).map(({ server }) => new URL(server).origin))];
  if (servers.length === 0 || servers.join() === (await knownServers(dataDir)).join()) return;
  await writeDurably(join(dataDir, files.apiServers), `${servers.join('\n')}\n`, { createDirectory: false });
}

interface ServerTrackerOptions {
  readonly client: Pick<LazyClient, 'get'>;
  /** Where to save the servers. Only the node's supervisor does that. */
  readonly save?: { readonly dataDir: string; readonly logger: Logger };
  /** Default: 5 s. */
  readonly pollIntervalMs?: number;
}

/** Polls the list of control-plane machines until it is disposed of. A cluster with one such machine has no list. */
export class ServerTracker implements AsyncDisposable {
  readonly #options: ServerTrackerOptions;
  readonly #stop = new AbortController();
  readonly #running: Promise<void>;
  #outage: string | undefined;
  #isAnswered = false;
  #loggedProblem: string | undefined;

  constructor(options: ServerTrackerOptions) {
    this.#options = options;
    this.#running = this.#run();
  }

  /** Why no API server answered, if that has happened since the previous call. Undefined for a node without credentials. */
  async takeOutage(): Promise<string | undefined> {
    if ((await this.#options.client.get()) === undefined) return undefined;
    const outage = this.#outage ?? (this.#isAnswered ? undefined : 'no response');
    if (this.#isAnswered) this.#outage = undefined;
    return outage;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    const { pollIntervalMs = POLL_INTERVAL_MS } = this.#options;
    while (!signal.aborted) {
      const client = await this.#options.client.get();
      await client?.get(configMaps, MACHINES.name, { ...MACHINES, signal }).then(
        async ({ data }) => await this.#onList(data),
        (error: unknown) => this.#onError(error),
      );
      const pauseMs = client === undefined ? CREDENTIALS_POLL_MS : pollIntervalMs;
      await pause(pauseMs, signal);
    }
  }

  #onError(error: unknown): void {
    const outage = outageOf(error);
    this.#isAnswered = outage === undefined;
    this.#outage = outage ?? this.#outage;
  }

  async #onList(data: Readonly<Record<string, string>> | undefined): Promise<void> {
    const { save } = this.#options;
    this.#isAnswered = true;
    if (save === undefined) return;
    try {
      await saveServers(save.dataDir, data);
      this.#loggedProblem = undefined;
    } catch (error) {
      if (this.#loggedProblem !== String(error))
        save.logger.warn({ err: error }, 'failed to update the list of API servers, keeping the previous one');
      this.#loggedProblem = String(error);
    }
  }
}
