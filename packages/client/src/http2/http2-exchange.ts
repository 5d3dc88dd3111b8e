import { constants, type ClientHttp2Session, type ClientHttp2Stream, type OutgoingHttpHeaders } from 'node:http2';
import { deferReset, startTimeout, type Cancel } from '@naru/component';
import { errors, type Dispatcher } from 'undici';

/** One request and its response. The handler gets exactly one of `onResponseEnd` and `onResponseError`. */
export class Http2Exchange implements Dispatcher.DispatchController {
  readonly bodyBytes: number;
  /** The number of streams opened for the request. */
  sends = 0;
  aborted = false;
  paused = false;
  reason: Error | null = null;
  readonly #request: Dispatcher.DispatchOptions;
  readonly #handler: Dispatcher.DispatchHandler;
  readonly #onSettled: () => void;
  #stream: ClientHttp2Stream | undefined;
  #cancelHeadersTimeout: Cancel | undefined;
  #bodyTimer: NodeJS.Timeout | undefined;
  #isSettled = false;

  /** The request's headers must be an object, and its body a string or null. */
  constructor(request: Dispatcher.DispatchOptions, handler: Dispatcher.DispatchHandler, onSettled: () => void) {
    this.bodyBytes = typeof request.body === 'string' ? Buffer.byteLength(request.body) : 0;
    this.#request = request;
    this.#handler = handler;
    this.#onSettled = onSettled;
  }

  /** Opens a stream. `onRefused` is called if the server has not processed it, so that resending is safe (RFC 9113, 8.7). */
  send(session: ClientHttp2Session, onRefused: () => void): ClientHttp2Stream {
    const { method, path, headers, body, headersTimeout, bodyTimeout } = this.#request;
    const fields: OutgoingHttpHeaders = { ':method': method, ':path': path, ...(headers as OutgoingHttpHeaders) };
    const hasBody = typeof body === 'string';
    if (hasBody) fields['content-length'] = this.bodyBytes;
    const stream = session.request(fields, { endStream: !hasBody });
    this.#stream = stream;
    this.sends++;
    if (typeof headersTimeout === 'number' && headersTimeout > 0)
      this.#cancelHeadersTimeout = startTimeout(headersTimeout, () => this.abort(new errors.HeadersTimeoutError()));
    let hasResponse = false;
    let failure: Error | undefined;
    stream.on('response', (response) => {
      if (this.#isSettled) return;
      hasResponse = true;
      this.#startBodyTimeout(bodyTimeout);
      this.#handler.onResponseStart?.(this, response[':status'] ?? 0, response, '');
      stream.on('data', (chunk: Buffer) => {
        if (this.#isSettled) return;
        this.#bodyTimer?.refresh();
        this.#handler.onResponseData?.(this, chunk);
      });
    });
    stream.on('end', () => {
      // A lost connection also ends the stream.
      if (!hasResponse || stream.destroyed || stream.rstCode !== constants.NGHTTP2_NO_ERROR)
        deferReset(() => stream.destroy());
      else if (this.#settle()) this.#handler.onResponseEnd?.(this, {});
    });
    stream.on('error', (error: Error) => (failure = error));
    stream.on('close', () => {
      if (this.#isSettled) return;
      this.#cancelTimeouts();
      if (!hasResponse && stream.rstCode === constants.NGHTTP2_REFUSED_STREAM) onRefused();
      else this.abort(failure ?? new errors.SocketError('other side closed'));
    });
    if (hasBody) stream.end(body);
    return stream;
  }

  /** Leaves an unsent request to another dispatcher. */
  handOver(dispatcher: Dispatcher): void {
    if (this.#settle()) dispatcher.dispatch(this.#request, this.#handler);
  }

  abort(reason: Error): void {
    if (!this.#settle()) return;
    this.aborted = true;
    this.reason = reason;
    deferReset(() => {
      this.#stream?.close(constants.NGHTTP2_CANCEL);
      this.#stream?.destroy();
    });
    this.#handler.onResponseError?.(this, reason);
  }

  pause(): void {
    this.paused = true;
    this.#stream?.pause();
  }

  resume(): void {
    if (!this.paused) return;
    this.paused = false;
    this.#bodyTimer?.refresh();
    this.#stream?.resume();
  }

  #cancelTimeouts(): void {
    this.#cancelHeadersTimeout?.();
    clearTimeout(this.#bodyTimer);
    this.#bodyTimer = undefined;
  }

  /** A plain timer, because every idle watch has one, and a watch that times out only reconnects. */
  #startBodyTimeout(timeoutMs: number | null | undefined): void {
    this.#cancelTimeouts();
    if (typeof timeoutMs !== 'number' || timeoutMs === 0) return;
    const expire = (): void => {
      if (!this.paused) this.abort(new errors.BodyTimeoutError());
    };
    this.#bodyTimer = setTimeout(expire, Math.min(timeoutMs, 2 ** 31 - 1)).unref();
  }

  /** @returns false if the exchange had ended before */
  #settle(): boolean {
    if (this.#isSettled) return false;
    this.#isSettled = true;
    this.#cancelTimeouts();
    this.#onSettled();
    return true;
  }
}
