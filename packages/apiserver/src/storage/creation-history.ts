import { hash } from 'node:crypto';
import { timeoutSignal } from '@naru/component';
import { EtcdError } from '@naru/etcd';
import type { EtcdClient } from '@naru/etcd-client';

const READ_WITHIN_MS = 5_000;
const everyKey = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };

/** The revision range (after, until]. The store must have reached `until`. */
interface Span {
  readonly after: number;
  readonly until: number;
}

/** A key's creation. Only a digest of the value is kept, to save memory with large objects. */
interface Creation {
  readonly key: string;
  readonly digest: string;
  readonly revision: number;
}

/** Searches the store's history for a key's creation, even if the key was later changed or deleted. */
export class CreationHistory {
  readonly #client: EtcdClient;
  /** The history read in progress. Concurrent lookups share it, because responses are usually lost in bursts. */
  #reading: (Span & { readonly created: Promise<readonly Creation[]> }) | undefined;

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
    const [name, digest] = [key.toString(), hash('sha256', value)];
    return created.find((each) => each.revision > after && each.key === name && each.digest === digest)?.revision;
  }

  /**
   * Reads the creations in a span. It watches all keys, because a single-key watch would not show when the span's end is reached.
   */
  async #read({ after, until }: Span): Promise<readonly Creation[]> {
    const created: Creation[] = [];
    const signal = timeoutSignal(READ_WITHIN_MS);
    using stream = this.#client.watch({ ...everyKey, startRevision: after + 1, fragment: true }, { signal });
    for await (const { canceled, events } of stream) {
      if (canceled) break;
      for (const { type, kv } of events)
        if (type === 'PUT' && kv.version === 1)
          created.push({ key: kv.key.toString(), digest: hash('sha256', kv.value), revision: kv.modRevision });
      if ((events.at(-1)?.kv.modRevision ?? 0) >= until) return created;
    }
    throw new EtcdError('unknownFate');
  }
}
