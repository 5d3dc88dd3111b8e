import {
  EtcdError,
  type CompactionRequest,
  type CompactionResponse,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  type PutRequest,
  type PutResponse,
  type RangeRequest,
  type RangeResponse,
  type ResponseHeader,
  type TxnRequest,
  type TxnResponse,
} from '@naru/etcd';
import { refuseOperation } from '../state-machine/access.ts';
import type { Operation, OperationResult, TxnOperation, TxnResult } from '../mvcc/operation.ts';
import { limitRange, rangeSteps } from '../mvcc/range.ts';
import {
  checkRequest,
  deleteRangeOperation,
  isReadOnly,
  mayPut,
  putOperation,
  rangeOperation,
  txnOperation,
} from '../mvcc/request.ts';
import { executeTxn } from '../mvcc/txn.ts';
import type { AuthGuard, Credentials } from './auth-guard.ts';
import type { Proposer } from './proposer.ts';
import type { Quota } from './quota.ts';
import { responseSizeError, resultBytes, type WireFormat } from './response-size.ts';
import { deleteRangeResponse, putResponse, rangeResponse, txnResponse, type KeyValueOf } from './results.ts';
import type { ValueReader } from './value-reader.ts';
import type { KvStateMachine } from '../state-machine/state-machine.ts';

interface KvCounters {
  range: number;
  put: number;
  delete: number;
  txn: number;
}

/** etcd's KV service on one member. It validates requests, replicates writes, and makes reads linearizable by default. */
export class KvServer {
  readonly counters: KvCounters = { range: 0, put: 0, delete: 0, txn: 0 };
  readonly #proposer: Proposer;
  readonly #machine: KvStateMachine;
  readonly #quota: Quota;
  readonly #guard: AuthGuard;
  readonly #reader: ValueReader;
  readonly #limits: { readonly txnOpsMax: number };
  readonly #compacted: (physical: boolean) => Promise<void>;

  constructor(options: {
    readonly proposer: Proposer;
    readonly machine: KvStateMachine;
    readonly quota: Quota;
    readonly guard: AuthGuard;
    readonly reader: ValueReader;
    readonly txnOpsMax: number;
    /** Resolves when the latest physical compaction has finished. */
    readonly compacted: () => Promise<void>;
  }) {
    this.#proposer = options.proposer;
    this.#machine = options.machine;
    this.#quota = options.quota;
    this.#guard = options.guard;
    this.#reader = options.reader;
    this.#limits = { txnOpsMax: options.txnOpsMax };
    this.#compacted = async (physical) => {
      if (physical) await options.compacted();
    };
  }

  async range(request: RangeRequest, credentials?: Credentials, format?: WireFormat): Promise<RangeResponse> {
    const operation = rangeOperation(request);
    this.#check(operation);
    this.counters.range++;
    if (request.serializable !== true) await this.#proposer.linearize();
    if (this.#guard.enabled) await this.#checkAccess(operation, credentials);
    const { store } = this.#machine;
    const unpin = store.pin();
    try {
      const result = await this.#reader.run(rangeSteps(store, operation));
      if (result.type === 'error') throw new EtcdError(result.code);
      const page = limitRange(result, request.limitBytes);
      checkSize(page, format);
      return await this.#respond(page, rangeResponse);
    } finally {
      unpin();
    }
  }

  async put(request: PutRequest, credentials?: Credentials): Promise<PutResponse> {
    const operation = putOperation(request);
    this.#check(operation);
    this.counters.put++;
    const result = await this.#quota.admit(operation, () => this.#proposer.propose<'put'>(operation, credentials));
    return await this.#respond(result, putResponse);
  }

  async deleteRange(
    request: DeleteRangeRequest,
    credentials?: Credentials,
    format?: WireFormat,
  ): Promise<DeleteRangeResponse> {
    const operation = deleteRangeOperation(request);
    this.#check(operation);
    this.counters.delete++;
    const result = await this.#proposer.propose<'deleteRange'>(operation, credentials);
    checkSize(result, format);
    return await this.#respond(result, deleteRangeResponse);
  }

  async txn(request: TxnRequest, credentials?: Credentials, format?: WireFormat): Promise<TxnResponse> {
    return await this.txnResponse(await this.runTxn(request, credentials), format);
  }

  /** Runs a txn. Its result refers to the store's values, which `txnResponse` copies. */
  async runTxn(request: TxnRequest, credentials?: Credentials): Promise<TxnResult> {
    const operation = txnOperation(request);
    this.#check(operation);
    this.counters.txn++;
    return await (isReadOnly(operation)
      ? this.#readTxn(request, operation, credentials)
      : this.#writeTxn(operation, credentials));
  }

  /** @throws EtcdError if the response is too large */
  async txnResponse(result: TxnResult, format?: WireFormat): Promise<TxnResponse> {
    checkSize(result, format);
    return await this.#respond(result, txnResponse);
  }

  async compact(request: CompactionRequest, credentials?: Credentials | 'cluster'): Promise<CompactionResponse> {
    const result = await this.#proposer.propose<'done'>(
      { type: 'compaction', revision: request.revision },
      credentials,
    );
    await this.#compacted(request.physical === true);
    return { header: this.#proposer.header(result.revision) };
  }

  #respond<R extends OperationResult, T>(
    result: R,
    convert: (result: R, header: ResponseHeader, keyValueOf: KeyValueOf) => T,
  ): Promise<T> {
    return this.#reader.respond((keyValueOf) => convert(result, this.#proposer.header(result.revision), keyValueOf));
  }

  async #readTxn(
    request: TxnRequest,
    operation: TxnOperation,
    credentials: Credentials | undefined,
  ): Promise<TxnResult> {
    if (!isSerializable(request)) await this.#proposer.linearize();
    if (this.#guard.enabled) await this.#checkAccess(operation, credentials);
    const result = executeTxn(this.#machine.store, operation);
    if (result.type === 'error') throw new EtcdError(result.code);
    return result;
  }

  async #writeTxn(operation: TxnOperation, credentials: Credentials | undefined): Promise<TxnResult> {
    const write = (): Promise<TxnResult> => this.#proposer.propose<'txn'>(operation, credentials);
    return await (mayPut(operation) ? this.#quota.admit(operation, write) : write());
  }

  async #checkAccess(operation: Operation, credentials: Credentials | undefined): Promise<void> {
    await this.#guard.check(credentials, (context, info) => refuseOperation(context, info, operation));
  }

  #check(operation: Operation): void {
    const code = checkRequest(operation, this.#limits);
    if (code !== undefined) throw new EtcdError(code);
  }
}

/** Rejects an oversized response. As in etcd, a write has already been applied by then. @throws EtcdError */
function checkSize(result: OperationResult, format: WireFormat = 'protobuf'): void {
  const error = responseSizeError(resultBytes(result, format), format);
  if (error !== undefined) throw error;
}

/** True if every operation of a read-only txn is a serializable range. */
function isSerializable(txn: TxnRequest): boolean {
  return [txn.success ?? [], txn.failure ?? []].every((branch) =>
    branch.every((each) => 'requestRange' in each && each.requestRange.serializable === true),
  );
}
