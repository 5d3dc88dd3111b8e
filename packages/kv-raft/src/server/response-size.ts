/** A unary response is encoded in memory as a whole, so an oversized one is rejected before encoding starts. */
import { getHeapStatistics } from 'node:v8';
import { EtcdError } from '@naru/etcd';
import type { OperationResult } from '../mvcc/operation.ts';
import { valueLength, type Version } from '../mvcc/version.ts';

export type WireFormat = 'json' | 'protobuf';

/** etcd's limit for a gRPC message. */
export const PROTOBUF_BYTES_MAX = 2 ** 31 - 1;
/** A JSON response is one string, and V8's longest is just under 512 MiB. */
const JSON_BYTES_MAX = 500 * 1024 * 1024;
/** A JSON response up to this size is sent regardless of the available heap. */
const JSON_BYTES_MIN = 32 * 1024 * 1024;
/** Copies of a JSON response that are on the heap while it is joined and written. */
const JSON_COPIES = 4;
/** Upper bound on a key-value pair's encoded size, excluding its key and value. */
const overheadBytes = { json: 200, protobuf: 64 } as const;

/** An upper estimate of the encoded size of a key-value pair. */
export function encodedBytes(version: Version | undefined, format: WireFormat, keysOnly = false): number {
  if (version === undefined) return 0;
  const bytes = version.key.length + (keysOnly ? 0 : valueLength(version));
  return (format === 'json' ? Math.ceil((bytes * 4) / 3) : bytes) + overheadBytes[format];
}

export function resultBytes(result: OperationResult, format: WireFormat): number {
  switch (result.type) {
    case 'range':
      return result.versions.reduce((sum, each) => sum + encodedBytes(each, format, result.keysOnly), 0);
    case 'put':
      return encodedBytes(result.previous, format);
    case 'deleteRange':
      return result.previous.reduce((sum, each) => sum + encodedBytes(each, format), 0);
    case 'txn':
      return result.results.reduce((sum, each) => sum + resultBytes(each, format), 0);
    default:
      return result satisfies never;
  }
}

/** Returns a ResourceExhausted error if a response of this size is too large to send. */
export function responseSizeError(bytes: number, format: WireFormat): EtcdError | undefined {
  if (bytes <= JSON_BYTES_MIN) return undefined;
  const heapBytes = Math.floor(getHeapStatistics().total_available_size / JSON_COPIES);
  const max = format === 'json' ? Math.max(JSON_BYTES_MIN, Math.min(JSON_BYTES_MAX, heapBytes)) : PROTOBUF_BYTES_MAX;
  return bytes <= max ? undefined : tooLargeError(bytes, max);
}

export function tooLargeError(bytes: number, max: number): EtcdError {
  const message = `grpc: trying to send message larger than max (${bytes} vs. ${max})`;
  return new EtcdError('unknown', { message, grpcCode: 'ResourceExhausted' });
}
