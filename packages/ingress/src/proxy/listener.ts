/** The HTTP and HTTPS listeners of the proxy. */
import { once } from 'node:events';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { Server as NetServer, type Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import {
  http,
  https,
  keepParsingWhilePaused,
  listen,
  onUpgrade,
  refusePlainHttp,
  sharePort,
  type Clock,
  type DynamicTls,
  type HostPort,
  type Logger,
} from '@naru/component';
import { Http2Server } from '@naru/component/http2';
import type { ConnectionLimit } from './connection-limit.ts';
import type { IngressProxy } from './ingress-proxy.ts';
import {
  CLIENT_IDLE_TIMEOUT_MS,
  DRAIN_TIMEOUT_MS,
  HEAD_TIMEOUT_MS,
  http2ClientLimits,
  PIPELINED_MAX,
} from './limits.ts';
import { terminateTls, type CertificateLookup } from './tls-termination.ts';
import { upgradeOffer } from './upgrade.ts';

/** How long a listener that hands over waits for requests on its open connections. */
export const HANDOVER_MS = 1000;

export interface ListenerOptions {
  /** A string is the path of a Unix socket for nginx or HAProxy. Its directory must keep other users out. */
  readonly address: HostPort | string;
  readonly proxy: Pick<IngressProxy, 'request' | 'upgrade'>;
  /** Makes this an HTTPS listener. */
  readonly certificateFor?: CertificateLookup | undefined;
  /** For names without a certificate, so that clients that skip verification still connect. */
  readonly defaultCertificate: DynamicTls;
  /** The `purpose` of the `listening` log line. Defaults to `http` or `https`. */
  readonly purpose?: string;
  /** Replaces the timeouts for request headers and for idle connections. */
  readonly idleTimeoutMs?: number;
  readonly reusePort?: boolean;
  readonly connectionLimit?: ConnectionLimit;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Disposal releases the port and closes tunnels at once. Requests in flight get DRAIN_TIMEOUT_MS to finish. */
export interface Listener extends AsyncDisposable {
  readonly port: number;
  /**
   * Leaves new connections to other proxies, and ends each open one after its next response. Call it before disposal, which closes
   * idle connections even if a request is on its way.
   */
  handOver?(): Promise<void>;
}

/**
 * Serves a proxy on an address, with HTTP/1.1 and HTTP/2.
 * @throws Error with the code of the failed bind, such as EADDRINUSE or EACCES.
 */
export async function openListener(options: ListenerOptions): Promise<Listener> {
  const { address, certificateFor, reusePort = false, clock, logger } = options;
  const { purpose = certificateFor === undefined ? 'http' : 'https' } = options;
  const http1 = new Http1Connections(options);
  const http2 = new Http2Server({
    ...http2ClientLimits,
    prefaceTimeoutMs: options.idleTimeoutMs ?? HEAD_TIMEOUT_MS,
    idleTimeoutMs: options.idleTimeoutMs ?? CLIENT_IDLE_TIMEOUT_MS,
    // Routes must match the value that an HTTP/1.1 backend sees.
    trimsValues: true,
    clock,
    handle: options.proxy.request,
  });
  const { server } = http1;
  if (certificateFor !== undefined) terminateTls(server, { ...options, certificateFor });
  const shared = sharePort(server, (socket) => http2.accept(socket));
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => track(sockets, socket));
  if (typeof address === 'string') await once(server.listen({ path: address, writableAll: true }), 'listening');
  const port = typeof address === 'string' ? 0 : await listen(server, address, { purpose, logger, reusePort });
  options.connectionLimit?.add(server);
  server.on('error', (error) => logger.error({ err: error, purpose }, 'failed to accept a connection'));
  const closed = new Promise((done) => server.once('close', done));
  return {
    port,
    async handOver() {
      // Closing resets the connections in the accept queue, so close right after the event loop has emptied it.
      await setImmediate();
      // The HTTP server's own method would also close idle connections.
      NetServer.prototype.close.call(server);
      http1.endKeepAlive();
      http2.close();
      const over = new AbortController();
      await Promise.race([closed, clock.sleep(HANDOVER_MS, { signal: over.signal })]).finally(() => over.abort());
    },
    async [Symbol.asyncDispose]() {
      server.close();
      shared[Symbol.dispose]();
      http1.drain();
      http2.close();
      const cancel = clock.after(DRAIN_TIMEOUT_MS, () => {
        for (const socket of sockets) socket.destroy();
      });
      await closed;
      cancel();
    },
  };
}

function track(sockets: Set<Socket>, socket: Socket): void {
  sockets.add(socket);
  socket.once('close', () => sockets.delete(socket));
}

/** A request whose Upgrade header counts only if it is offered to the backend. Node parses the others as ordinary requests. */
class Http1Request extends http.IncomingMessage {
  declare private asksForUpgrade: boolean | null;

  get upgrade(): boolean {
    return this.asksForUpgrade === true && upgradeOffer(this) !== undefined;
  }

  set upgrade(value: boolean | null) {
    this.asksForUpgrade = value;
  }
}

class Http1Connections {
  readonly server: Server;
  readonly #proxy: ListenerOptions['proxy'];
  readonly #upgraded = new Set<Socket>();
  /** The number of pipelined requests that wait on each connection. */
  readonly #waiting = new WeakMap<Socket, number>();
  #isDraining = false;

  constructor({ address, proxy, certificateFor, clock, idleTimeoutMs }: ListenerOptions) {
    this.#proxy = proxy;
    const headersTimeout = idleTimeoutMs ?? HEAD_TIMEOUT_MS;
    const options = {
      IncomingMessage: Http1Request,
      headersTimeout,
      connectionsCheckingInterval: Math.ceil(headersTimeout / 10),
      requestTimeout: 0,
      // The proxy in front also turns HTTP/1.0 and HTTP/2 requests into HTTP/1.1.
      ...(typeof address === 'string' && { requireHostHeader: false, maxHeaderSize: http2ClientLimits.headerBytesMax }),
      keepAliveTimeout: idleTimeoutMs ?? CLIENT_IDLE_TIMEOUT_MS,
    };
    const server = certificateFor === undefined ? http.createServer(options) : https.createServer(options);
    this.server = server;
    // The size limit bounds the headers. Beyond a count limit, Node would drop them silently.
    server.maxHeadersCount = 0;
    // The proxy sends 100 Continue once it has a backend for the request.
    server.on('request', this.#onRequest).on('checkContinue', this.#onRequest);
    const onUpgradeRequest = (request: IncomingMessage, socket: Socket, head: Buffer): void => {
      track(this.#upgraded, socket);
      proxy.upgrade(request, socket, head);
    };
    onUpgrade(server, onUpgradeRequest, clock);
    if (certificateFor === undefined) return;
    refusePlainHttp(this.server);
    keepParsingWhilePaused(this.server);
  }

  endKeepAlive(): void {
    this.#isDraining = true;
  }

  drain(): void {
    this.endKeepAlive();
    // Closes the connections that become idle from now on.
    this.server.keepAliveTimeout = 1;
    for (const socket of this.#upgraded) socket.destroy();
  }

  readonly #onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    if (this.#isDraining) response.shouldKeepAlive = false;
    if (response.socket !== null) return this.#proxy.request(request, response);
    // A pipelined request waits for the responses before it, so that the backend sees the requests in order.
    const { socket } = request;
    const count = (this.#waiting.get(socket) ?? 0) + 1;
    if (count > PIPELINED_MAX) return void socket.destroy();
    this.#waiting.set(socket, count);
    response.once('socket', () => {
      this.#waiting.set(socket, (this.#waiting.get(socket) ?? 1) - 1);
      process.nextTick(this.#proxy.request, request, response);
    });
  };
}
