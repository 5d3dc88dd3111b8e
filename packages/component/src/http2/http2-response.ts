import type { OutgoingHttpHeader, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { Stream, type Writable } from 'node:stream';
import { http } from '../http/http.ts';
import type { Header } from './hpack-decoder.ts';
import { encodeHeaders } from './hpack-encoder.ts';
import type { Http2Request, HttpRequest } from './http2-request.ts';
import type { Http2Stream } from './http2-stream.ts';
import { connectionHeaders } from './request-head.ts';

/** The part of a connection that a response uses. */
export interface ResponseConnection {
  readonly isDraining: boolean;
  /** The value of the Date header. */
  readonly date: string;
  /** Sends GOAWAY. The connection closes once its streams have ended. */
  drain(): void;
  /** Called when a response first has to wait for flow control. */
  onBlocked(response: Http2Response): void;
}

type Callback = () => void;

/** The members that Writable and Http2Response share. */
export interface BodyWriter
  extends NodeJS.WritableStream, Pick<Writable, 'closed' | 'destroyed' | 'writableEnded' | 'writableNeedDrain'> {
  destroy(): void;
}

/** The members that ServerResponse and Http2Response share. */
export interface HttpResponse
  extends
    BodyWriter,
    Pick<
      ServerResponse,
      | 'socket'
      | 'statusCode'
      | 'shouldKeepAlive'
      | 'headersSent'
      | 'writableFinished'
      | 'getHeader'
      | 'removeHeader'
      | 'flushHeaders'
    > {
  readonly req: HttpRequest;
  setHeader(name: string, value: OutgoingHttpHeader): void;
  appendHeader(name: string, value: string): void;
  writeContinue(): void;
  writeHead(statusCode: number, headers?: OutgoingHttpHeaders): this;
}

/** The members of ServerResponse that the handlers and fastify use, on an HTTP/2 stream. Add one here before a handler uses it. */
export class Http2Response extends Stream implements HttpResponse {
  readonly req: Http2Request;
  /** No handler can take over an HTTP/2 connection. */
  readonly socket = null;
  readonly writable = true;
  statusCode = 200;
  headersSent = false;
  writableEnded = false;
  writableNeedDrain = false;
  /** Whether `close` has been emitted. */
  closed = false;
  readonly #stream: Http2Stream;
  readonly #connection: ResponseConnection;
  readonly #headers = Object.create(null) as OutgoingHttpHeaders;
  /** The encoded head until it is sent. It waits for the body, so that a response without one is a single frame, as gRPC needs. */
  #head: Buffer | undefined;
  #trailers: Buffer | undefined;
  #writtenLength = 0;
  #hasBlocked = false;

  constructor(request: Http2Request, stream: Http2Stream, connection: ResponseConnection) {
    super();
    this.req = request;
    this.#stream = stream;
    this.#connection = connection;
  }

  get stream(): Pick<Http2Stream, 'queuedBytes' | 'sentBytes' | 'receivedBytes'> {
    return this.#stream;
  }

  get destroyed(): boolean {
    return this.#stream.isClosed;
  }

  get writableFinished(): boolean {
    return this.#stream.localEnded;
  }

  get shouldKeepAlive(): boolean {
    return !this.#connection.isDraining;
  }

  set shouldKeepAlive(keeps: boolean) {
    if (!keeps) this.#connection.drain();
  }

  /** A view of the connection whose `bytesWritten` ignores the other streams, and so grows only while this response is written. */
  socketView(): Socket {
    const get = (): number => this.#writtenLength + Number(this.headersSent);
    return Object.create(this.req.socket, { bytesWritten: { get } }) as Socket;
  }

  getHeader(name: string): OutgoingHttpHeader | undefined {
    return this.#headers[name.toLowerCase()];
  }

  getHeaderNames(): string[] {
    return Object.keys(this.#headers);
  }

  setHeader(name: string, value: OutgoingHttpHeader | undefined): this {
    this.#headers[name.toLowerCase()] = value;
    return this;
  }

  appendHeader(name: string, value: string): this {
    return this.setHeader(name, [this.getHeader(name) ?? [], value].flat().map(String));
  }

  removeHeader(name: string): void {
    delete this.#headers[name.toLowerCase()];
  }

  /** Sends a 1xx response. */
  writeInformational(statusCode: number, headers: OutgoingHttpHeaders): void {
    if (!this.headersSent) this.#stream.sendHeaders(encode(statusCode, headers), { endStream: false });
  }

  writeContinue(): void {
    this.writeInformational(100, {});
  }

  /** HTTP/2 has no reason phrase. @throws TypeError for an invalid header */
  writeHead(statusCode: number, reasonOrHeaders?: string | OutgoingHttpHeaders, more?: OutgoingHttpHeaders): this {
    // A handler that outlives the request timeout finds the 504 already sent.
    if (this.headersSent) return this;
    const headers = typeof reasonOrHeaders === 'object' ? reasonOrHeaders : more;
    const all: OutgoingHttpHeaders = { __proto__: null as never, date: this.#connection.date, ...this.#headers };
    for (const name in headers) all[name.toLowerCase()] = headers[name];
    this.#head = encode(statusCode, all);
    Object.assign(this.#headers, all);
    this.statusCode = statusCode;
    this.headersSent = true;
    return this;
  }

  flushHeaders(): void {
    this.#sendHead({ endStream: false });
  }

  #sendHead(options: { readonly endStream: boolean }): void {
    if (!this.headersSent) this.writeHead(this.statusCode);
    if (this.#head !== undefined) this.#stream.sendHeaders(this.#head, options);
    this.#head = undefined;
  }

  get #mayHaveBody(): boolean {
    return this.req.method !== 'HEAD' && this.statusCode !== 204 && this.statusCode !== 304;
  }

  /** `onSent` is called once flow control has let the chunk pass. */
  write(chunk: Uint8Array | string, encoding?: BufferEncoding | Callback, onSent?: Callback): boolean {
    if (typeof encoding === 'function') return this.write(chunk, undefined, encoding);
    this.flushHeaders();
    const stream = this.#stream;
    if (stream.isClosed) return false;
    this.#writtenLength += chunk.length;
    if (this.#mayHaveBody) stream.write([typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk]);
    this.writableNeedDrain ||= stream.queuedBytes > 0;
    if (this.writableNeedDrain && !this.#hasBlocked) {
      this.#hasBlocked = true;
      this.#connection.onBlocked(this);
    }
    if (onSent !== undefined) {
      if (this.writableNeedDrain) this.once('drain', onSent);
      else process.nextTick(onSent);
    }
    return !this.writableNeedDrain;
  }

  addTrailers(trailers: OutgoingHttpHeaders): void {
    this.#trailers = encode(undefined, trailers);
  }

  end(chunk?: Uint8Array | string | Callback, encoding?: BufferEncoding | Callback, onFinish?: Callback): this {
    if (typeof chunk === 'function') return this.end(undefined, undefined, chunk);
    if (typeof encoding === 'function') return this.end(chunk, undefined, encoding);
    if (this.writableEnded) return this;
    if (typeof onFinish === 'function') this.once('finish', onFinish);
    const hasData = chunk !== undefined && chunk.length > 0 && this.#mayHaveBody;
    if (hasData) this.write(chunk, encoding);
    else this.#sendHead({ endStream: this.#trailers === undefined });
    this.writableEnded = true;
    this.#stream.end(this.#trailers);
    return this;
  }

  /** Resets the stream with an error code, so that the client sees that the response is incomplete. */
  destroy(): this {
    this.#stream.reset('INTERNAL_ERROR');
    return this;
  }

  /** Events are emitted on the next tick, so that no listener runs inside a write or while a frame is processed. */
  onSent(): void {
    process.nextTick(() => {
      if (!this.writableNeedDrain || this.#stream.queuedBytes > 0) return;
      this.writableNeedDrain = false;
      this.emit('drain');
    });
  }

  onClosed(): void {
    process.nextTick(() => {
      if (this.writableFinished) this.emit('finish');
      this.closed = true;
      this.emit('close');
    });
  }
}

/** @throws TypeError for an invalid name or value, as ServerResponse does */
function encode(statusCode: number | undefined, headers: OutgoingHttpHeaders): Buffer {
  const fields: Header[] = statusCode === undefined ? [] : [[':status', String(statusCode)]];
  for (const name in headers) {
    const values = headers[name];
    if (values === undefined || connectionHeaders.has(name)) continue;
    http.validateHeaderName(name);
    for (const value of Array.isArray(values) ? values : [String(values)]) {
      http.validateHeaderValue(name, value);
      fields.push([name, value]);
    }
  }
  return encodeHeaders(fields);
}
