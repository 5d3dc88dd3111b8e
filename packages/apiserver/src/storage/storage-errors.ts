import { newExpired, newInternalError, newStatusError, type StatusError } from '@naru/api';
import { isEtcdError, type EtcdError } from '@naru/etcd';
import { QuorumLostError } from './quorum-monitor.ts';

/** The Retry-After value for requests that were definitely not applied. */
const RETRY_AFTER_SECONDS = 1;

/**
 * Maps a store error to a StatusError. It sets retryAfterSeconds only if the request was definitely not applied, because clients
 * then retry automatically, even creates.
 */
function storageStatusError(error: EtcdError): StatusError {
  // With Retry-After, client-go would repeat the request ten times before it showed the message.
  if (error instanceof QuorumLostError && error.isOutage && error.code === 'unavailable')
    return newStatusError('ServiceUnavailable', error.message, {}, { cause: error });
  if (isTooLarge(error)) return newStatusError('RequestEntityTooLarge', error.message, {}, { cause: error });
  switch (error.code) {
    case 'compacted':
      return newExpired('The provided resource version is too old.');
    case 'unavailable':
    case 'noLeader':
    case 'tooManyRequests':
      return newStatusError(
        'ServerTimeout',
        error instanceof QuorumLostError
          ? error.message
          : 'The operation could not be completed at this time, please try again.',
        { retryAfterSeconds: RETRY_AFTER_SECONDS },
        { cause: error },
      );
    case 'noSpace':
      return newInternalError(
        `${error.message}. The store is full and accepts only deletes that remove an object at once: delete large objects that have no finalizers, and pods with --force. If its disk is nearly full, freeing space there helps too`,
        { cause: error },
      );
    default:
      return newInternalError(error.message, { cause: error });
  }
}

/** Whether the store refused a request because of its size. Far above the limit, etcd's gRPC layer is the one that refuses. */
export function isTooLarge(error: unknown): boolean {
  if (!isEtcdError(error)) return false;
  return (
    error.code === 'requestTooLarge' ||
    /^grpc: (?:received|trying to send) message larger than max/u.test(error.message)
  );
}

/** Whether the store refused a write because it is at its quota or its disk is full. */
export function isStoreFull(error: unknown): boolean {
  return isEtcdError(error, 'noSpace') || (error instanceof Error && isEtcdError(error.cause, 'noSpace'));
}

/** Converts store errors to StatusErrors and returns other errors unchanged. */
export function toStatusError(error: unknown): unknown {
  return isEtcdError(error) ? storageStatusError(error) : error;
}
