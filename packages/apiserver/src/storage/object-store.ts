/**
 * Stores objects in etcd v3. Every write is a transaction that compares the key's modRevision, then puts or deletes, or else
 * reads the key. A write whose response was lost can therefore be resent: at most one copy applies, and the key's state shows the
 * outcome.
 *
 * Creates are the exception. After a delete the key is absent again, so a late copy would resurrect the object. Creates therefore
 * also compare a fence key. When a response is lost, the fence is advanced, which invalidates all in-flight creates. The history
 * up to the fence then shows whether the create was applied.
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

/** The result of a conditional write. On a conflict, `current` is the key's value, or undefined if the key was deleted. */
export type WriteResult =
  | { readonly succeeded: true; readonly revision: number }
  | { readonly succeeded: false; readonly current: StoredValue | undefined };

/** A nonexistent key. Reading it is the cheapest linearizable read of the store's revision. */
const revisionProbe = Buffer.from('/registry/.revision');

/** The fence key for creates. It is never deleted, and only its modRevision matters. */
const fenceKey = Buffer.from('/registry/.create-fence');
const moveFence: RequestOp = { requestPut: { key: fenceKey, value: Buffer.alloc(0) } };

/** How long a write is resent after a lost response. It covers the election of a new leader. */
const RESEND_WITHIN_MS = 5_000;
const RESENDS_MAX = 10;
const RESEND_PAUSE_MS = 100;

export class ObjectStore implements Disposable {
  readonly #client: EtcdClient;
  readonly #encryption: Encryption | undefined;
  readonly #toJson: (value: Buffer) => Buffer;
  readonly #history: CreationHistory;
  readonly #quorum: QuorumMonitor;
  /** The last known modRevision of the fence key. */
  #fence = 0;
  /** The revision of the last response. Any write sent from now on is applied at a later revision. */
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

  /** Decrypts a stored value and transcodes it to JSON. Returns an error if the value is unreadable. */
  open(key: string, { value, modRevision }: StoredValue): Buffer | CorruptObjectError {
    let problem: 'untransformable' | 'undecodable' = 'untransformable';
    try {
      const plain = this.#encryption?.open(key, value) ?? value;
      if (isEncrypted(plain)) throw new Error('--encryption-provider-config has no provider for this resource');
      problem = 'undecodable';
      return this.#toJson(plain);
    } catch (error) {
      // Replace the JSON parser's message, which quotes its input and could leak a secret.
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

  /** Whether the stored value uses an outdated encryption provider or key, so that even a no-op update must rewrite it. */
  async isStale(key: string): Promise<boolean> {
    if (this.#encryption === undefined) return false;
    const { kvs } = await this.#read({ key: Buffer.from(key) });
    return kvs[0] !== undefined && this.#encryption.isStale(key, kvs[0].value);
  }

  /** Puts the key if it does not exist. A conflicting value is returned undecrypted, because it may be unreadable. */
  async create(
    key: string,
    value: Buffer,
    options: { readonly lease?: bigint | undefined } = {},
  ): Promise<WriteResult> {
    const put = this.#putOf(key, value, options.lease);
    return await this.#quorum.guard('write', async () => await this.#create(put));
  }

  /** Puts the key if its modRevision is the expected one. @throws CorruptObjectError if the conflicting value is unreadable. */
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

  /** Advances the fence, unless another writer has already moved it past `from`. @returns the fence's new modRevision */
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
        // Throw the first error, because the first attempt's outcome stays unknown however the resends failed.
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
  async range(start: string, end: string, { limit, limitBytes, revision, ...call }: RangeOptions): Promise<RangePage> {
    const request = { key: Buffer.from(start), rangeEnd: Buffer.from(end), limit, limitBytes, revision };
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

  /** Like `readHeader`, but batched. Calls that arrive during a read share the next read. */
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

/** Whether the key's current state equals the result of the operation. */
function isOutcome(operation: RequestOp, current: KeyValue | undefined): boolean {
  if ('requestPut' in operation)
    return current !== undefined && current.value.equals(operation.requestPut.value ?? Buffer.alloc(0));
  return 'requestDeleteRange' in operation && current === undefined;
}
