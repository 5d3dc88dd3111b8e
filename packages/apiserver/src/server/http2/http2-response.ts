import type { OutgoingHttpHeader } from 'node:http';
import type { OutgoingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { Stream } from 'node:stream';
import type { Http2Request } from './http2-request.ts';

/**
 * The members of ServerResponse that the handlers and fastify use, on an HTTP/2 stream. Node's Http2ServerResponse has no
 * `closed` or `destroyed`, reports a destroyed response to the client as complete, and ends each response with an extra frame.
 */
export class Http2Response extends Stream {
  readonly req: Http2Request;
  /** No handler can take over an HTTP/2 connection. */
  readonly socket = null;
  readonly writable = true;
  statusCode = 200;
  headersSent = false;
  writableEnded = false;
  writableFinished = false;
  /** Whether `close` has been emitted. */
  closed = false;
  readonly #stream: ServerHttp2Stream;
  readonly #headers = Object.create(null) as OutgoingHttpHeaders;
  #writtenLength = 0;

  constructor(request: Http2Request, stream: ServerHttp2Stream) {
    super();
    this.req = request;
    this.#stream = stream;
    stream.on('drain', () => this.emit('drain'));
    // After a reset without an error code, Node would keep the stream until its request body is read.
    stream.on('aborted', () => process.nextTick(() => stream.destroy()));
    stream.on('close', () => {
      this.writableFinished = this.writableEnded && stream.writableFinished;
      if (this.writableFinished) this.emit('finish');
      this.closed = true;
      this.emit('close');
    });
  }

  get destroyed(): boolean {
    return this.#stream.destroyed;
  }

  get writableNeedDrain(): boolean {
    return this.#stream.writableNeedDrain;
  }

  get shouldKeepAlive(): boolean {
    return this.#stream.session?.closed === false;
  }

  /** Setting it to false sends GOAWAY. The connection closes once its open streams have ended. */
  set shouldKeepAlive(keeps: boolean) {
    if (!keeps) this.#stream.session?.close();
  }

  /** A view of the connection whose `bytesWritten` ignores the other streams, and so grows only while this response is written. */
  socketView(): Socket {
    const get = (): number => this.#writtenLength + Number(this.headersSent);
    return Object.create(this.req.socket, { bytesWritten: { get } }) as Socket;
  }

  getHeader(name: string): OutgoingHttpHeader | undefined {
    return this.#headers[name.toLowerCase()];
  }

  setHeader(name: string, value: OutgoingHttpHeader | undefined): this {
    this.#headers[name.toLowerCase()] = value;
    return this;
  }

  appendHeader(name: string, value: string): this {
    return this.setHeader(name, [this.getHeader(name) ?? [], value].flat().map(String));
  }

  removeHeader(name: string): void {
    this.setHeader(name, undefined);
  }

  writeHead(statusCode: number, headers?: OutgoingHttpHeaders): this {
    // A handler that outlives the request timeout finds the 504 already sent.
    if (this.headersSent) return this;
    this.statusCode = statusCode;
    for (const name in headers) this.setHeader(name, headers[name]);
    this.#headers[':status'] = statusCode;
    if (!this.#stream.closed) respond(this.#stream, this.#headers);
    this.headersSent = true;
    return this;
  }

  flushHeaders(): void {
    if (!this.headersSent) this.writeHead(this.statusCode);
  }

  write(chunk: Uint8Array | string): boolean {
    this.flushHeaders();
    const stream = this.#stream;
    if (stream.closed) return false;
    this.#writtenLength += chunk.length;
    // Node has already ended a response that cannot have a body, such as to HEAD.
    return stream.writableEnded || stream.write(chunk);
  }

  end(chunk?: Uint8Array | string): this {
    if (this.writableEnded) return this;
    this.flushHeaders();
    this.writableEnded = true;
    const stream = this.#stream;
    if (!stream.writableEnded && !stream.closed) stream.end(chunk);
    if (!stream.endAfterHeaders && !stream.readableEnded) stopUpload(stream);
    return this;
  }

  /** Resets the stream with an error code, so that the client sees that the response is incomplete. */
  destroy(error = new Error('the response was aborted')): this {
    this.#stream.destroy(error);
    return this;
  }
}

function respond(stream: ServerHttp2Stream, headers: OutgoingHttpHeaders): void {
  try {
    stream.respond(headers);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_HTTP2_HEADER_SINGLE_VALUE') throw error;
    // A proxied backend has repeated a header that Node sends only once. Combine the values (RFC 9110, 5.3).
    for (const [name, value] of Object.entries(headers))
      if (Array.isArray(value) && name !== 'set-cookie') headers[name] = [...new Set(value)].join(', ');
    stream.respond(headers);
  }
}

/** Closes a stream after its response is sent, without waiting for the rest of the request body (RFC 9113, 8.1). */
function stopUpload(stream: ServerHttp2Stream): void {
  const stop = (): void => void setImmediate(() => stream.resume().close());
  if (stream.writableFinished) stop();
  else stream.once('finish', stop);
}
