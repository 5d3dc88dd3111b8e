/** Converts the store's results to etcd's response messages. */
import type {
  DeleteRangeResponse,
  KeyValue,
  PutResponse,
  RangeResponse,
  ResponseHeader,
  ResponseOp,
  TxnResponse,
} from '@naru/etcd';
import type { DeleteRangeResult, OperationResult, PutResult, RangeResult, TxnResult } from '../mvcc/operation.ts';
import { valueBytes, type Version } from '../mvcc/version.ts';

const noValue = Buffer.alloc(0);

export type KeyValueOf = typeof keyValue;

export function keyValue(version: Version, keysOnly = false): KeyValue {
  return {
    key: Buffer.from(version.key, 'latin1'),
    value: keysOnly ? noValue : valueBytes(version),
    createRevision: version.create,
    modRevision: version.main,
    version: version.version,
    lease: version.lease,
  };
}

export function rangeResponse(result: RangeResult, header: ResponseHeader, keyValueOf: KeyValueOf): RangeResponse {
  return {
    header,
    kvs: result.versions.map((version) => keyValueOf(version, result.keysOnly)),
    more: result.more,
    count: result.count,
  };
}

export function putResponse(result: PutResult, header: ResponseHeader, keyValueOf: KeyValueOf): PutResponse {
  return { header, prevKv: result.previous === undefined ? undefined : keyValueOf(result.previous) };
}

export function deleteRangeResponse(
  result: DeleteRangeResult,
  header: ResponseHeader,
  keyValueOf: KeyValueOf,
): DeleteRangeResponse {
  return { header, deleted: result.deleted, prevKvs: result.previous.map((version) => keyValueOf(version)) };
}

export function txnResponse(result: TxnResult, header: ResponseHeader, keyValueOf: KeyValueOf): TxnResponse {
  return { header, succeeded: result.succeeded, responses: result.results.map((each) => responseOp(each, keyValueOf)) };
}

function responseOp(result: OperationResult, keyValueOf: KeyValueOf): ResponseOp {
  // In a txn's nested responses, etcd sets only the header's revision.
  const header = { clusterId: 0n, memberId: 0n, revision: result.revision, raftTerm: 0 };
  switch (result.type) {
    case 'range':
      return { responseRange: rangeResponse(result, header, keyValueOf) };
    case 'put':
      return { responsePut: putResponse(result, header, keyValueOf) };
    case 'deleteRange':
      return { responseDeleteRange: deleteRangeResponse(result, header, keyValueOf) };
    case 'txn':
      return { responseTxn: txnResponse(result, header, keyValueOf) };
    default:
      return result satisfies never;
  }
}
