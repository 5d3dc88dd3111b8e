/** Forwards one request to one endpoint. */
import type { IncomingHttpHeaders } from 'node:http';
import type { Dispatcher } from 'undici';
import { ProxyError, type ClientResponse } from './proxy-error.ts';
import type { RouteFilters } from '../plan/filters.ts';
import { forwardedResponseHeaders, forwardedHeaders, forwardedUrl, hasBody, type ClientRequest } from './headers.ts';

/** Idempotent methods, which are safe to retry. */
const idempotent: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS', 'PUT', 'DELETE', 'TRACE']);
/** Error codes that mean no connection was established. */
const unconnected: ReadonlySet<string> = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'EADDRNOTAVAIL',
  'UND_ERR_CONNECT_TIMEOUT',
]);

/** The request was never sent or is safe to repeat, so it can be retried on another endpoint. */
export class RetriableError extends Error {
  override readonly name = 'RetriableError';
}

interface Exchange {
  readonly request: ClientRequest;
  readonly response: ClientResponse;
  readonly filters: RouteFilters | undefined;
}

/** Sends the request to the backend and streams the response back. @throws RetriableError, ProxyError. */
export async function forward({ request, response, filters }: Exchange, pool: Dispatcher): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const withBody = hasBody(request);
  const handler = new ResponseWriter({
    response,
    filters,
    resolve,
    reject,
    isRepeatable: !withBody && idempotent.has(request.method ?? ''),
  });
  pool.dispatch(
    {
      path: forwardedUrl(request, filters),
      method: request.method ?? 'GET',
      headers: forwardedHeaders(request, filters),
      body: withBody ? request : null,
    },
    handler,
  );
  await promise;
}

interface Outcome {
  readonly response: ClientResponse;
  readonly filters: RouteFilters | undefined;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
  /** Whether the request is idempotent and has no body, so that it can be resent. */
  readonly isRepeatable: boolean;
}

/** Streams the backend's response to the client, with backpressure. */
class ResponseWriter implements Dispatcher.DispatchHandler {
  readonly #outcome: Outcome;
  #controller: Dispatcher.DispatchController | undefined;
  #isSent = false;

  constructor(outcome: Outcome) {
    this.#outcome = outcome;
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.#controller = controller;
    this.#isSent = true;
    const { response } = this.#outcome;
    if (response.destroyed) controller.abort(new Error('client disconnected'));
    else response.once('close', this.#onClose);
  }

  onResponseStart(
    controller: Dispatcher.DispatchController,
    status: number,
    headers: IncomingHttpHeaders,
    statusMessage?: string,
  ): void {
    const { response, filters } = this.#outcome;
    if (status < 200) return;
    response.on('drain', () => controller.resume());
    if (statusMessage !== undefined && response.req.httpVersionMajor === 1) response.statusMessage = statusMessage;
    (response.writeHead as (status: number, headers: object) => void)(
      status,
      forwardedResponseHeaders(headers, filters),
    );
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Buffer): void {
    if (!(this.#outcome.response.write as (chunk: Buffer) => boolean)(chunk)) controller.pause();
  }

  onResponseEnd(_controller: Dispatcher.DispatchController, trailers: IncomingHttpHeaders): void {
    const { response, resolve } = this.#outcome;
    response.off('close', this.#onClose);
    if (Object.keys(trailers).length > 0) response.addTrailers(forwardedResponseHeaders(trailers));
    response.end();
    resolve();
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    const { response, reject, isRepeatable } = this.#outcome;
    response.off('close', this.#onClose);
    const { code = '' } = error as NodeJS.ErrnoException;
    const isUnsent = unconnected.has(code) || !this.#isSent;
    // A backend may close an idle keep-alive connection just as it is reused.
    const isClosed = code === 'UND_ERR_SOCKET' || code === 'ECONNRESET' || code === 'EPIPE';
    if (!response.headersSent && !response.destroyed && (isUnsent || (isRepeatable && isClosed)))
      reject(new RetriableError(error.message, { cause: error }));
    else if (/TIMEOUT/u.test(code)) reject(new ProxyError(504, 'timed out waiting for the backend', { cause: error }));
    else reject(new ProxyError(502, 'the backend closed the connection or sent an invalid response', { cause: error }));
  }

  readonly #onClose = (): void => this.#controller?.abort(new Error('client disconnected'));
}
