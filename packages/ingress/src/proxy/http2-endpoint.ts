/** Forwards requests to an endpoint over the connections of an `Http2Pool`. */
import { once } from 'node:events';
import { constants, type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { Http2Pool, type PooledConnection } from '@naru/client';
import { deferReset, type Clock, type FieldList } from '@naru/component';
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
import { toHttp2Fields, toRecord } from './headers.ts';
import { BACKEND_IDLE_TIMEOUT_MS, http2SessionLimits, RESPONSE_HEAD_BYTES_MAX, STREAMS_MAX } from './limits.ts';

export class Http2Endpoint implements Pool {
  active = 0;
  readonly #dialer: Dialer;
  readonly #clock: Clock;
  readonly #pool = new Http2Pool({
    origin: 'http://backend',
    session: { ...http2SessionLimits, settings: { enablePush: false, maxHeaderListSize: RESPONSE_HEAD_BYTES_MAX } },
    streamsMaxOf: (limit) => Math.min(limit, STREAMS_MAX),
  });
  /** The connection being opened for each server name, which concurrent requests wait for. */
  readonly #opening = new Map<string, Promise<PooledConnection>>();

  constructor(dialer: Dialer, clock: Clock) {
    this.#dialer = dialer;
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#dialer.size === 0;
  }

  reuse(serverName: string): BackendConnection | undefined {
    const connection = this.#pool.find(serverName);
    return connection && this.#reserve(connection);
  }

  async connect(options: ConnectOptions): Promise<BackendConnection> {
    const { serverName } = options;
    this.active++;
    try {
      for (let other; (other = this.#opening.get(serverName)) !== undefined;) {
        await other;
        const shared = this.reuse(serverName);
        if (shared !== undefined) return shared;
      }
      const opening = this.#dialer
        .dial(options, async (socket) => await this.#handshake(socket, serverName))
        .finally(() => this.#opening.delete(serverName));
      this.#opening.set(serverName, opening);
      return this.#reserve(await opening);
    } finally {
      this.active--;
    }
  }

  sweep(): void {
    const limit = this.#clock.monotonic() - BACKEND_IDLE_TIMEOUT_MS;
    for (const { session, socket, streams, lastUsedAt } of this.#pool.connections) {
      if (streams > 0 || lastUsedAt > limit) continue;
      // A backend that does not read keeps the socket open until the next sweep.
      if (session.destroyed) socket.destroy();
      else session.destroy();
    }
  }

  destroy(): void {
    this.#dialer.destroy();
  }

  async #handshake(socket: Socket, serverName: string): Promise<PooledConnection> {
    const connection = this.#pool.add(socket, serverName);
    await once(connection.session, 'remoteSettings');
    return connection;
  }

  #reserve(connection: PooledConnection): BackendConnection {
    const wasReused = connection.requests > 0;
    this.#pool.reserve(connection);
    this.active++;
    const release = (): void => {
      this.#pool.release(connection);
      this.active--;
      connection.lastUsedAt = this.#clock.monotonic();
    };
    const scheme = this.#dialer.isTls ? 'https' : 'http';
    const send = (request: BackendRequest, handler: ResponseHandler): BackendStream => {
      const { session, socket } = connection;
      const { bytesWritten } = socket;
      const onClose = (): void => {
        // After an invalid frame, conda-forge's Node 24.16 leaves a session open that neither reads nor writes.
        if (socket.bytesWritten === bytesWritten) session.close();
        release();
      };
      try {
        return new Http2Request(session, { request, handler, scheme, wasReused, release: onClose });
      } catch (error) {
        release();
        throw error;
      }
    };
    return { send, release };
  }
}

interface Http2RequestOptions {
  readonly request: BackendRequest;
  readonly handler: ResponseHandler;
  readonly scheme: string;
  readonly wasReused: boolean;
  /** Called when the stream has closed. */
  readonly release: () => void;
}

class Http2Request implements BackendStream {
  readonly #stream: ClientHttp2Stream;
  readonly #abort = new AbortController();
  /** Undefined after its last call. */
  #handler: ResponseHandler | undefined;
  #hasResponded = false;
  #hasEndStream = false;
  #trailers: FieldList = [];
  #error: unknown;

  constructor(session: ClientHttp2Session, { request, handler, scheme, wasReused, release }: Http2RequestOptions) {
    const { method, url, host, headers, bodyBytes = -1 } = request;
    const stream = session.request(
      {
        ...toHttp2Fields(toRecord(headers)),
        ...(bodyBytes > 0 ? { 'content-length': bodyBytes } : {}),
        ':method': method,
        ':scheme': scheme,
        ':authority': host,
        ':path': url,
      },
      { endStream: bodyBytes === 0, signal: this.#abort.signal },
    );
    this.#stream = stream;
    this.#handler = handler;
    // Node also ends the readable side of a stream that is reset. Only an end before the close stems from END_STREAM.
    const push = stream.push.bind(stream);
    stream.push = (chunk: Buffer | null) => {
      if (chunk === null && !stream.closed) this.#hasEndStream = true;
      return push(chunk);
    };
    const onHead = (_headers: unknown, flags: number, raw?: FieldList): void => this.#onHead(raw ?? [], flags);
    stream.on('headers', onHead).on('response', onHead);
    stream.on('trailers', (_trailers: unknown, _flags: number, raw?: FieldList) => (this.#trailers = raw ?? []));
    stream.on('drain', () => this.#handler?.onDrain());
    stream.on('error', (error) => (this.#error = error));
    stream.on('close', () => {
      release();
      const cause = this.#error ?? new Error('the backend reset the stream');
      this.#fail(this.#hasResponded ? cause : new NoResponseError({ wasReused, cause }));
    });
  }

  write(chunk: Buffer): boolean {
    return this.#stream.closed || this.#stream.write(chunk);
  }

  end(): void {
    // Until its reset is sent, an aborted request must not look complete.
    if (this.#handler !== undefined) this.#stream.end();
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  /** Sends RST_STREAM with CANCEL. `stream.close` would end the request body first, so that it would look complete. */
  abort(): void {
    this.#handler = undefined;
    deferReset(() => this.#abort.abort());
  }

  #onHead(raw: FieldList, flags: number): void {
    const headers: string[] = [];
    let status = 0;
    let contentLength: number | undefined;
    for (let i = 0; i < raw.length; i += 2) {
      const [name = '', value = ''] = [raw[i], raw[i + 1]];
      if (name === ':status') status = Number(value);
      else if (name === 'content-length') contentLength = Number(value);
      else headers.push(name, value);
    }
    const isLast = (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0;
    this.#hasResponded = true;
    this.#deliver((handler) => {
      handler.onHead({ status, reason: undefined, headers, contentLength });
      // A gRPC error is one HEADERS frame that ends the stream, and must reach the client as one.
      if (!isLast) handler.onFlush();
    });
    if (status < 200) return;
    this.#stream.on('data', (chunk: Buffer) => this.#deliver((handler) => handler.onData(chunk)));
    this.#stream.on('end', () => this.#onEnd());
  }

  #onEnd(): void {
    if (!this.#hasEndStream) return this.#fail(new Error('the backend reset the stream'));
    this.#deliver((handler) => handler.onEnd(this.#trailers));
    this.#handler = undefined;
    if (!this.#stream.writableFinished) this.abort();
  }

  #deliver(call: (handler: ResponseHandler) => void): void {
    try {
      if (this.#handler !== undefined) call(this.#handler);
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    const handler = this.#handler;
    if (handler === undefined) return;
    this.abort();
    handler.onError(error);
  }
}
