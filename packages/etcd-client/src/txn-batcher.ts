import { BATCH_BYTES_MAX, BATCH_PATH, BATCH_TXNS_MAX, encodeBatchRequest, splitBatchResponse } from '@naru/etcd';
import type { PostResponse } from './post.ts';
import { MissingRoute } from './wire-error.ts';

export const TXN_PATH = '/v3/kv/txn';
/** The longest time that transactions wait for the response to the previous request. */
const HOLD_MS_MAX = 20;
const ENVELOPE_BYTES = encodeBatchRequest([]).length;

/** The response that the transaction would have had alone, except that an error may come with status 200. */
interface TxnResult {
  readonly statusCode: number;
  readonly body: Buffer | string;
}

interface Pending extends PromiseWithResolvers<TxnResult> {
  readonly txn: string;
}

/**
 * Sends one member the transactions of an event loop turn in one request. While that is in flight, further ones are collected for
 * the next (group commit), because a request costs the members far more than a transaction in it. If a request fails, each
 * transaction fails with the same error, and its caller handles that like the failure of a single call.
 */
export class TxnBatcher {
  /** Whether the member has advertised the batch call. */
  isSupported = false;
  readonly #post: (path: string, body: string) => Promise<PostResponse>;
  #pending: Pending[] = [];
  #bytes = ENVELOPE_BYTES;
  /** The transactions of the latest request, until it ends. */
  #inFlight: readonly Pending[] | undefined;
  #holdTimer: NodeJS.Timeout | undefined;

  constructor(post: (path: string, body: string) => Promise<PostResponse>) {
    this.#post = post;
  }

  /** `txn` is an encoded TxnRequest, which is ASCII. One that exceeds the size of a batch is sent alone. */
  send(txn: string): Promise<TxnResult> {
    if (!this.isSupported) return this.#post(TXN_PATH, txn);
    if (this.#pending.length === BATCH_TXNS_MAX || this.#bytes + txn.length > BATCH_BYTES_MAX) this.#flush();
    if (this.#pending.length === 0) this.#schedule();
    const { promise, resolve, reject } = Promise.withResolvers<TxnResult>();
    this.#pending.push({ promise, resolve, reject, txn });
    this.#bytes += txn.length + ','.length;
    return promise;
  }

  #schedule(): void {
    // A tick runs when the microtask queue is empty, so every task that can proceed without I/O has added its write by then.
    if (this.#inFlight === undefined) process.nextTick(() => this.#flush());
    else this.#holdTimer = setTimeout(() => this.#flush(), HOLD_MS_MAX);
  }

  #flush(): void {
    const batch = this.#pending;
    if (batch.length === 0) return;
    clearTimeout(this.#holdTimer);
    this.#pending = [];
    this.#bytes = ENVELOPE_BYTES;
    this.#inFlight = batch;
    const ended = (): void => {
      if (this.#inFlight !== batch) return;
      this.#inFlight = undefined;
      this.#flush();
    };
    batch[0]?.promise.then(ended, ended);
    if (batch.length > 1) void this.#sendTogether(batch);
    else this.#sendEach(batch);
  }

  #sendEach(batch: readonly Pending[]): void {
    for (const { txn, resolve, reject } of batch) this.#post(TXN_PATH, txn).then(resolve, reject);
  }

  async #sendTogether(batch: readonly Pending[]): Promise<void> {
    try {
      const { statusCode, body } = await this.#post(BATCH_PATH, encodeBatchRequest(batch.map(({ txn }) => txn)));
      const results = statusCode === 200 ? splitBatchResponse(body) : batch.map(() => body);
      if (results.length !== batch.length)
        throw new Error(`the response has ${results.length} results for ${batch.length} transactions`);
      for (const [i, result] of results.entries()) batch[i]?.resolve({ statusCode, body: result });
    } catch (error) {
      if (error instanceof MissingRoute) {
        // Another program or an older version has taken the member's address, and has processed nothing.
        this.isSupported = false;
        this.#sendEach(batch);
      } else for (const { reject } of batch) reject(error);
    }
  }
}
