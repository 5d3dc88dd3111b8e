import type { Logger } from '@naru/component';
import { EtcdError, grpcCodes, isEtcdError } from '@naru/etcd';

/** Converts the failure of a gateway request. An unexpected error is logged, and the client gets no details. */
export function toEtcdError(error: unknown, logger: Logger, url: string): EtcdError {
  if (isEtcdError(error)) return error;
  if (error instanceof Error && 'statusCode' in error) {
    if (error.statusCode === 413) return new EtcdError('requestTooLarge');
    if (typeof error.statusCode === 'number' && error.statusCode < 500)
      return new EtcdError('invalidRequest', { message: error.message });
  }
  logger.error({ err: error, url }, 'request failed');
  return new EtcdError('unknown', { message: 'etcdserver: internal error' });
}

/** The gateway's error body. */
export function encodeError(error: EtcdError): string {
  const message = JSON.stringify(error.message);
  return `{"error":${message},"message":${message},"code":${grpcCodes[error.grpcCode]}}`;
}
