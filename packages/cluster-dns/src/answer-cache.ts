const ENTRIES_MAX = 10_000;
/** Size limit of a query plus its response; larger ones are not cached. */
const ENTRY_BYTES_MAX = 1024;
const ID_BYTES = 2;

interface Entry {
  /** The record type of the query. */
  readonly type: number;
  /** The response as a latin1 string, because a Buffer would retain the whole pool that it was sliced from. */
  readonly bytes: string;
}

const keyOf = (query: Buffer): string => query.toString('latin1', ID_BYTES);

/** Caches encoded responses by query bytes. Any cluster change clears the cache, so entries are never stale. */
export class AnswerCache {
  readonly #entries = new Map<string, Entry>();
  readonly #cluster: { readonly changes: number };
  #changes = 0;

  constructor(cluster: { readonly changes: number }) {
    this.#cluster = cluster;
  }

  /** Returns the cached response with its message ID set to the query's. */
  get(query: Buffer): { readonly type: number; readonly answer: Buffer } | undefined {
    if (this.#changes !== this.#cluster.changes) this.#entries.clear();
    this.#changes = this.#cluster.changes;
    const entry = this.#entries.get(keyOf(query));
    if (entry === undefined) return undefined;
    const answer = Buffer.from(entry.bytes, 'latin1');
    answer.writeUInt16BE(query.readUInt16BE(0));
    return { type: entry.type, answer };
  }

  set(query: Buffer, type: number, answer: Buffer): void {
    if (query.length + answer.length > ENTRY_BYTES_MAX) return;
    if (this.#entries.size >= ENTRIES_MAX) this.#entries.clear();
    this.#entries.set(keyOf(query), { type, bytes: answer.toString('latin1') });
  }
}
