import type { Operation } from './operation.ts';

/** A key-value pair as a client read it. `lease` is the lease ID as a string, or '' for none. */
export interface KvRecord {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: string;
}

export type KvOp =
  | {
      readonly type: 'range';
      readonly key: string;
      /** If absent, the range is the single key. */
      readonly rangeEnd?: string;
      /** If absent, the latest revision is read. */
      readonly revision?: number;
      readonly limit?: number;
    }
  | { readonly type: 'put'; readonly key: string; readonly value: string; readonly lease?: string }
  | { readonly type: 'deleteRange'; readonly key: string; readonly rangeEnd?: string };

/**
 * A client request. A single put, range or delete is a txn without comparisons. `leaseExpire` is a pseudo-request without a
 * response: it models the store expiring a lease at any time after its deadline.
 */
export type KvInput =
  | {
      readonly type: 'txn';
      /** The txn succeeds if every key has the given mod revision. 0 means that the key does not exist. */
      readonly compare: readonly { readonly key: string; readonly modRevision: number }[];
      readonly success: readonly KvOp[];
      readonly failure: readonly KvOp[];
      /** A serializable read, served from the member's local state. */
      readonly serializable?: boolean;
    }
  | { readonly type: 'leaseGrant' | 'leaseRevoke' | 'leaseExpire'; readonly lease: string };

export type KvOpResult =
  | {
      readonly type: 'range';
      readonly kvs: readonly KvRecord[];
      /** The total number of keys in the range, regardless of the limit; undefined if unknown. */
      readonly count: number | undefined;
    }
  | { readonly type: 'put' }
  | { readonly type: 'deleteRange'; /** Undefined: not known. */ readonly deleted: number | undefined };

export interface KvOutput {
  /** The revision in the response header; 0 if unknown. */
  readonly revision: number;
  /** False if the `failure` branch was executed. */
  readonly succeeded: boolean;
  readonly results: readonly KvOpResult[];
  /** The request failed without effect because its lease does not exist. */
  readonly leaseNotFound?: boolean;
}

export type KvOperation = Operation<KvInput, KvOutput>;

/** One key's change within a revision. */
export interface KvEvent {
  readonly type: 'PUT' | 'DELETE';
  /** For a DELETE, only `key` and `modRevision` are meaningful. */
  readonly kv: KvRecord;
}

export function inRange(key: string, range: { readonly key: string; readonly rangeEnd?: string | undefined }): boolean {
  if (range.rangeEnd === undefined) return key === range.key;
  return key >= range.key && (range.rangeEnd === '\0' || key < range.rangeEnd);
}

/** The operations of the txn branch that was executed. */
export function branchOf(input: KvInput & { readonly type: 'txn' }, succeeded: boolean): readonly KvOp[] {
  return succeeded ? input.success : input.failure;
}

/** Whether a completed request changed the store and so created a revision; undefined if its output does not show that. */
export function changedStore(input: KvInput, output: KvOutput): boolean | undefined {
  if (output.leaseNotFound === true || input.type === 'leaseGrant') return false;
  if (input.type !== 'txn') return undefined;
  return branchOf(input, output.succeeded).some((op, i) => {
    const result = output.results[i];
    return op.type === 'put' || (result?.type === 'deleteRange' && (result.deleted ?? 0) > 0);
  });
}
