import { EtcdError, isEtcdError } from '@naru/etcd';
import type { Dispatcher } from 'undici';

/** Whether this client or the server rejected a response as too large. A smaller request may succeed. */
export function isResponseTooLarge(error: unknown): boolean {
  // gRPC has no dedicated status code for an oversized message, so match the text too.
  return isEtcdError(error) && error.grpcCode === 'ResourceExhausted' && error.message.includes('larger than max');
}

/** A dispatcher that aborts a response as soon as its body exceeds `bytesMax`. */
export function withResponseLimit(dispatcher: Dispatcher, bytesMax: number): Dispatcher {
  return dispatcher.compose((dispatch) => (options, handler) => {
    let bytes = 0;
    return dispatch(options, {
      onRequestStart: (...args) => handler.onRequestStart?.(...args),
      onResponseStart: (...args) => handler.onResponseStart?.(...args),
      onResponseEnd: (...args) => handler.onResponseEnd?.(...args),
      onResponseError: (...args) => handler.onResponseError?.(...args),
      onResponseData: (controller, chunk) => {
        bytes += chunk.length;
        if (bytes <= bytesMax) return handler.onResponseData?.(controller, chunk);
        const message = `etcdclient: received message larger than max (${bytesMax} bytes)`;
        return controller.abort(new EtcdError('protocol', { message, grpcCode: 'ResourceExhausted' }));
      },
    });
  });
}
