import type { Dispatcher } from 'undici';
import { BATCH_HEADER } from '@naru/etcd';
import type { HangDetector } from './hang-detector.ts';
import { EndpointRefusal, refusalOf } from './wire-error.ts';

interface Post {
  readonly path: string;
  readonly body: string;
  readonly signal: AbortSignal | undefined;
  /** Timeout for the response headers, and then for each chunk of the body. */
  readonly timeoutMs: number;
  /** Tracks the pending request, and cancels it if the member is unresponsive. */
  readonly hangDetector: HangDetector;
}

export interface PostResponse {
  readonly statusCode: number;
  readonly body: Buffer;
  /** Whether the member advertises the batch call. */
  readonly hasBatchCall: boolean;
}

const headers = ['content-type', 'application/json'];
const closedPoolCodes: ReadonlySet<string | undefined> = new Set(['UND_ERR_CLOSED', 'UND_ERR_DESTROYED']);

/**
 * Posts JSON and buffers the response. It calls `dispatch` directly, because undici's `request` creates a stream for each body
 * and takes twice the CPU.
 * @throws the dispatcher's error, an EndpointRefusal, or the signal's reason
 */
export async function post(
  dispatcher: Dispatcher,
  { path, body, signal, timeoutMs, hangDetector }: Post,
): Promise<PostResponse> {
  const options = {
    method: 'POST',
    path,
    headers,
    body,
    headersTimeout: timeoutMs,
    bodyTimeout: timeoutMs,
  } as const;
  return await new Promise<PostResponse>((resolve, reject) => {
    let statusCode = 0;
    let hasBatchCall = false;
    let started: Dispatcher.DispatchController | undefined;
    const chunks: Buffer[] = [];
    let failure: Error | undefined;
    const fail = (reason: Error): void => {
      failure = reason;
      settle();
      started?.abort(reason);
      reject(reason);
    };
    // A request that still waits for a connection is never sent afterwards, so it can go to another member.
    const cancel = (reason: Error): void => fail(started === undefined ? new EndpointRefusal(reason.message) : reason);
    const abort = (): void => fail(signal?.reason as Error);
    const settle = (): void => {
      hangDetector.abandon(cancel);
      signal?.removeEventListener('abort', abort);
    };
    signal?.addEventListener('abort', abort, { once: true });
    hangDetector.begin(cancel);
    dispatcher.dispatch(options, {
      onRequestStart: (controller) => {
        started = controller;
        if (failure !== undefined) controller.abort(failure);
        else if (signal?.aborted === true) abort();
      },
      onResponseStart: (_controller, code, responseHeaders) => {
        hasBatchCall = BATCH_HEADER in responseHeaders;
        statusCode = code;
      },
      onResponseData: (_controller, chunk) => void chunks.push(chunk),
      onResponseEnd: () => {
        hangDetector.end(cancel);
        settle();
        const [first] = chunks;
        const whole = chunks.length === 1 && first !== undefined ? first : Buffer.concat(chunks);
        const refusal = refusalOf(whole, statusCode);
        if (refusal === undefined) resolve({ statusCode, body: whole, hasBatchCall });
        else reject(refusal);
      },
      onResponseError: (_controller, error) => {
        settle();
        // A transaction can wait for its batch until after the member's pool was closed.
        const isRefused = started === undefined && closedPoolCodes.has((error as NodeJS.ErrnoException).code);
        reject(isRefused ? new EndpointRefusal(error.message) : error);
      },
    });
  });
}
