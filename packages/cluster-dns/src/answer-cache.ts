const ENTRIES_MAX = 10_000;
/** Of a query with its answer. */
const ENTRY_BYTES_MAX = 1024;
const ID_BYTES = 2;

interface Entry {
  /** Of the records that were asked for. */
  readonly type: number;
  /** As latin-1: a Buffer would keep the pool that it was cut from. */
  readonly bytes: string;
}

const keyOf = (query: Buffer): string => query.toString('latin1', ID_BYTES);

/** Written answers by the bytes of their queries, until the cluster changes: none is ever stale. */
export class AnswerCache {
  readonly #entries = new Map<string, Entry>();
  readonly #cluster: { readonly changes: number };
  #changes = 0;

  constructor(cluster: { readonly changes: number }) {
    this.#cluster = cluster;
  }

  /** The answer has the id of this query. */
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
