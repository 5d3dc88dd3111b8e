/** One client request and its response, across the attempts to forward it. */
import type { ServerResponse } from 'node:http';
import { Http2Response } from '@naru/component/http2';
import type { BackendProtocol, RouteFilters, Transport } from '../plan/model/route.ts';
import { Attempt, RetriableError } from './attempt.ts';
import type { EndpointPools } from './endpoint-pools.ts';
import { forwardedRequest } from './headers.ts';
import { CLIENT_STALL_TIMEOUT_MS, LINGER_TIMEOUT_MS, TIMED_OUT_CLOSE_MS } from './limits.ts';
import { BACKEND_TIMED_OUT, ProxyError, sendReply, type ClientResponse } from './proxy-error.ts';
import { isGrpc, isRelayed, type ClientRequest } from './request-target.ts';
import { StallTimer } from './stall-timer.ts';
import { protocolWith, type TlsClient } from './tls-client.ts';

const noBytes = Buffer.alloc(0);
const noTransport: Transport = {};

export interface ExchangeOptions {
  readonly request: ClientRequest;
  readonly response: ClientResponse;
  /** The protocols to offer to the backend, if this is an upgrade request. */
  readonly upgrade: string | undefined;
  readonly pools: EndpointPools;
  readonly publicPort: number | undefined;
}

/** How a route changes and sends its requests. */
export interface Forwarding {
  readonly filters?: RouteFilters | undefined;
  readonly transport?: Transport | undefined;
}

export interface Endpoint {
  readonly protocol: BackendProtocol;
  readonly address: string;
  readonly tls: TlsClient | undefined;
}

export class Exchange {
  readonly #options: ExchangeOptions;
  readonly #timer: StallTimer;
  readonly #startedAt: number;
  #attempt: Attempt | undefined;
  #isClosed = false;
  #isAborted = false;

  constructor(options: ExchangeOptions) {
    const { clock } = options.pools;
    this.#options = options;
    this.#startedAt = clock.monotonic();
    this.#timer = new StallTimer(clock, () => this.#onStall());
    this.#timer.restart(CLIENT_STALL_TIMEOUT_MS);
  }

  get elapsedMs(): number {
    return this.#options.pools.clock.monotonic() - this.#startedAt;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether the whole response was sent. */
  get isComplete(): boolean {
    const { response } = this.#options;
    return response.statusCode === 101 || (!this.#isAborted && response.writableEnded && response.writableFinished);
  }

  /** Sends the request to an endpoint and streams the response back. @throws RetriableError, ProxyError. */
  async forward({ filters, transport = noTransport }: Forwarding, endpoint: Endpoint): Promise<void> {
    if (this.#isClosed) return;
    const { request, response, upgrade, pools, publicPort } = this.#options;
    const forwarded = forwardedRequest(request, { filters, publicPort, upgrade });
    const protocol = this.#protocolFor(protocolWith(endpoint.tls, transport.protocol ?? endpoint.protocol));
    const isTls = protocol === 'https' || protocol === 'h2';
    const { clock, timeoutMs } = pools;
    for (let mayReuse = true; !this.#isClosed; mayReuse = false) {
      const pool = pools.get(protocol, endpoint.address, endpoint.tls);
      if (pool === undefined) throw new RetriableError(503, 'too many requests in flight to an endpoint');
      const deadlineMs = this.#deadlineMs(transport);
      const timer = this.#timer;
      this.#attempt = new Attempt({ request, response, forwarded, filters, transport, clock, timeoutMs, timer });
      try {
        return await this.#attempt.run(pool, { isTls, mayReuse, deadlineMs });
      } catch (error) {
        // The backend closed an idle connection just as it was reused, so a new connection is likely to work.
        if (!mayReuse || !(error instanceof RetriableError) || !error.isStaleConnection) throw error;
      }
    }
  }

  /** Sends an error response. If the response has begun, aborts it so that the client sees it as incomplete. */
  fail({ status, message }: ProxyError): void {
    const { response } = this.#options;
    if (this.#isClosed) return;
    if (response.headersSent) return this.#abortAfterFlush();
    // After these errors, the start of the next request is unknown or far away.
    const isFatal = status === 400 || status === 408 || status === 501 || status === 505;
    if (isFatal && !(response instanceof Http2Response)) response.shouldKeepAlive = false;
    sendReply(response, { status, message });
    if (status === 408) this.#timer.restart(TIMED_OUT_CLOSE_MS);
  }

  /** Call when the response has closed, complete or not. */
  close(): void {
    const { request, pools } = this.#options;
    this.#isClosed = true;
    this.#timer.stop();
    this.#attempt?.cancel();
    if (request.httpVersionMajor === 2 || request.complete || request.socket.destroyed) return;
    const { socket } = request;
    const cancel = pools.clock.after(LINGER_TIMEOUT_MS, () => socket.destroy());
    request.once('close', cancel).resume();
  }

  abort(): void {
    const { request, response } = this.#options;
    this.#isAborted = true;
    this.#attempt?.cancel();
    if (response instanceof Http2Response) response.destroy();
    // An HTTP/1.0 body may end with the connection, so only a TCP reset tells that it is incomplete.
    else if (request.httpVersion === '1.0' && !('encrypted' in request.socket) && !isRelayed(request))
      request.socket.resetAndDestroy();
    else request.socket.destroy();
  }

  #abortAfterFlush(): void {
    const { request, response } = this.#options;
    if (response.writableEnded || request.method === 'HEAD') return this.abort();
    this.#isAborted = true;
    (response as ServerResponse).write(noBytes, () => {
      // Closing during an upload resets the connection. The client may then miss the response's head, and repeat the request.
      if (request.httpVersion === '1.1' && !request.complete) request.socket.end();
      else this.abort();
    });
  }

  #onStall(): void {
    if (this.#attempt?.timeOut() !== true) this.abort();
  }

  /** Upgrades exist only in HTTP/1.1, and gRPC only in HTTP/2. */
  #protocolFor(configured: BackendProtocol): BackendProtocol {
    const { request, upgrade } = this.#options;
    if (upgrade !== undefined) return configured === 'https' || configured === 'h2' ? 'https' : 'http';
    return configured === 'https' && isGrpc(request) ? 'h2' : configured;
  }

  /** The time that the next attempt may take; Infinity if it is unlimited. @throws ProxyError if none is left. */
  #deadlineMs({ requestTimeoutMs = 0, backendRequestTimeoutMs = 0 }: Transport): number {
    const leftMs = requestTimeoutMs === 0 ? Infinity : requestTimeoutMs - this.elapsedMs;
    if (leftMs <= 0) throw new ProxyError(504, BACKEND_TIMED_OUT);
    return Math.min(leftMs, backendRequestTimeoutMs || Infinity);
  }
}
