import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  performServerHandshake,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import { http, type Cancel, type Clock } from '@naru/component';
import { HEADER_BYTES_MAX, HEADERS_TIMEOUT_MS, KEEP_ALIVE_TIMEOUT_MS } from '../connection-limits.ts';
import { Http2Request } from './http2-request.ts';
import { Http2Response } from './http2-response.ts';

/** Upstream's limit when `--http2-max-streams-per-connection` is 0. */
const DEFAULT_STREAMS_MAX = 100;
/** The flow-control window of a request body, and the maximum frame size, as upstream. */
const STREAM_WINDOW_BYTES = 256 * 1024;
const WINDOW_BYTES_MAX = 2 ** 31 - 1;
/** What each field adds to the size of a header list (RFC 9113, 6.5.2). */
const FIELD_OVERHEAD_BYTES = 32;
/**
 * Node refuses new streams while a connection's unsent data exceeds its memory limit. Each stream therefore gets room for its
 * largest write, so that slow readers do not fail other requests.
 */
const STREAM_MEMORY_MB = 16;
/** A client that cancels streams faster gets GOAWAY. nghttp2's default of 33 per second is too low for a busy kubelet. */
const RESET_LIMIT = { streamResetBurst: 5000, streamResetRate: 500 };
/** A connection is dropped if a ping is still unanswered when the next one is due. */
const PING_INTERVAL_MS = 120_000;
/** How long a client may take to close its side after the server's last frame, as in Go's server. */
const LINGER_MS = 1000;

/** The methods that reach the handlers over HTTP/1.1. */
const methods: ReadonlySet<string> = new Set(http.METHODS.filter((each) => each !== 'CONNECT'));

interface Http2ServerOptions {
  /** Concurrent streams per connection; 0 selects the default. */
  readonly streamsMax: number;
  readonly clock: Clock;
  readonly handle: (request: IncomingMessage, response: ServerResponse) => void;
}

/** Serves the connections that have negotiated HTTP/2. The HTTP/1.1 server keeps the listeners and the TLS configuration. */
export class Http2Server {
  readonly #options: Http2ServerOptions;
  readonly #connections = new Map<Socket, Http2Connection>();
  #isClosed = false;

  constructor(options: Http2ServerOptions) {
    this.#options = options;
  }

  accept(socket: Socket): void {
    const connection = new Http2Connection(socket, this.#options);
    this.#connections.set(socket, connection);
    socket.once('close', () => this.#connections.delete(socket));
    if (this.#isClosed) connection.close();
  }

  /** Sends GOAWAY on all connections. Each closes once its open streams have ended. */
  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections.values()) connection.close();
  }

  closeAllConnections(): void {
    for (const socket of this.#connections.keys()) socket.destroy();
  }
}

class Http2Connection {
  readonly #socket: Socket;
  readonly #options: Http2ServerOptions;
  readonly #session: ServerHttp2Session;
  readonly #timers = new Map<'preface' | 'idle' | 'ping' | 'linger', Cancel>();
  #openStreams = 0;
  #idleSinceMs: number;
  #awaitsPing = false;

  constructor(socket: Socket, options: Http2ServerOptions) {
    const { clock } = options;
    this.#socket = socket;
    this.#options = options;
    this.#idleSinceMs = clock.monotonic();
    this.#session = newSession(socket, options.streamsMax || DEFAULT_STREAMS_MAX);
    // A protocol or socket error closes the streams, which is all that their handlers need to know.
    this.#session.on('error', ignore).on('stream', this.#serve.bind(this));
    const drop = (): void => void socket.destroy();
    this.#timers.set('preface', clock.after(HEADERS_TIMEOUT_MS, drop));
    this.#session.once('remoteSettings', () => this.#timers.get('preface')?.());
    this.#checkIdle();
    this.#schedulePing();
    socket.once('finish', () => this.#timers.set('linger', clock.after(LINGER_MS, drop)));
    socket.once('close', () => {
      for (const cancel of this.#timers.values()) cancel();
    });
  }

  close(): void {
    this.#session.close();
  }

  #serve(stream: ServerHttp2Stream, fields: IncomingHttpHeaders, _flags: number, rawFields: string[] = []): void {
    stream.on('error', ignore);
    if (stream.closed) return;
    this.#openStreams++;
    stream.on('close', () => {
      if (--this.#openStreams === 0) this.#idleSinceMs = this.#options.clock.monotonic();
    });
    const request = new Http2Request(this.#socket, stream, fields, rawFields);
    const response = new Http2Response(request, stream);
    if (!methods.has(request.method)) {
      response.shouldKeepAlive = false;
      response.writeHead(400, { 'content-type': 'text/plain; charset=utf-8' }).end('400 Bad Request');
      return;
    }
    if (fields.expect?.toLowerCase() === '100-continue') stream.additionalHeaders({ ':status': 100 });
    this.#options.handle(request as unknown as IncomingMessage, response as unknown as ServerResponse);
  }

  #checkIdle(): void {
    const { clock } = this.#options;
    const idleMs = this.#openStreams > 0 ? 0 : clock.monotonic() - this.#idleSinceMs;
    const isExpired = idleMs >= KEEP_ALIVE_TIMEOUT_MS;
    if (isExpired) this.close();
    // A client that has stopped reading never gets the GOAWAY.
    const cancel = isExpired
      ? clock.after(LINGER_MS, () => this.#socket.destroy())
      : clock.after(KEEP_ALIVE_TIMEOUT_MS - idleMs, () => this.#checkIdle());
    this.#timers.set('idle', cancel);
  }

  #schedulePing(): void {
    const cancel = this.#options.clock.after(PING_INTERVAL_MS, () => {
      if (this.#awaitsPing || this.#session.destroyed) {
        this.#socket.destroy();
        return;
      }
      this.#awaitsPing = true;
      this.#session.ping(() => (this.#awaitsPing = false));
      this.#schedulePing();
    });
    this.#timers.set('ping', cancel);
  }
}

function newSession(socket: Socket, streamsMax: number): ServerHttp2Session {
  const session = performServerHandshake(socket, {
    settings: {
      maxConcurrentStreams: streamsMax,
      initialWindowSize: STREAM_WINDOW_BYTES,
      maxFrameSize: STREAM_WINDOW_BYTES,
      maxHeaderListSize: HEADER_BYTES_MAX,
    },
    maxHeaderListPairs: HEADER_BYTES_MAX / FIELD_OVERHEAD_BYTES,
    maxSendHeaderBlockLength: HEADER_BYTES_MAX,
    maxSessionMemory: Math.min(streamsMax * STREAM_MEMORY_MB, 2 ** 32 - 1),
    ...RESET_LIMIT,
  });
  // The bodies of queued requests must not use up the window of the others.
  session.setLocalWindowSize(Math.min(streamsMax * STREAM_WINDOW_BYTES, WINDOW_BYTES_MAX));
  return session;
}

function ignore(): void {}
