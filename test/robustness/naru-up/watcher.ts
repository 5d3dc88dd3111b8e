import { setTimeout as delay } from 'node:timers/promises';
import { isGone, StatusError, type KubeObject, type Resource } from '@naru/api';
import { listAll, RestClient, type RestClientOptions } from '@naru/client';
import type { Telling, ToldEvent } from './told-events.ts';

const RETRY_MS = 100;

export const keyOf = ({ metadata }: KubeObject): string => `${metadata.namespace ?? ''}/${metadata.name ?? ''}`;

function revisionsOf(items: readonly KubeObject[]): Map<string, string> {
  return new Map(items.map((each) => [keyOf(each), each.metadata.resourceVersion ?? '']));
}

export interface WatcherOptions<T extends KubeObject> {
  readonly name: string;
  readonly resource: Resource<T>;
  readonly api: RestClientOptions;
  readonly signal: AbortSignal;
  readonly onEvent?: (object: T) => void;
}

/** Watches all objects of a resource, resumes a lost watch, and records the events. */
export class Watcher<T extends KubeObject> {
  readonly name: string;
  readonly resource: Resource<T>;
  readonly done: Promise<void>;
  /** The number of resumed watches, and of relists after a revision expired. */
  resumed = 0;
  expired = 0;
  readonly problems: string[] = [];
  readonly #options: WatcherOptions<T>;
  /** The revision of each existing object. */
  #objects = new Map<string, string>();
  #initial: ReadonlySet<string> = new Set();
  #from = 0;
  /** Undefined if a list is needed. */
  #revision: string | undefined;
  #events: ToldEvent[] = [];
  #tellings: Telling[] = [];

  constructor(options: WatcherOptions<T>) {
    this.#options = options;
    this.name = options.name;
    this.resource = options.resource;
    this.done = this.#run();
  }

  async #run(): Promise<void> {
    const { signal, api } = this.#options;
    while (!signal.aborted) {
      // Each attempt uses a new connection, so it may reach any API server.
      await using client = new RestClient(api);
      try {
        if (this.#revision === undefined) await this.#list(client);
        await this.#watch(client);
      } catch (error) {
        if (signal.aborted) return;
        if (isGone(error)) {
          this.#cut(Number(this.#revision));
          this.#revision = undefined;
          this.expired++;
        } else if (error instanceof StatusError && error.code < 429)
          this.problems.push(`${this.name}: ${error.message}`);
      }
      this.resumed++;
      await delay(RETRY_MS);
    }
  }

  async #list(client: RestClient): Promise<void> {
    const { resource, signal, onEvent } = this.#options;
    const { items, resourceVersion } = await listAll(client, resource, { signal });
    this.#objects = revisionsOf(items);
    this.#initial = new Set(this.#objects.keys());
    this.#revision = resourceVersion;
    this.#from = Number(resourceVersion);
    for (const item of items) onEvent?.(item);
  }

  async #watch(client: RestClient): Promise<void> {
    const { resource, signal, onEvent } = this.#options;
    const options = { resourceVersion: this.#revision ?? '0', allowWatchBookmarks: true, signal };
    for await (const { type, object } of client.watch(resource, options)) {
      const revision = object.metadata.resourceVersion ?? '0';
      if (type === 'BOOKMARK') {
        if (Number(revision) < Number(this.#revision))
          this.problems.push(`${this.name}: a bookmark of ${revision} after ${this.#revision}`);
        this.#revision = revision;
        continue;
      }
      const key = keyOf(object);
      this.#events.push({ type, key, revision: Number(revision) });
      this.#revision = revision;
      if (type === 'DELETED') this.#objects.delete(key);
      else this.#objects.set(key, revision);
      onEvent?.(object);
    }
  }

  /** How its view differs from the objects of a list. */
  difference(items: readonly KubeObject[]): string | undefined {
    const listed = revisionsOf(items);
    for (const [key, revision] of listed)
      if (this.#objects.get(key) !== revision)
        return `${this.name} has ${key} at ${this.#objects.get(key) ?? 'none'}, the list at ${revision}`;
    for (const key of this.#objects.keys()) if (!listed.has(key)) return `${this.name} has ${key}, the list has not`;
    return undefined;
  }

  #cut(to: number): void {
    this.#tellings.push({
      watcher: this.name,
      initial: this.#initial,
      from: this.#from,
      to,
      events: this.#events,
    });
    this.#events = [];
    this.#initial = new Set(this.#objects.keys());
    this.#from = to;
  }

  /** The events since the last call. The watcher must have reached `revision`. */
  take(revision: number): readonly Telling[] {
    this.#cut(Math.max(revision, this.#events.at(-1)?.revision ?? 0));
    return this.#tellings.splice(0);
  }
}
