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
import type { Clock } from '@naru/component';
import {
  EtcdError,
  isEtcdError,
  type Compare,
  type KeyValue,
  type RangeRequest,
  type RangeResponse,
  type RequestOp,
  type ResponseHeader,
  type TxnRequest,
  type TxnResponse,
} from '@naru/etcd';
import type { CallOptions, EtcdClient } from '@naru/etcd-client';
import { CorruptObjectError } from './corrupt-object.ts';
import { CreationHistory } from './creation-history.ts';
import type { Encryption } from './encryption/encryption-config.ts';
import { isEncrypted } from './encryption/transformers.ts';
import { QuorumMonitor } from './quorum-monitor.ts';
import type { RangeOptions, RangePage } from './range-scan.ts';

export interface StoredValue {
  readonly value: Buffer;
  readonly modRevision: number;
}

/** What a conditional write came to; `current` is what stands in its way, undefined if the key is gone. */
export type WriteResult =
  | { readonly succeeded: true; readonly revision: number }
  | { readonly succeeded: false; readonly current: StoredValue | undefined };

/** A key that is not there: reading it is the cheapest consistent read of the store's revision. */
const revisionProbe = Buffer.from('/registry/.revision');

/** Never deleted; only its modRevision counts. */
const fenceKey = Buffer.from('/registry/.create-fence');
const moveFence: RequestOp = { requestPut: { key: fenceKey, value: Buffer.alloc(0) } };

/** A write whose answer was lost is sent again until this time has passed: a leader that died is replaced by then. */
const RESEND_WITHIN_MS = 5_000;
const RESENDS_MAX = 10;
const RESEND_PAUSE_MS = 100;

export class ObjectStore implements Disposable {
  readonly #client: EtcdClient;
  readonly #encryption: Encryption | undefined;
  readonly #toJson: (value: Buffer) => Buffer;
  readonly #history: CreationHistory;
  readonly #quorum: QuorumMonitor;
  /** The fence's modRevision, as last heard of. */
  #fence = 0;
  /** What is sent from now on is applied after this revision. */
  #seenRevision = 0;
  #revisionRead: Promise<ResponseHeader> | undefined;
  #nextRevisionRead: Promise<ResponseHeader> | undefined;

  /** `toJson` transcodes a decrypted value that another program wrote, or throws. */
  constructor(client: EtcdClient, clock: Clock, encryption?: Encryption, toJson = (value: Buffer): Buffer => value) {
    this.#toJson = toJson;
    this.#client = client;
    this.#history = new CreationHistory(client);
    this.#quorum = new QuorumMonitor(async () => await client.countMembers(), clock);
    this.#encryption = encryption;
  }

  [Symbol.dispose](): void {
    this.#quorum[Symbol.dispose]();
  }

  /** The revision in the store's last response. */
  get seenRevision(): number {
    return this.#seenRevision;
  }

  /** @throws CorruptObjectError */
  async get(key: string, options: CallOptions = {}): Promise<StoredValue | undefined> {
    const { kvs } = await this.#read({ key: Buffer.from(key) }, options);
    return this.#opened(key, kvs[0]);
  }

  /** A stored value, decrypted and as JSON; or why it cannot be read. */
  open(key: string, { value, modRevision }: StoredValue): Buffer | CorruptObjectError {
    let problem: 'untransformable' | 'undecodable' = 'untransformable';
    try {
      const plain = this.#encryption?.open(key, value) ?? value;
      if (isEncrypted(plain)) throw new Error('--encryption-provider-config has no provider for this resource');
      problem = 'undecodable';
      return this.#toJson(plain);
    } catch (error) {
      // A JSON parser's message quotes its input.
      const detail = error instanceof SyntaxError ? 'a field holds invalid JSON' : (error as Error).message;
      return new CorruptObjectError({ key, modRevision }, problem, detail);
    }
  }

  #opened(key: string, stored: StoredValue | undefined): StoredValue | undefined {
    if (stored === undefined) return undefined;
    const value = this.open(key, stored);
    if (value instanceof CorruptObjectError) throw value;
    return { value, modRevision: stored.modRevision };
  }

  /** Whether the value is to be written though nothing in it changes: it is encrypted otherwise than it should be. */
  async isStale(key: string): Promise<boolean> {
    if (this.#encryption === undefined) return false;
    const { kvs } = await this.#read({ key: Buffer.from(key) });
    return kvs[0] !== undefined && this.#encryption.isStale(key, kvs[0].value);
  }

  /** Puts the key if it is not there. A value in the way is not opened: it may be unreadable. */
  async create(
    key: string,
    value: Buffer,
    options: { readonly lease?: bigint | undefined } = {},
  ): Promise<WriteResult> {
    const put = this.#putOf(key, value, options.lease);
    return await this.#quorum.guard('write', async () => await this.#create(put));
  }

  /** Puts the key if its modRevision is the expected one. @throws CorruptObjectError for an unreadable value in the way. */
  async update(
    key: string,
    expectedRevision: number,
    value: Buffer,
    options: { readonly lease?: bigint | undefined } = {},
  ): Promise<WriteResult> {
    const put = this.#putOf(key, value, options.lease);
    const write = async (): Promise<WriteResult> => await this.#write(put.key, expectedRevision, { requestPut: put });
    return this.#openedResult(key, await this.#quorum.guard('write', write));
  }

  #putOf(key: string, value: Buffer, lease: bigint | undefined): { readonly key: Buffer; readonly value: Buffer } {
    const sealed = this.#encryption?.seal(key, value) ?? value;
    return { key: Buffer.from(key), value: sealed, ...(lease === undefined ? {} : { lease }) };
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
    throw new EtcdError('unavailable', {
      message: 'the write was not applied because the store repeatedly failed to confirm writes; try again',
    });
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

  /** One request for [start, end); `scanRange` chooses limits that bound its size. @throws EtcdError, such as `compacted`. */
  async range(start: string, end: string, { limit, revision, ...call }: RangeOptions): Promise<RangePage> {
    const request = { key: Buffer.from(start), rangeEnd: Buffer.from(end), limit, revision };
    const { kvs, more, count, header } = await this.#read(request, call);
    const items = kvs.map((kv) => {
      const key = kv.key.toString();
      return { key, value: this.open(key, kv), modRevision: kv.modRevision };
    });
    return { items, more, count, revision: header.revision, bytes: kvs.reduce((sum, kv) => sum + kv.value.length, 0) };
  }

  /** The store's revision, at least as new as any write acknowledged before the call. */
  async currentRevision(): Promise<number> {
    return (await this.currentHeader()).revision;
  }

  /** As `readHeader`, but calls that come while one is on its way share the one after it. */
  async currentHeader(): Promise<ResponseHeader> {
    if (this.#revisionRead === undefined) {
      this.#revisionRead = this.#readShared();
      return await this.#revisionRead;
    }
    this.#nextRevisionRead ??= this.#revisionRead
      .catch(() => undefined)
      .then(async () => {
        this.#nextRevisionRead = undefined;
        this.#revisionRead = this.#readShared();
        return await this.#revisionRead;
      });
    return await this.#nextRevisionRead;
  }

  async #readShared(): Promise<ResponseHeader> {
    try {
      return await this.readHeader();
    } finally {
      if (this.#nextRevisionRead === undefined) this.#revisionRead = undefined;
    }
  }

  /** The store's revision and cluster ID, by a linearizable read. */
  async readHeader(options: CallOptions = {}): Promise<ResponseHeader> {
    return (await this.#read({ key: revisionProbe, countOnly: true }, options)).header;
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
