/**
 * The batch call, which kv-raft has and etcd does not. It carries independent transactions, each with its own revision and result.
 *
 *     request  = '{"txns":[' TxnRequest *(',' TxnRequest) ']}'
 *     response = *((TxnResponse | error) LF)    ; one line per transaction, in the order of the request
 */
import { EtcdError } from './errors.ts';
import { arrayOf, objectOf } from './json-fields.ts';

export const BATCH_PATH = '/kv-raft/v1/batch';
/** A member that serves the call has this header in its successful unary responses. */
export const BATCH_HEADER = 'kv-raft-batch';
export const BATCH_TXNS_MAX = 256;
/** The limit of the request body. */
export const BATCH_BYTES_MAX = 1024 * 1024;

/** Joins transactions that `encodeTxnRequest` has encoded. */
export function encodeBatchRequest(txns: readonly string[]): string {
  return `{"txns":[${txns.join(',')}]}`;
}

/** Returns the transactions undecoded, so that a malformed one fails alone. @throws EtcdError */
export function decodeBatchRequest(value: unknown): readonly unknown[] {
  const txns = arrayOf(objectOf(value, 'BatchRequest').txns);
  if (txns.length === 0 || txns.length > BATCH_TXNS_MAX)
    throw new EtcdError('invalidRequest', {
      message: `"txns" must have 1 to ${BATCH_TXNS_MAX} transactions, but has ${txns.length}`,
    });
  return txns;
}

/** Returns the complete lines of a response. Together they may exceed the maximum length of a string. */
export function splitBatchResponse(body: Buffer): readonly string[] {
  const lines: string[] = [];
  for (let start = 0, end = body.indexOf('\n'); end !== -1; start = end + 1, end = body.indexOf('\n', start))
    lines.push(body.toString('utf8', start, end));
  return lines;
}
