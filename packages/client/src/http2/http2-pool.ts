import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { Dispatcher, errors, Pool, type buildConnector } from 'undici';
import type { Connectors } from '../connector.ts';
import { Http2Connection } from './http2-connection.ts';
import { Http2Exchange } from './http2-exchange.ts';

/**
 * The total size of the request bodies in flight over HTTP/2. A request that would exceed it uses HTTP/1.1. node:http2 may stop
 * reading while a write is pending, so two Node processes could deadlock if both filled their socket buffers.
 */
const BODY_BYTES_MAX = 96 * 1024;
/** A request with a longer URL and headers uses HTTP/1.1, because nghttp2 limits them to 64 KiB. */
const HEAD_LENGTH_MAX = 32 * 1024;
/** A request that was refused this often uses HTTP/1.1. An API server takes one unauthenticated request per HTTP/2 connection. */
const SENDS_MAX = 2;
/** The waiting requests fail if this many connections in a row get a GOAWAY before their first request. */
const UNUSED_CONNECTIONS_MAX = 3;

export interface Http2PoolOptions {
  readonly connectors: Connectors;
  /** Concurrent requests per protocol; further ones queue. Null means no limit. */
  readonly requestsMax: number | null;
  readonly silenceTimeoutMs: number;
}

/**
 * The connections to one HTTPS origin. Requests share an HTTP/2 connection, and another is opened at the server's stream limit.
 * If the server does not negotiate HTTP/2, an HTTP/1.1 pool is used until all of its connections have closed, as they do when
 * the server is upgraded.
 */
export class Http2Pool extends Dispatcher {
  readonly #url: URL;
  readonly #options: Http2PoolOptions;
  readonly #http1: Pool;
  readonly #connections = new Set<Http2Connection>();
  readonly #waiting = new Set<Http2Exchange>();
  readonly #sent = new Set<Http2Exchange>();
  #dial: Duplex | undefined;
  #unusedConnections = 0;
  #lacksHttp2 = false;
  /** The connection that negotiated HTTP/1.1, until that pool takes it. */
  #spare: Socket | undefined;
  #isDestroyed = false;
  #onIdle: (() => void) | undefined;

  constructor(origin: string | URL, options: Http2PoolOptions) {
    super();
    this.#url = new URL(origin);
    this.#options = options;
    const connect: buildConnector.connector = (target, callback) => {
      const spare = this.#spare;
      this.#spare = undefined;
      if (spare === undefined) return options.connectors.http1(target, callback);
      queueMicrotask(() => callback(null, spare));
      return spare;
    };
    this.#http1 = new Pool(origin, { connect, connections: options.requestsMax, allowH2: false });
    this.#http1.on('disconnect', () => {
      if (this.#http1.stats.connected === 0) this.#lacksHttp2 = false;
    });
  }

  override dispatch(request: Dispatcher.DispatchOptions, handler: Dispatcher.DispatchHandler): boolean {
    // A destroyed HTTP/1.1 pool fails the request.
    if (this.#lacksHttp2 || this.#isDestroyed || headLengthOf(request) > HEAD_LENGTH_MAX)
      return this.#http1.dispatch(request, handler);
    const exchange: Http2Exchange = new Http2Exchange(request, handler, () => this.#forget(exchange));
    this.#waiting.add(exchange);
    handler.onRequestStart?.(exchange, undefined);
    this.#sendWaiting();
    return true;
  }

  /** Waits for the requests in flight, and closes the connections. */
  override async close(): Promise<void> {
    if (this.#waiting.size + this.#sent.size > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    await this.#http1.close();
    await this.destroy();
  }

  override async destroy(): Promise<void> {
    this.#isDestroyed = true;
    for (const exchange of [...this.#waiting, ...this.#sent]) exchange.abort(new errors.ClientDestroyedError());
    this.#dial?.destroy();
    // This may run inside a callback of a session, which must return before the session's socket is destroyed.
    if (this.#connections.size > 0) await new Promise(setImmediate);
    for (const connection of this.#connections) connection.destroy();
    await this.#http1.destroy();
  }

  #forget(exchange: Http2Exchange): void {
    this.#waiting.delete(exchange);
    this.#sent.delete(exchange);
    if (this.#waiting.size + this.#sent.size === 0) this.#onIdle?.();
  }

  #sendWaiting(): void {
    for (const exchange of this.#waiting) {
      if (this.#sent.size >= (this.#options.requestsMax ?? Infinity)) return;
      const bodyBytes = this.#sent.values().reduce((sum, each) => sum + each.bodyBytes, exchange.bodyBytes);
      if (bodyBytes > BODY_BYTES_MAX || exchange.sends >= SENDS_MAX) {
        exchange.handOver(this.#http1);
        continue;
      }
      const connection = this.#connections.values().find((each) => each.hasCapacity);
      if (connection === undefined) return this.#connect();
      this.#waiting.delete(exchange);
      this.#sent.add(exchange);
      this.#unusedConnections = 0;
      try {
        connection.send(exchange, () => {
          this.#sent.delete(exchange);
          this.#waiting.add(exchange);
        });
      } catch (error) {
        exchange.abort(error as Error);
      }
    }
  }

  #failWaiting(reason: Error): void {
    this.#unusedConnections = 0;
    for (const exchange of this.#waiting) exchange.abort(reason);
  }

  #connect(): void {
    if (this.#dial !== undefined || this.#connections.values().some((each) => each.isStarting)) return;
    if (this.#unusedConnections >= UNUSED_CONNECTIONS_MAX)
      return this.#failWaiting(new errors.SocketError('the server closes new connections with GOAWAY'));
    const { host, hostname, protocol, port } = this.#url;
    const target = { host, hostname: hostname.replace(/^\[(.*)\]$/u, '$1'), protocol, port };
    this.#dial = this.#options.connectors.negotiating(target, (error, socket) => {
      this.#dial = undefined;
      if (error !== null) this.#failWaiting(error);
      else if (this.#isDestroyed) socket.destroy();
      else if ((socket as TLSSocket).alpnProtocol === 'h2') this.#add(socket);
      else this.#fallBack(socket);
    });
  }

  #add(socket: Socket): void {
    const connection: Http2Connection = new Http2Connection(this.#url.origin, socket, {
      silenceTimeoutMs: this.#options.silenceTimeoutMs,
      onCapacity: () => this.#sendWaiting(),
      onClose: (reason) => {
        this.#connections.delete(connection);
        if (connection.isStarting) this.#failWaiting(reason);
      },
    });
    this.#connections.add(connection);
    this.#unusedConnections++;
  }

  #fallBack(socket: Socket): void {
    this.#lacksHttp2 = true;
    this.#spare = socket;
    for (const exchange of this.#waiting) exchange.handOver(this.#http1);
    setImmediate(() => {
      this.#spare?.destroy();
      this.#spare = undefined;
    });
  }
}

function headLengthOf({ path, headers }: Dispatcher.DispatchOptions): number {
  return Object.values(headers ?? {}).reduce<number>((sum, value) => sum + String(value).length, path.length);
}
