/**
 * Objects in an etcd v3 store. Writes are one shape of transaction: compare the key's modRevision, then put or delete, else
 * read the key. So one whose answer was lost can be sent again: only one of the two can be applied, and what is there then
 * tells which.
 *
 * That does not hold for a create: "the key is not there" is true again after a delete, and the second of the two would bring the object
 * back. So creates also compare a fence key. When an answer is lost the fence is moved, which bars every create still under way, and
 * the history up to there tells whether this one was applied.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { systemClock } from '@naru/component';
import {
  EtcdError,
  isEtcdError,
  type Compare,
  type KeyValue,
  type RangeRequest,
  type RangeResponse,
  type RequestOp,
  type TxnRequest,
  type TxnResponse,
} from '@naru/etcd';
import type { CallOptions, EtcdClient } from '@naru/etcd-client';
import { CreationHistory } from './creation-history.ts';
import type { Encryption } from './encryption/encryption-config.ts';
import { QuorumMonitor } from './quorum-monitor.ts';

export interface StoredValue {
  readonly value: Buffer;
  readonly modRevision: number;
}

/** What a conditional write came to; `current` is what stands in its way, undefined if the key is gone. */
export type WriteResult =
  | { readonly succeeded: true; readonly revision: number }
  | { readonly succeeded: false; readonly current: StoredValue | undefined };

interface RangePage {
  readonly items: readonly { readonly key: string; readonly value: Buffer; readonly modRevision: number }[];
  readonly more: boolean;
  /** Keys in the range, from its start on. */
  readonly count: number;
  /** The store's revision when it answered. */
  readonly revision: number;
}

/** A key that is not there: reading it is the cheapest consistent read of the store's revision. */
const revisionProbe = Buffer.from('/registry/.revision');

/** Never deleted; only its modRevision counts. */
const fenceKey = Buffer.from('/registry/.create-fence');
const moveFence: RequestOp = { requestPut: { key: fenceKey, value: Buffer.alloc(0) } };

/** A write whose answer was lost is sent again until this time has passed: a leader that died is replaced by then. */
const RESEND_WITHIN_MS = 5_000;
const RESENDS_MAX = 10;
const RESEND_PAUSE_MS = 100;

export class ObjectStore {
  readonly #client: EtcdClient;
  readonly #encryption: Encryption | undefined;
  readonly #history: CreationHistory;
  readonly #quorum: QuorumMonitor;
  /** The fence's modRevision, as last heard of. */
  #fence = 0;
  /** What is sent from now on is applied after this revision. */
  #seenRevision = 0;
  #revisionRead: Promise<number> | undefined;
  #nextRevisionRead: Promise<number> | undefined;

  constructor(client: EtcdClient, encryption?: Encryption) {
    this.#client = client;
    this.#history = new CreationHistory(client);
    this.#quorum = new QuorumMonitor(async () => await client.countMembers(), systemClock);
    this.#encryption = encryption;
  }

  async get(key: string, options: CallOptions = {}): Promise<StoredValue | undefined> {
    const { kvs } = await this.#read({ key: Buffer.from(key) }, options);
    return this.#opened(key, kvs[0]);
  }

  /** The value that stored bytes are: decrypted, where they are encrypted. @throws StatusError InternalError. */
  open(key: string, stored: Buffer): Buffer {
    return this.#encryption?.open(key, stored) ?? stored;
  }

  #opened(key: string, stored: StoredValue | undefined): StoredValue | undefined {
    if (stored === undefined || this.#encryption === undefined) return stored;
    return { value: this.open(key, stored.value), modRevision: stored.modRevision };
  }

  /** Whether the value is to be written though nothing in it changes: it is encrypted otherwise than it should be. */
  async isStale(key: string): Promise<boolean> {
    if (this.#encryption === undefined) return false;
    const { kvs } = await this.#read({ key: Buffer.from(key) });
    return kvs[0] !== undefined && this.#encryption.isStale(key, kvs[0].value);
  }

  /** Puts the key if it is not there. */
  async create(
    key: string,
    value: Buffer,
    options: { readonly lease?: bigint | undefined } = {},
  ): Promise<WriteResult> {
    return await this.update(key, 0, value, options);
  }

  /** Puts the key if its modRevision is the expected one (0: it is not there). */
  async update(
    key: string,
    expectedRevision: number,
    value: Buffer,
    options: { readonly lease?: bigint | undefined } = {},
  ): Promise<WriteResult> {
    const sealed = this.#encryption?.seal(key, value) ?? value;
    const put = {
      key: Buffer.from(key),
      value: sealed,
      ...(options.lease === undefined ? {} : { lease: options.lease }),
    };
    const result = await this.#quorum.guard('write', async () =>
      expectedRevision === 0
        ? await this.#create(put)
        : await this.#write(put.key, expectedRevision, { requestPut: put }),
    );
    return this.#openedResult(key, result);
  }

  /** Deletes the key if its modRevision is the expected one. */
  async delete(key: string, expectedRevision: number): Promise<WriteResult> {
    const bytes = Buffer.from(key);
    const remove = async (): Promise<WriteResult> =>
      await this.#write(bytes, expectedRevision, { requestDeleteRange: { key: bytes } });
    return this.#openedResult(key, await this.#quorum.guard('write', remove));
  }

  #openedResult(key: string, result: WriteResult): WriteResult {
    return result.succeeded ? result : { succeeded: false, current: this.#opened(key, result.current) };
  }

  async #read(request: RangeRequest, options: CallOptions = {}): Promise<RangeResponse> {
    const response = await this.#quorum.guard('read', async () => await this.#client.range(request, options));
    this.#seenRevision = response.header.revision;
    return response;
  }

  async #create(put: { readonly key: Buffer; readonly value: Buffer }): Promise<WriteResult> {
    const startedMs = performance.now();
    for (let resends = 0; resends <= RESENDS_MAX; resends++) {
      const fence = this.#fence;
      const after = this.#seenRevision;
      let response: TxnResponse;
      try {
        response = await this.#client.txn(conditional(put.key, 0, { requestPut: put }, isAt(fenceKey, fence)));
      } catch (error) {
        if (!mayResend(error, resends, startedMs)) throw error;
        const revision = await this.#moveFence(fence, startedMs)
          .then(async (moved) => await this.#history.find(put.key, put.value, { after, until: moved - 1 }))
          .catch(() => {
            throw error;
          });
        if (revision !== undefined) return { succeeded: true, revision };
        continue;
      }
      this.#seenRevision = response.header.revision;
      if (response.succeeded) return { succeeded: true, revision: response.header.revision };
      const current = rangedValue(response);
      if (current !== undefined) return { succeeded: false, current };
      this.#fence = (await this.#read({ key: fenceKey })).kvs[0]?.modRevision ?? 0;
    }
    throw new EtcdError('unavailable', { message: 'the store keeps losing writes; this one was not applied' });
  }

  /** Unless another has moved it from there already. @returns where it is now */
  async #moveFence(from: number, startedMs: number): Promise<number> {
    const result = await this.#write(fenceKey, from, moveFence, startedMs);
    this.#fence = result.succeeded ? result.revision : (result.current?.modRevision ?? 0);
    return this.#fence;
  }

  async #write(
    key: Buffer,
    expectedRevision: number,
    operation: RequestOp,
    startedMs = performance.now(),
  ): Promise<WriteResult> {
    const request = conditional(key, expectedRevision, operation);
    let lost: unknown;
    for (let resends = 0; ; resends++) {
      let response: TxnResponse;
      try {
        response = await this.#client.txn(request);
      } catch (error) {
        lost ??= error;
        // Whatever became of the last one: the fate of the first is what is unknown.
        if (!mayResend(error, resends, startedMs)) throw lost;
        if (resends > 0) await delay(RESEND_PAUSE_MS);
        continue;
      }
      this.#seenRevision = response.header.revision;
      if (response.succeeded) return { succeeded: true, revision: response.header.revision };
      const current = rangedValue(response);
      if (lost === undefined) return { succeeded: false, current };
      if (!isOutcome(operation, current)) throw lost;
      return { succeeded: true, revision: current?.modRevision ?? response.header.revision };
    }
  }

  /** A page of [start, end) at `revision` (0: the newest). @throws EtcdError `compacted`. */
  async range(
    start: string,
    end: string,
    options: { readonly limit: number; readonly revision: number; readonly signal?: AbortSignal },
  ): Promise<RangePage> {
    const { signal, ...rest } = options;
    const response = await this.#read({ key: Buffer.from(start), rangeEnd: Buffer.from(end), ...rest }, { signal });
    return {
      items: response.kvs.map(({ key, value, modRevision }) => {
        const name = key.toString();
        return { key: name, value: this.open(name, value), modRevision };
      }),
      more: response.more,
      count: response.count,
      revision: response.header.revision,
    };
  }

  /**
   * The store's revision, at least as new as any write acknowledged before the call. Calls that come while one is on its
   * way share the one after it.
   */
  async currentRevision(): Promise<number> {
    if (this.#revisionRead === undefined) {
      this.#revisionRead = this.#readRevision();
      return await this.#revisionRead;
    }
    this.#nextRevisionRead ??= this.#revisionRead
      .catch(() => undefined)
      .then(async () => {
        this.#nextRevisionRead = undefined;
        this.#revisionRead = this.#readRevision();
        return await this.#revisionRead;
      });
    return await this.#nextRevisionRead;
  }

  async #readRevision(): Promise<number> {
    try {
      const { header } = await this.#read({ key: revisionProbe, countOnly: true });
      return header.revision;
    } finally {
      if (this.#nextRevisionRead === undefined) this.#revisionRead = undefined;
    }
  }
}

function isAt(key: Buffer, modRevision: number): Compare {
  return { target: 'MOD', modRevision, key, result: 'EQUAL' };
}

function conditional(key: Buffer, modRevision: number, operation: RequestOp, ...more: readonly Compare[]): TxnRequest {
  return { compare: [isAt(key, modRevision), ...more], success: [operation], failure: [{ requestRange: { key } }] };
}

function mayResend(error: unknown, resends: number, startedMs: number): boolean {
  return isEtcdError(error, 'unknownFate') && resends < RESENDS_MAX && performance.now() - startedMs < RESEND_WITHIN_MS;
}

function rangedValue(response: TxnResponse): KeyValue | undefined {
  const first = response.responses[0];
  return first !== undefined && 'responseRange' in first ? first.responseRange.kvs[0] : undefined;
}

/** Whether the key is as the operation leaves it. */
function isOutcome(operation: RequestOp, current: KeyValue | undefined): boolean {
  if ('requestPut' in operation)
    return current !== undefined && current.value.equals(operation.requestPut.value ?? Buffer.alloc(0));
  return 'requestDeleteRange' in operation && current === undefined;
}
