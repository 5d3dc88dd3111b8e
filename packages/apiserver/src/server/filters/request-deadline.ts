/** The timeout for requests that are not long-running (`--request-timeout`, `?timeout=`). */
import { newBadRequest, newStatusError } from '@naru/api';
import { parseDuration, startTimeout, type Clock, type Logger } from '@naru/component';
import type { HttpResponse } from '@naru/component/http2';
import { writeError } from '../api-responder.ts';

interface RequestDeadlineOptions {
  readonly requestTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Starts the request timeout. On expiry the client gets a 504, or the response is aborted if it has begun. The handler
 * may keep running, but its result is discarded.
 * @throws StatusError BadRequest for an invalid `timeout` parameter.
 */
export function beginDeadline(
  response: HttpResponse,
  request: { readonly path: string; readonly query: URLSearchParams; readonly onExpired: () => void },
  { requestTimeoutMs, clock, logger }: RequestDeadlineOptions,
): void {
  const { path, query, onExpired } = request;
  const expire = (): void => {
    if (!response.writableFinished) onExpired();
    if (response.headersSent) {
      if (!response.writableFinished) response.destroy();
      return;
    }
    if (response.req.httpVersionMajor === 1) response.setHeader('connection', 'close');
    const message = 'Timeout: request did not complete within the allotted timeout';
    writeError(response, newStatusError('Timeout', message, {}), { logger, path });
  };
  const wantedMs = timeoutOf(query) ?? Infinity;
  // A client's own timeout is in real time, since the client gives up then.
  const cancel =
    wantedMs <= requestTimeoutMs ? clock.after(wantedMs, expire) : startTimeout(requestTimeoutMs, expire, clock);
  response.once('close', cancel);
}

/** Parses `?timeout=30s` into milliseconds. Returns undefined if it is absent or 0. */
function timeoutOf(query: URLSearchParams): number | undefined {
  const text = query.get('timeout') ?? '';
  if (text === '') return undefined;
  const timeout = parseDuration(text);
  if (timeout === undefined || timeout < 0)
    throw newBadRequest(
      `invalid timeout specified in the request URL - time: invalid duration ${JSON.stringify(text)}`,
    );
  return timeout === 0 ? undefined : timeout;
}
