import { setTimeout as delay } from 'node:timers/promises';
import { configMaps, isAlreadyExists, isNotFound, type ConfigMap } from '@naru/api';
import { RestClient, type RestClientOptions } from '@naru/client';
import type { SeededRandom } from '@naru/testkit';
import type { AnsweredWrite } from './told-events.ts';

/** Longer than an API server needs while the store elects a leader. */
const TIMEOUT_MS = 8000;
const OBJECTS_PER_CLIENT = 12;
const PAUSE_MS = 40;

/** The possible contents of an object, given the responses to its writes. Undefined stands for absence. */
type Possible = ReadonlySet<string | undefined>;

export interface FailedWrite {
  readonly at: number;
  readonly what: string;
}

/**
 * Clients that create, update, read and delete their own ConfigMaps, and record the responses. After a write without a response the object
 * is not touched again, because that write may still be applied at any time.
 */
export class ObjectClients {
  readonly answered: AnsweredWrite[] = [];
  readonly failed: FailedWrite[] = [];
  readonly problems: string[] = [];
  answers = 0;
  readonly #objects = new Map<string, Possible>();
  readonly #namespace: string;
  readonly #api: RestClientOptions;
  readonly #stop = new AbortController();
  readonly #done: Promise<unknown>;

  constructor(options: {
    readonly api: RestClientOptions;
    readonly namespace: string;
    readonly clients: number;
    readonly random: SeededRandom;
  }) {
    this.#api = options.api;
    this.#namespace = options.namespace;
    this.#done = Promise.all(
      Array.from({ length: options.clients }, async (_, i) => await this.#run(`c${i}`, options.random.fork())),
    );
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  async #run(prefix: string, random: SeededRandom): Promise<void> {
    await using client = new RestClient({ ...this.#api, timeoutMs: TIMEOUT_MS, connections: 1 });
    const own: string[] = [];
    for (let n = 0; !this.#stop.signal.aborted; n++) {
      const isNew = own.length === 0 || (own.length < OBJECTS_PER_CLIENT && random.chance(0.3));
      const name = isNew ? `${prefix}-${n}` : random.pick(own);
      const keeps = await (isNew ? this.#create(client, name) : this.#use(client, name, `${n}`, random));
      if (isNew && keeps) own.push(name);
      if (!isNew && !keeps) own.splice(own.indexOf(name), 1);
      await delay(random.next() * 2 * PAUSE_MS);
    }
  }

  /** @returns whether the object certainly exists */
  async #create(client: RestClient, name: string): Promise<boolean> {
    const { error, object } = await this.#try(name, [undefined, 'new'], async () => {
      const metadata = { name, namespace: this.#namespace };
      return await client.create(configMaps, { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { text: 'new' } });
    });
    if (isAlreadyExists(error)) this.problems.push(`${name} existed before it was created`);
    if (object !== undefined) this.#know(name, 'new');
    return object !== undefined;
  }

  async #use(client: RestClient, name: string, text: string, random: SeededRandom): Promise<boolean> {
    const [before] = this.#objects.get(name) ?? [];
    const at = { namespace: this.#namespace };
    const kind = random.next();
    if (kind < 0.3) {
      const read = await client.get(configMaps, name, at).catch((error: unknown) => error);
      if (isNotFound(read)) this.problems.push(`${name} is missing, but was never deleted`);
      else if (!(read instanceof Error) && (read as ConfigMap).data?.['text'] !== before)
        this.problems.push(`${name} is read as ${(read as ConfigMap).data?.['text']}, it was written as ${before}`);
      return true;
    }
    if (kind < 0.75) {
      const { error, object } = await this.#try(
        name,
        [before, text],
        async () => await client.patch(configMaps, name, 'merge', { data: { text } }, at),
      );
      if (isNotFound(error)) this.problems.push(`${name} is missing, but was never deleted`);
      if (object !== undefined) this.#know(name, text);
      return object !== undefined;
    }
    const { error } = await this.#try(name, [before, undefined], async () => {
      await client.delete(configMaps, name, at);
      return undefined;
    });
    if (isNotFound(error)) this.problems.push(`${name} is missing, but was never deleted`);
    if (error === undefined) this.#know(name, undefined);
    return false;
  }

  #know(name: string, text: string | undefined): void {
    this.#objects.set(name, new Set([text]));
  }

  async #try(
    name: string,
    possible: readonly (string | undefined)[],
    write: () => Promise<ConfigMap | undefined>,
  ): Promise<{ readonly error?: unknown; readonly object?: ConfigMap }> {
    this.#objects.set(name, new Set(possible));
    try {
      const object = await write();
      this.answers++;
      if (object === undefined) return {};
      this.answered.push({
        key: `${this.#namespace}/${name}`,
        revision: Number(object.metadata.resourceVersion),
      });
      return { object };
    } catch (error) {
      this.failed.push({ at: performance.now(), what: `${name}: ${describeError(error)}` });
      return { error };
    }
  }

  /** Compares the stored objects with the acknowledged writes. */
  check(items: readonly ConfigMap[]): string[] {
    const problems: string[] = [];
    const there = new Map(items.map((each) => [each.metadata.name ?? '', each.data?.['text']]));
    for (const [name, possible] of this.#objects)
      if (!possible.has(there.get(name)))
        problems.push(
          `${name} is ${there.get(name) ?? 'not there'}; it must be ${[...possible].map((each) => each ?? 'not there').join(' or ')}`,
        );
    return problems;
  }
}

export function describeError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const cause = error.cause instanceof Error ? ` (${error.cause.message})` : '';
  return `${error.name}: ${error.message}${cause}`;
}
