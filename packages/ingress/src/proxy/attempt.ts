/** Forwards one request to one endpoint, with backpressure and timeouts in both directions. */
import type { ServerResponse } from 'node:http';
import { isIP, type Socket } from 'node:net';
import { formatHead, type Cancel, type Clock, type FieldList, type ResponseHead } from '@naru/component';
import { Http2Response } from '@naru/component/http2';
import { normalizeHost } from '../plan/model/normal-url.ts';
import type { RouteFilters, Throttle, Transport } from '../plan/model/route.ts';
import {
  NoResponseError,
  type BackendConnection,
  type BackendRequest,
  type BackendStream,
  type Pool,
  type ResponseHandler,
} from './backend.ts';
import { endToEndFields, forwardedResponseHeaders, toRecord } from './headers.ts';
import { CLIENT_STALL_TIMEOUT_MS, CONNECT_TIMEOUT_MS, EARLY_HINTS_MAX, TUNNEL_IDLE_TIMEOUT_MS } from './limits.ts';
import { BACKEND_FAILED, BACKEND_TIMED_OUT, CONNECT_FAILED, ProxyError, type ClientResponse } from './proxy-error.ts';
import { isGrpc, isRelayed, type ClientRequest } from './request-target.ts';
import type { StallTimer } from './stall-timer.ts';
import { tunnel, wasOffered } from './upgrade.ts';

/** Idempotent methods, which are safe to retry. */
const idempotent: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS', 'PUT', 'DELETE', 'TRACE']);
const noBytes = Buffer.alloc(0);
/** How much a throttled response may catch up after a late timer or a silent backend. */
const THROTTLE_SLACK_MS = 100;

/** The request was never sent or is safe to repeat, so it can be retried on another endpoint. "of Service …" completes its message. */
export class RetriableError extends ProxyError {
  override readonly name = 'RetriableError';

  get isStaleConnection(): boolean {
    return this.cause instanceof NoResponseError && this.cause.wasReused;
  }
}

interface AttemptOptions {
  readonly request: ClientRequest;
  readonly response: ClientResponse;
  readonly forwarded: BackendRequest;
  readonly filters: RouteFilters | undefined;
  readonly transport: Transport;
  readonly clock: Clock;
  /** The default read and send timeout. */
  readonly timeoutMs: number;
  /** The exchange's timer, which calls `timeOut`. */
  readonly timer: StallTimer;
}

interface RunOptions {
  readonly isTls: boolean;
  readonly mayReuse: boolean;
  /** The time limit of the whole attempt, or Infinity. */
  readonly deadlineMs: number;
}

/** The waiting states of an attempt. Each has its own timeout. */
type Wait = 'client-read' | 'backend-read' | 'request-body' | 'response';

export class Attempt implements ResponseHandler {
  readonly #options: AttemptOptions;
  readonly #outcome = Promise.withResolvers<void>();
  #stream: BackendStream | undefined;
  #cancelDeadline: Cancel | undefined;
  #isDone = false;
  #isUploading = false;
  #uploadedBytes = 0;
  #isBackendBlocked = false;
  #isClientBlocked = false;
  #hasHead = false;
  /** Whether the response head is waiting to be sent together with the first part of the body. */
  #isHeadBuffered = false;
  #earlyHints = 0;
  /** The bytes of a throttled response body so far, and the time at which the rate allows more. */
  #throttled: { bytes: number; readyAtMs: number } | undefined;
  /** Set while a throttled response is paused. */
  #cancelPause: Cancel | undefined;

  constructor(options: AttemptOptions) {
    this.#options = options;
  }

  /** Resolves when the response has been handed over or the client has gone. @throws RetriableError, ProxyError. */
  run(pool: Pool, { isTls, mayReuse, deadlineMs }: RunOptions): Promise<void> {
    const { forwarded, transport, clock, timer } = this.#options;
    if (this.#isTooLarge(forwarded.bodyBytes ?? 0)) throw tooLarge();
    if (deadlineMs < Infinity) this.#cancelDeadline = clock.after(deadlineMs, () => this.#settle(timedOut()));
    const serverName = isTls ? serverNameOf(forwarded.host) : '';
    const open = mayReuse ? pool.reuse(serverName) : undefined;
    if (open === undefined) {
      timer.restart(0);
      pool.connect({ serverName, timeoutMs: transport.connectTimeoutMs ?? CONNECT_TIMEOUT_MS }).then(
        (connection) => this.#send(connection),
        (cause: unknown) => this.#settle(new RetriableError(502, CONNECT_FAILED, { cause })),
      );
    } else this.#send(open);
    return this.#outcome.promise;
  }

  /** Stops the attempt because the client has gone. */
  cancel(): void {
    this.#stream?.abort();
    this.#settle();
  }

  /** Fails the attempt because it has stalled. Returns false if the client is not reading, so that no error can be sent. */
  timeOut(): boolean {
    const wait = this.#wait();
    if (this.#isDone || wait === 'client-read') return false;
    this.#settle(wait === 'request-body' ? new ProxyError(408, 'timed out waiting for the request body') : timedOut());
    return true;
  }

  onHead(head: ResponseHead): void {
    if (this.#isDone) return;
    const { response, filters } = this.#options;
    const { status, reason, contentLength } = head;
    if (status < 200) return this.#onInformational(head);
    const headers = forwardedResponseHeaders(head.headers, response, filters);
    // Content-Length must come last: after it, node:http re-encodes the bytes of a Content-Disposition header.
    if (contentLength !== undefined && status !== 204) headers['content-length'] = String(contentLength);
    response.writeHead(status, reason, headers);
    this.#isHeadBuffered = true;
    this.#hasHead = true;
    this.#progress();
  }

  onData(chunk: Buffer): void {
    if (this.#isDone) return;
    const response = this.#options.response as ServerResponse;
    this.#isHeadBuffered = false;
    if (!response.write(chunk) && !this.#isClientBlocked) {
      this.#isClientBlocked = true;
      this.#stream?.pause();
      response.once('drain', () => {
        this.#isClientBlocked = false;
        this.#resume();
      });
    }
    const { throttle } = this.#options.transport;
    if (throttle !== undefined) this.#throttle(throttle, chunk.length);
    this.#progress();
  }

  onFlush(): void {
    // `flushHeaders` would encode the headers as UTF-8.
    if (this.#isHeadBuffered) this.onData(noBytes);
  }

  onEnd(trailers: FieldList): void {
    if (this.#isDone) return;
    const { response } = this.#options;
    this.#stream = undefined;
    if (trailers.length > 0) response.addTrailers(endToEndFields(trailers));
    response.end();
    this.#settle();
  }

  onUpgrade(head: ResponseHead, backend: Socket): void {
    const { request, response, forwarded, filters, transport, clock, timer } = this.#options;
    const chosen = [toRecord(head.headers)['upgrade'] ?? []].flat();
    if (forwarded.upgrade === undefined || !wasOffered(chosen, forwarded.upgrade))
      throw new Error('the backend switched to a protocol that was not offered');
    const headers = {
      ...forwardedResponseHeaders(head.headers, response, filters),
      connection: 'upgrade',
      upgrade: chosen,
    };
    const fields = Object.entries(headers).flatMap(([name, values]) => [values].flat().flatMap((each) => [name, each]));
    const client = request.socket;
    response.statusCode = 101;
    client.write(formatHead(`HTTP/1.1 101 ${head.reason}`, fields), 'latin1');
    this.#stream = undefined;
    this.#settle();
    timer.stop();
    tunnel([client, backend], { clock, idleTimeoutMs: transport.readTimeoutMs ?? TUNNEL_IDLE_TIMEOUT_MS });
  }

  onDrain(): void {
    this.#isBackendBlocked = false;
    if (this.#isUploading) this.#options.request.resume();
    this.#progress();
  }

  onError(cause: unknown): void {
    const { method, bodyBytes } = this.#options.forwarded;
    const isRepeatable = cause instanceof NoResponseError && bodyBytes === 0 && idempotent.has(method);
    this.#stream = undefined;
    if (cause instanceof ProxyError) this.#settle(cause);
    else if (isRepeatable) this.#settle(new RetriableError(502, 'no response from an endpoint', { cause }));
    else this.#settle(new ProxyError(502, BACKEND_FAILED, { cause }));
  }

  /** Pauses the backend until the bytes that were sent are within the rate. */
  #throttle({ bytesPerSecond, afterBytes }: Throttle, chunkBytes: number): void {
    const { clock } = this.#options;
    const nowMs = clock.monotonic();
    const state = (this.#throttled ??= { bytes: 0, readyAtMs: nowMs });
    state.bytes += chunkBytes;
    const countedBytes = Math.min(chunkBytes, state.bytes - afterBytes);
    if (countedBytes <= 0) return;
    state.readyAtMs = Math.max(state.readyAtMs, nowMs - THROTTLE_SLACK_MS) + (1000 * countedBytes) / bytesPerSecond;
    if (state.readyAtMs <= nowMs) return;
    this.#stream?.pause();
    this.#cancelPause?.();
    this.#cancelPause = clock.after(state.readyAtMs - nowMs, () => {
      this.#cancelPause = undefined;
      this.#resume();
    });
  }

  #resume(): void {
    if (!this.#isClientBlocked && this.#cancelPause === undefined) this.#stream?.resume();
    this.#progress();
  }

  #send(connection: BackendConnection): void {
    if (this.#isDone) return connection.release();
    const { request, response, forwarded } = this.#options;
    try {
      this.#stream = connection.send(forwarded, this);
      if (forwarded.bodyBytes !== 0) {
        if (request.headers.expect !== undefined && request.httpVersion !== '1.0') response.writeContinue();
        this.#isUploading = true;
        request.on('data', (chunk: Buffer) => this.#upload(chunk)).on('end', () => this.#endUpload());
      }
      this.#progress();
    } catch (cause) {
      this.#settle(new ProxyError(502, BACKEND_FAILED, { cause }));
    }
  }

  #upload(chunk: Buffer): void {
    if (this.#stream === undefined) return;
    this.#uploadedBytes += chunk.length;
    if (this.#isTooLarge(this.#uploadedBytes)) return this.#settle(tooLarge());
    if (!this.#stream.write(chunk)) {
      this.#isBackendBlocked = true;
      this.#options.request.pause();
    }
    // A backend may respond as soon as it has the announced bytes, before the request's `end` event.
    if (this.#uploadedBytes === this.#options.forwarded.bodyBytes) this.#endUpload();
    else this.#progress();
  }

  #endUpload(): void {
    const { request } = this.#options;
    if (!this.#isUploading) return;
    this.#isUploading = false;
    this.#isBackendBlocked = false;
    request.resume();
    this.#stream?.end();
    this.#progress();
  }

  /** Only HTTP/2 clients get Early Hints, because many HTTP/1.1 clients take them for the final response. So does nginx in HTTP/2. */
  #onInformational({ status, headers }: ResponseHead): void {
    const { request, response } = this.#options;
    if (isRelayed(request)) return;
    if (status === 103 && response instanceof Http2Response && this.#earlyHints++ < EARLY_HINTS_MAX)
      response.writeInformational(status, endToEndFields(headers));
  }

  #isTooLarge(bytes: number): boolean {
    return bytes > (this.#options.transport.bodyBytesMax || Infinity);
  }

  #wait(): Wait {
    if (this.#isClientBlocked) return 'client-read';
    if (this.#isBackendBlocked) return 'backend-read';
    // In a full-duplex exchange, either side may be the next to send.
    const isDuplex = this.#hasHead || (this.#isUploading && isGrpc(this.#options.request));
    return this.#isUploading && !isDuplex ? 'request-body' : 'response';
  }

  #progress(): void {
    if (this.#isDone) return;
    const { transport, timeoutMs, timer } = this.#options;
    const wait = this.#wait();
    if (wait === 'response' && this.#cancelPause !== undefined) timer.restart(0);
    else if (wait === 'response') timer.restart(transport.readTimeoutMs ?? timeoutMs);
    else if (wait === 'backend-read') timer.restart(transport.sendTimeoutMs ?? timeoutMs);
    else timer.restart(CLIENT_STALL_TIMEOUT_MS);
  }

  #settle(error?: ProxyError): void {
    const stream = this.#stream;
    this.#stream = undefined;
    if (this.#isDone) return;
    const { request, timer } = this.#options;
    this.#isDone = true;
    this.#cancelDeadline?.();
    this.#cancelPause?.();
    timer.restart(CLIENT_STALL_TIMEOUT_MS);
    // The rest of the body is discarded.
    if (this.#isUploading) request.resume();
    if (error === undefined) return this.#outcome.resolve();
    stream?.abort();
    this.#outcome.reject(error);
  }
}

const timedOut = (): ProxyError => new ProxyError(504, BACKEND_TIMED_OUT);
const tooLarge = (): ProxyError => new ProxyError(413, 'the request body is too large');

/** The TLS server name for a Host header; empty for an IP address. */
export function serverNameOf(host: string): string {
  const name = normalizeHost(host);
  return name.startsWith('[') || isIP(name) !== 0 ? '' : name;
}
