import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import type { Http2Stream } from './http2-stream.ts';
import type { RequestHead } from './request-head.ts';

/** The fields of which IncomingMessage's `headers` has only the first value. It joins the values of the others. */
const firstValueOnly: ReadonlySet<string> = new Set(
  `age authorization content-type etag expires from host if-modified-since if-unmodified-since last-modified location max-forwards
   proxy-authorization referer retry-after server user-agent`.split(/\s+/u),
);
const noBytes = Buffer.alloc(0);

/** The members that IncomingMessage and Http2Request share. */
export type HttpRequest = Readable &
  Pick<
    IncomingMessage,
    'httpVersion' | 'httpVersionMajor' | 'method' | 'url' | 'headers' | 'headersDistinct' | 'socket' | 'complete'
  >;

/**
 * Presents an HTTP/2 request as the IncomingMessage of the equivalent HTTP/1.1 request (RFC 9113, 8.3.1), so that filters and
 * proxies need not know the protocol. A body that is cut short, or that contradicts its Content-Length, ends with an error.
 */
export class Http2Request extends Readable implements HttpRequest {
  readonly httpVersion = '2.0';
  readonly httpVersionMajor = 2;
  readonly method: string;
  url: string;
  readonly rawHeaders: string[];
  readonly headers = Object.create(null) as IncomingHttpHeaders;
  /** The connection, which other requests share. */
  readonly socket: Socket;
  /** Whether the whole request has arrived. */
  complete = false;
  readonly #stream: Http2Stream;
  readonly #contentLength: number | undefined;
  #distinct: NodeJS.Dict<string[]> | undefined;
  #isReading = false;
  /** Data that has arrived before the handler asked for it. It is copied, because tiny frames would retain their socket buffers. */
  #unread: Buffer = noBytes;
  #unreadBytes = 0;

  constructor(socket: Socket, stream: Http2Stream, head: RequestHead) {
    // The flow-control window is the only buffer.
    super({ highWaterMark: 0 });
    this.socket = socket;
    this.#stream = stream;
    this.#contentLength = head.contentLength;
    this.method = head.method;
    this.url = head.url;
    this.rawHeaders = head.rawHeaders;
    const headers = this.headers as NodeJS.Dict<string>;
    for (let i = 0; i < head.rawHeaders.length; i += 2) {
      const [name = '', value = ''] = [head.rawHeaders[i], head.rawHeaders[i + 1]];
      const before = headers[name];
      if (before === undefined) headers[name] = value;
      else if (!firstValueOnly.has(name)) headers[name] = `${before}${name === 'cookie' ? ';' : ','} ${value}`;
    }
    if (head.authority !== undefined) headers['host'] = head.authority;
    if (stream.hasBody && head.contentLength === undefined) headers['transfer-encoding'] = 'chunked';
  }

  get headersDistinct(): NodeJS.Dict<string[]> {
    if (this.#distinct !== undefined) return this.#distinct;
    const distinct = Object.create(null) as NodeJS.Dict<string[]>;
    for (let i = 0; i < this.rawHeaders.length; i += 2)
      (distinct[this.rawHeaders[i] ?? ''] ??= []).push(this.rawHeaders[i + 1] ?? '');
    // HTTP/2 may split the cookies into several fields, which HTTP/1.1 forbids.
    if (this.headers.cookie !== undefined) distinct['cookie'] = [this.headers.cookie];
    return (this.#distinct = distinct);
  }

  onData(chunk: Buffer): void {
    if (this.#stream.receivedBytes > (this.#contentLength ?? Infinity)) return this.#stream.reset('PROTOCOL_ERROR');
    if (this.#isReading) return this.#deliver(chunk);
    const bytes = this.#unreadBytes + chunk.length;
    if (bytes > this.#unread.length)
      this.#unread = Buffer.concat([this.#unread], Math.max(bytes, 2 * this.#unread.length));
    this.#unread.set(chunk, this.#unreadBytes);
    this.#unreadBytes = bytes;
  }

  onEnded(): void {
    if (this.#stream.receivedBytes < (this.#contentLength ?? 0)) return this.#stream.reset('PROTOCOL_ERROR');
    this.complete = true;
    if (this.#unreadBytes === 0) this.push(null);
  }

  onClosed(): void {
    if (!this.complete && this.#stream.hasBody)
      this.destroy(Object.assign(new Error('aborted'), { code: 'ECONNRESET' }));
  }

  override _read(): void {
    this.#isReading = true;
    if (this.#unreadBytes === 0) return;
    const chunk = this.#unread.subarray(0, this.#unreadBytes);
    this.#unread = noBytes;
    this.#unreadBytes = 0;
    this.#deliver(chunk);
    if (this.complete) this.push(null);
  }

  #deliver(chunk: Buffer): void {
    this.#isReading = false;
    this.#stream.consumed(chunk.length);
    this.push(chunk);
  }

  /** Like IncomingMessage, it emits an error only if there is a listener. */
  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    done(this.listenerCount('error') === 0 ? null : error);
  }
}
