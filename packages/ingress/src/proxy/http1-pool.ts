/**
 * HTTP/1.1 connections to an endpoint. Each carries one request at a time, and is reused only after a flawless exchange.
 *
 * The client is naru's own, because undici rejects `100 Continue` and re-encodes header bytes, and the client of `node:http` costs
 * half as much CPU again per request.
 */
import type { Socket } from 'node:net';
import { formatHead, ResponseParser, type Clock } from '@naru/component';
import {
  NoResponseError,
  type BackendConnection,
  type BackendRequest,
  type BackendStream,
  type ConnectOptions,
  type Pool,
  type ResponseHandler,
} from './backend.ts';
import type { Dialer } from './dialer.ts';
import { BACKEND_IDLE_TIMEOUT_MS, IDLE_CONNECTIONS_MAX, RESPONSE_HEAD_BYTES_MAX } from './limits.ts';

/** A connection is retired this long before the timeout of the backend's Keep-Alive header. */
const KEEP_ALIVE_MARGIN_MS = 1000;
const KEEP_ALIVE_MS_MAX = 60_000;
/** Methods whose empty body is announced, because some servers otherwise respond with 411. */
const expectsBody: ReadonlySet<string> = new Set(['POST', 'PUT', 'PATCH']);
const parserOptions = { headBytesMax: RESPONSE_HEAD_BYTES_MAX };

export class Http1Pool implements Pool {
  readonly #dialer: Dialer;
  readonly #clock: Clock;
  /** The most recently used connection is last. */
  readonly #idle: Http1Connection[] = [];

  constructor(dialer: Dialer, clock: Clock) {
    this.#dialer = dialer;
    this.#clock = clock;
  }

  get active(): number {
    return this.#dialer.size - this.#idle.length;
  }

  get isEmpty(): boolean {
    return this.#dialer.size === 0;
  }

  reuse(serverName: string): BackendConnection | undefined {
    const now = this.#clock.monotonic();
    const index = this.#idle.findLastIndex((each) => each.serverName === serverName && each.expiresAt > now);
    return index === -1 ? undefined : this.#idle.splice(index, 1)[0];
  }

  async connect(options: ConnectOptions): Promise<BackendConnection> {
    return await this.#dialer.dial(options, (socket) => new Http1Connection(socket, options.serverName, this));
  }

  sweep(): void {
    const now = this.#clock.monotonic();
    for (const connection of this.#idle.filter(({ expiresAt }) => expiresAt <= now)) connection.abort();
  }

  destroy(): void {
    this.#dialer.destroy();
  }

  keep(connection: Http1Connection, idleMs: number): void {
    connection.expiresAt = this.#clock.monotonic() + idleMs;
    if (this.#idle.push(connection) > IDLE_CONNECTIONS_MAX) this.#idle[0]?.abort();
  }

  forget(connection: Http1Connection): void {
    const index = this.#idle.indexOf(connection);
    if (index !== -1) this.#idle.splice(index, 1);
  }
}

interface InFlight {
  readonly handler: ResponseHandler;
  readonly parser: ResponseParser;
  readonly isChunked: boolean;
  isSent: boolean;
  hasResponded: boolean;
}

class Http1Connection implements BackendConnection, BackendStream {
  readonly serverName: string;
  /** The monotonic time after which the idle connection is not reused. */
  expiresAt = 0;
  readonly #socket: Socket;
  readonly #pool: Http1Pool;
  readonly #restoreWriteErrors: () => void;
  #current: InFlight | undefined;
  #wasReused = false;

  constructor(socket: Socket, serverName: string, pool: Http1Pool) {
    this.serverName = serverName;
    this.#socket = socket;
    this.#pool = pool;
    this.#restoreWriteErrors = ignoreWriteErrors(socket);
    socket.on('data', this.#onData).on('end', this.#onEnd).on('error', this.#fail).on('close', this.#onClose);
    socket.on('drain', () => this.#current?.handler.onDrain());
  }

  send(request: BackendRequest, handler: ResponseHandler): BackendStream {
    const { method, url, host, headers, bodyBytes, upgrade } = request;
    const parser = new ResponseParser(method, handler, parserOptions);
    this.#current = {
      handler,
      parser,
      isChunked: bodyBytes === undefined,
      isSent: bodyBytes === 0,
      hasResponded: false,
    };
    let start = `${method} ${url} HTTP/1.1\r\nhost: ${host}`;
    if (upgrade !== undefined) start += `\r\nconnection: upgrade\r\nupgrade: ${upgrade}`;
    if (bodyBytes === undefined) start += '\r\ntransfer-encoding: chunked';
    else if (bodyBytes > 0 || expectsBody.has(method)) start += `\r\ncontent-length: ${bodyBytes}`;
    if (this.#socket.destroyed) queueMicrotask(this.#onClose);
    else this.#socket.write(formatHead(start, headers), 'latin1');
    return this;
  }

  release(): void {
    if (!this.#socket.destroyed) this.#pool.keep(this, BACKEND_IDLE_TIMEOUT_MS);
  }

  write(chunk: Buffer): boolean {
    const socket = this.#socket;
    if (chunk.length === 0) return true;
    if (this.#current?.isChunked !== true) return socket.write(chunk);
    socket.cork();
    socket.write(`${chunk.length.toString(16)}\r\n`, 'latin1');
    socket.write(chunk);
    socket.write('\r\n', 'latin1');
    socket.uncork();
    return !socket.writableNeedDrain;
  }

  end(): void {
    if (this.#current === undefined) return;
    this.#current.isSent = true;
    if (this.#current.isChunked) this.#socket.write('0\r\n\r\n', 'latin1');
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  abort(): void {
    this.#current = undefined;
    this.#pool.forget(this);
    this.#socket.destroy();
  }

  readonly #onData = (bytes: Buffer): void => {
    const current = this.#current;
    if (current === undefined) return this.abort();
    const { handler, parser } = current;
    current.hasResponded = true;
    try {
      const used = parser.execute(bytes);
      if (this.#current !== current) return;
      if (!parser.isDone) return handler.onFlush();
      if (parser.upgrade !== undefined) return handler.onUpgrade(parser.upgrade, this.#detach(bytes.subarray(used)));
      if (parser.keepAlive && current.isSent && used === bytes.length) this.#keep(parser.keepAliveMs);
      else this.abort();
      handler.onEnd(parser.trailers);
    } catch (error) {
      this.abort();
      handler.onError(error);
    }
  };

  #keep(keepAliveMs: number | undefined): void {
    if (this.#socket.writableLength > 0) return this.abort();
    this.#current = undefined;
    this.#wasReused = true;
    this.#socket.resume();
    const idleMs = keepAliveMs === undefined ? BACKEND_IDLE_TIMEOUT_MS : keepAliveMs - KEEP_ALIVE_MARGIN_MS;
    this.#pool.keep(this, Math.min(idleMs, KEEP_ALIVE_MS_MAX));
  }

  #detach(rest: Buffer): Socket {
    const socket = this.#socket;
    this.#current = undefined;
    this.#restoreWriteErrors();
    socket.pause().off('data', this.#onData).off('end', this.#onEnd);
    if (rest.length > 0) socket.unshift(rest);
    return socket;
  }

  readonly #onEnd = (): void => {
    const current = this.#current;
    if (current?.parser.endsAtClose !== true) return this.#onClose();
    this.abort();
    try {
      current.handler.onEnd([]);
    } catch (error) {
      current.handler.onError(error);
    }
  };

  readonly #onClose = (): void => {
    if (this.#current === undefined) this.abort();
    else this.#fail(new Error('the backend closed the connection'));
  };

  readonly #fail = (cause: Error): void => {
    const current = this.#current;
    this.abort();
    current?.handler.onError(current.hasResponded ? cause : new NoResponseError({ wasReused: this.#wasReused, cause }));
  };
}

/**
 * A backend may respond and close before it has read the request body. Node destroys a socket when a write fails, which would
 * lose that response. This leaves it to the next read to report the closed connection. Returns a function that undoes it.
 */
export function ignoreWriteErrors(socket: Socket): () => void {
  const write = socket._write.bind(socket);
  const writev = socket._writev?.bind(socket);
  socket._write = (chunk, encoding, done) => write(chunk, encoding, () => done());
  socket._writev = (chunks, done) => writev?.(chunks, () => done());
  return () => void Object.assign(socket, { _write: write, _writev: writev });
}
