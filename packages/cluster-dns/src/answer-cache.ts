import type { QueryLabels } from './metrics.ts';

const RESPONSES_MAX = 10_000;
/** Size limit of a query plus its response; larger ones are not cached. */
const ENTRY_BYTES_MAX = 1024;
/** Responses with more records to rotate are not cached. */
const ORDERS_MAX = 64;
const ID_BYTES = 2;

interface QueryFacts {
  readonly labels: QueryLabels;
  /** The number of orders in which the records rotate; 1 if they do not. */
  readonly orders: number;
}

interface Entry extends QueryFacts {
  /** The responses by order, as latin1 strings, because a Buffer would retain the whole pool that it was sliced from. */
  readonly responses: (string | undefined)[];
}

const keyOf = (query: Buffer): string => query.toString('latin1', ID_BYTES);

/** Caches encoded responses by query bytes. Any cluster change clears the cache, so entries are never stale. */
export class AnswerCache {
  readonly #entries = new Map<string, Entry>();
  readonly #cluster: { readonly changes: number };
  #changes = 0;
  #responses = 0;

  constructor(cluster: { readonly changes: number }) {
    this.#cluster = cluster;
  }

  /** Returns the response for this value of the rotation counter, with its message ID set to the query's. */
  get(query: Buffer, rotation: number): (QueryFacts & { readonly answer: Buffer }) | undefined {
    if (this.#changes !== this.#cluster.changes) this.#clear();
    const entry = this.#entries.get(keyOf(query));
    const response = entry?.responses[rotation % entry.orders];
    if (entry === undefined || response === undefined) return undefined;
    const answer = Buffer.from(response, 'latin1');
    answer.writeUInt16BE(query.readUInt16BE(0));
    return { labels: entry.labels, orders: entry.orders, answer };
  }

  /** Stores the response that `get` has just missed. */
  set(query: Buffer, rotation: number, { labels, orders, answer }: QueryFacts & { readonly answer: Buffer }): void {
    if (query.length + answer.length > ENTRY_BYTES_MAX || orders > ORDERS_MAX) return;
    if (this.#responses >= RESPONSES_MAX) this.#clear();
    const key = keyOf(query);
    const entry: Entry = this.#entries.get(key) ?? { labels, orders, responses: [] };
    entry.responses[rotation % orders] = answer.toString('latin1');
    this.#entries.set(key, entry);
    this.#responses++;
  }

  #clear(): void {
    this.#entries.clear();
    this.#responses = 0;
    this.#changes = this.#cluster.changes;
  }
}
