import { hash } from 'node:crypto';
import { EtcdError } from '@naru/etcd';
import type { EtcdClient } from '@naru/etcd-client';

const READ_WITHIN_MS = 5_000;
const everyKey = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };

/** The revisions after one, up to another that the store has reached. */
interface Span {
  readonly after: number;
  readonly until: number;
}

/** A digest stands for the value, so that a span of large objects takes little memory. */
interface Creation {
  readonly key: string;
  readonly digest: string;
  readonly revision: number;
}

/** Finds in the store's history whether a key was created, whatever became of it since. */
export class CreationHistory {
  readonly #client: EtcdClient;
  /** Answers are lost many at a time; they share a reading. */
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

  /** Of all keys: a watch of one would not say when it has passed the end of the span. */
  async #read({ after, until }: Span): Promise<readonly Creation[]> {
    const created: Creation[] = [];
    const signal = AbortSignal.timeout(READ_WITHIN_MS);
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
