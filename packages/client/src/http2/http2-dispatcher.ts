import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { Dispatcher, errors, Pool, type buildConnector } from 'undici';
import type { Connectors } from '../connector.ts';
import { Http2Exchange } from './http2-exchange.ts';
import { Http2Pool, type PooledConnection } from './http2-pool.ts';

/**
 * The total size of the request bodies in flight over HTTP/2. node:http2 may stop reading while a write is pending, so two Node
 * processes could deadlock if both filled their socket buffers.
 */
const BODY_BYTES_MAX = 96 * 1024;
/** A request with a body up to this size waits until it fits. Over HTTP/1.1, a backlog would open a connection per request. */
const SMALL_BODY_BYTES = 3 * 1024;
/** A larger body uses HTTP/1.1 if the total would exceed this, so that a slow request leaves room for the small ones. */
const LARGE_BODIES_BYTES_MAX = 64 * 1024;
/** A request with a longer URL and headers uses HTTP/1.1, because nghttp2 limits them to 64 KiB. */
const HEAD_LENGTH_MAX = 32 * 1024;
/** A request that was refused this often uses HTTP/1.1. An API server takes one unauthenticated request per HTTP/2 connection. */
const SENDS_MAX = 2;
/** The waiting requests fail if this many connections in a row get a GOAWAY before their first request. */
const UNUSED_CONNECTIONS_MAX = 3;
/** How much of a response is buffered while its consumer does not read. Both windows are those of Go's client. */
const STREAM_WINDOW_BYTES = 4 * 1024 * 1024;
const CONNECTION_WINDOW_BYTES = 1024 * 1024 * 1024;
/** Node's default of 128 is too low for a response with many warnings. */
const HEADER_FIELDS_MAX = 2048;
/**
 * Silence is counted in checks, so that a pause of this process is not held against the server. A silent server is pinged after
 * half of them.
 */
const SILENT_CHECKS_MAX = 6;

export interface Http2DispatcherOptions {
  readonly connectors: Connectors;
  /** Concurrent requests per protocol; further ones queue. Null means no limit. */
  readonly requestsMax: number | null;
  /** A connection is dropped after it has been silent for this long, despite a ping. */
  readonly silenceTimeoutMs: number;
}

/**
 * The connections to one HTTPS origin. Requests share an HTTP/2 connection, and another is opened at the server's stream limit.
 * If the server does not negotiate HTTP/2, an HTTP/1.1 pool is used until all of its connections have closed, as they do when
 * the server is upgraded. A connection keeps the process alive only while it is in use.
 */
export class Http2Dispatcher extends Dispatcher {
  readonly #url: URL;
  readonly #options: Http2DispatcherOptions;
  readonly #http1: Pool;
  readonly #http2: Http2Pool;
  readonly #waiting = new Set<Http2Exchange>();
  readonly #sent = new Set<Http2Exchange>();
  #sentBodyBytes = 0;
  #dial: Duplex | undefined;
  #unusedConnections = 0;
  #lacksHttp2 = false;
  /** The connection that negotiated HTTP/1.1, until that pool takes it. */
  #spare: Socket | undefined;
  #isDestroyed = false;
  #onIdle: (() => void) | undefined;

  constructor(origin: string | URL, options: Http2DispatcherOptions) {
    super();
    this.#url = new URL(origin);
    this.#options = options;
    this.#http2 = new Http2Pool({
      origin: this.#url.origin,
      session: {
        settings: { enablePush: false, initialWindowSize: STREAM_WINDOW_BYTES },
        maxHeaderListPairs: HEADER_FIELDS_MAX,
        maxSessionMemory: CONNECTION_WINDOW_BYTES / 2 ** 20,
      },
      // With a limit of 0, a request waits in the session until its timeout. Otherwise it would open connections without end.
      streamsMaxOf: (limit) => Math.max(limit, 1),
    });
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
    if (this.#http2.connections.size > 0) await new Promise(setImmediate);
    for (const connection of this.#http2.connections) destroyConnection(connection);
    await this.#http1.destroy();
  }

  #forget(exchange: Http2Exchange): void {
    this.#waiting.delete(exchange);
    this.#removeSent(exchange);
    if (this.#waiting.size + this.#sent.size === 0) this.#onIdle?.();
  }

  #removeSent(exchange: Http2Exchange): void {
    if (this.#sent.delete(exchange)) this.#sentBodyBytes -= exchange.bodyBytes;
  }

  #sendWaiting(): void {
    for (const exchange of this.#waiting) {
      if (this.#sent.size >= (this.#options.requestsMax ?? Infinity)) return;
      const bodyBytes = this.#sentBodyBytes + exchange.bodyBytes;
      const isTooLarge = exchange.bodyBytes > SMALL_BODY_BYTES && bodyBytes > LARGE_BODIES_BYTES_MAX;
      if (isTooLarge || exchange.sends >= SENDS_MAX) {
        exchange.handOver(this.#http1);
        continue;
      }
      if (bodyBytes > BODY_BYTES_MAX) return;
      const connection = this.#http2.find();
      if (connection === undefined) return this.#connect();
      this.#waiting.delete(exchange);
      this.#sent.add(exchange);
      this.#sentBodyBytes = bodyBytes;
      this.#unusedConnections = 0;
      try {
        const stream = exchange.send(connection.session, () => {
          this.#removeSent(exchange);
          this.#waiting.add(exchange);
        });
        if (connection.streams === 0) connection.socket.ref();
        this.#http2.reserve(connection);
        stream.on('close', () => {
          this.#http2.release(connection);
          this.#offerCapacity(connection);
        });
      } catch (error) {
        exchange.abort(error as Error);
      }
    }
  }

  #offerCapacity(connection: PooledConnection): void {
    this.#sendWaiting();
    if (connection.streams === 0) connection.socket.unref();
  }

  #failWaiting(reason: Error): void {
    this.#unusedConnections = 0;
    for (const exchange of this.#waiting) exchange.abort(reason);
  }

  #connect(): void {
    if (this.#dial !== undefined || this.#http2.connections.values().some(isStarting)) return;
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
    const connection = this.#http2.add(socket);
    const { session } = connection;
    this.#unusedConnections++;
    session.once('connect', () => {
      if (!session.destroyed) session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
    });
    session.on('remoteSettings', () => this.#offerCapacity(connection));
    let failure: Error | undefined;
    watchSilence(connection, this.#options.silenceTimeoutMs, (reason) => {
      failure ??= reason;
      destroyConnection(connection, reason);
    });
    socket.on('error', (error) => (failure ??= error));
    socket.once('close', () => {
      if (isStarting(connection)) this.#failWaiting(failure ?? new errors.SocketError('other side closed'));
    });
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

const isStarting = ({ streamsMax }: PooledConnection): boolean => streamsMax === undefined;

/** Fails the open streams with `reason`. */
function destroyConnection({ session, socket }: PooledConnection, reason?: Error): void {
  session.destroy(reason);
  socket.destroy();
}

function watchSilence(connection: PooledConnection, timeoutMs: number, onLost: (reason: Error) => void): void {
  const { session, socket } = connection;
  let bytesRead = 0;
  let silentChecks = 0;
  const timer = setInterval(() => {
    // Node cannot ping after GOAWAY. The remaining streams have their own timeouts.
    const isDraining = session.closed && connection.streams > 0;
    silentChecks = socket.bytesRead === bytesRead && !isDraining ? silentChecks + 1 : 1;
    bytesRead = socket.bytesRead;
    if (silentChecks >= SILENT_CHECKS_MAX) onLost(new errors.SocketError('http2: client connection lost'));
    else if (silentChecks === SILENT_CHECKS_MAX / 2 + 1 && !session.destroyed) session.ping(() => {});
  }, timeoutMs / SILENT_CHECKS_MAX).unref();
  socket.once('close', () => clearInterval(timer));
}

function headLengthOf({ path, headers }: Dispatcher.DispatchOptions): number {
  return Object.values(headers ?? {}).reduce<number>((sum, value) => sum + String(value).length, path.length);
}
