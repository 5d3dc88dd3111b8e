import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';

/**
 * Presents an HTTP/2 request as the IncomingMessage of the equivalent HTTP/1.1 request (RFC 9113, 8.3.1), so that filters and
 * proxies need not know the protocol. Node's Http2ServerRequest does not: it ends a canceled upload as if it were complete, has
 * no `headersDistinct`, and has a different `socket` for each request, which defeats the client certificate cache.
 */
export class Http2Request extends Readable {
  readonly httpVersionMajor = 2;
  readonly method: string;
  readonly url: string;
  readonly headers = Object.create(null) as IncomingHttpHeaders;
  /** The connection, which other requests share. */
  readonly socket: Socket;
  readonly #stream: ServerHttp2Stream;
  readonly #rawFields: readonly string[];
  #distinct: NodeJS.Dict<string[]> | undefined;
  #isReading = false;

  constructor(socket: Socket, stream: ServerHttp2Stream, fields: IncomingHttpHeaders, rawFields: readonly string[]) {
    super();
    this.socket = socket;
    this.#stream = stream;
    this.#rawFields = rawFields;
    this.method = fields[':method'] ?? '';
    this.url = fields[':path'] ?? '';
    const { headers } = this;
    for (const name in fields) if (!name.startsWith(':')) headers[name] = fields[name];
    headers.host = fields[':authority'] ?? fields.host;
    if (stream.endAfterHeaders) {
      stream.resume();
      this.push(null);
      return;
    }
    if (headers['content-length'] === undefined) headers['transfer-encoding'] = 'chunked';
    let isComplete = false;
    stream.on('end', () => {
      // A reset also ends the stream.
      isComplete = !stream.closed;
      if (isComplete) this.push(null);
    });
    stream.on('close', () => {
      if (!isComplete) this.destroy(Object.assign(new Error('aborted'), { code: 'ECONNRESET' }));
    });
  }

  get headersDistinct(): NodeJS.Dict<string[]> {
    if (this.#distinct !== undefined) return this.#distinct;
    const distinct = Object.create(null) as NodeJS.Dict<string[]>;
    for (let i = 0; i < this.#rawFields.length; i += 2) {
      const name = this.#rawFields[i] ?? '';
      if (!name.startsWith(':')) (distinct[name] ??= []).push(this.#rawFields[i + 1] ?? '');
    }
    // HTTP/2 may split the cookies into several fields, which HTTP/1.1 forbids.
    if (this.headers.cookie !== undefined) distinct['cookie'] = [this.headers.cookie];
    return (this.#distinct = distinct);
  }

  override _read(): void {
    const stream = this.#stream;
    if (!this.#isReading)
      stream.on('data', (chunk: Buffer) => {
        if (!stream.closed && !this.push(chunk)) stream.pause();
      });
    this.#isReading = true;
    stream.resume();
  }

  /** Like IncomingMessage, it emits an error only if there is a listener. */
  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    done(this.listenerCount('error') === 0 ? null : error);
  }
}
