import { EtcdError, type KeyValue } from '@naru/etcd';
import type { EtcdClient } from '@naru/etcd-client';

const READ_WITHIN_MS = 5_000;
const everyKey = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };

/** The revisions after one, up to another that the store has reached. */
interface Span {
  readonly after: number;
  readonly until: number;
}

/** Finds in the store's history whether a key was created, whatever became of it since. */
export class CreationHistory {
  readonly #client: EtcdClient;
  /** Answers are lost many at a time; they share a reading. */
  #reading: (Span & { readonly created: Promise<readonly KeyValue[]> }) | undefined;

  constructor(client: EtcdClient) {
    this.#client = client;
  }

  /** @returns the revision in the span at which the key was created with this value @throws EtcdError */
  async find(key: Buffer, value: Buffer, { after, until }: Span): Promise<number | undefined> {
    if (until <= after) return undefined;
    if (this.#reading?.until !== until || this.#reading.after > after)
      this.#reading = {
        after,
        until,
        created: this.#read({ after, until }).finally(() => (this.#reading = undefined)),
      };
    const created = await this.#reading.created;
    return created.find((kv) => kv.modRevision > after && kv.key.equals(key) && kv.value.equals(value))?.modRevision;
  }

  /** Of all keys: a watch of one would not say when it has passed the end of the span. */
  async #read({ after, until }: Span): Promise<readonly KeyValue[]> {
    const created: KeyValue[] = [];
    const signal = AbortSignal.timeout(READ_WITHIN_MS);
    using stream = this.#client.watch({ ...everyKey, startRevision: after + 1 }, { signal });
    for await (const { canceled, events } of stream) {
      if (canceled) break;
      for (const { type, kv } of events) if (type === 'PUT' && kv.version === 1) created.push(kv);
      if ((events.at(-1)?.kv.modRevision ?? 0) >= until) return created;
    }
    throw new EtcdError('unknownFate');
  }
}
