/**
 * An HTTP client for users' programs, such as probed containers and webhooks. It accepts the responses that Go's client accepts.
 * undici's parser refuses many of those, and has no lenient mode, so it receives each response in a canonical form.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { Agent, buildConnector } from 'undici';
import { formatHead } from './fields.ts';
import { ResponseParser, type ResponseHead } from './response-parser.ts';

/** Go allows 10 MiB. Parsing that many small headers would block the process for seconds. */
const HEAD_BYTES_MAX = 1024 * 1024;
/** The canonical form of a head has two more bytes per line. */
export const CANONICAL_HEAD_BYTES_MAX = 2 * HEAD_BYTES_MAX;
const LONGEST_METHOD = 32;

type Connect = buildConnector.connector | buildConnector.BuildOptions;

export function lenientAgent(connect: Connect, options: Agent.Options = {}): Agent {
  return new Agent({ ...options, connect: lenientConnector(connect), maxHeaderSize: CANONICAL_HEAD_BYTES_MAX });
}

/** Its connections take one HTTP/1.1 request at a time. Those that negotiate HTTP/2 are unchanged. */
export function lenientConnector(connect: Connect): buildConnector.connector {
  const open = typeof connect === 'function' ? connect : buildConnector(connect);
  return (target, done) =>
    open(target, (error, socket) => {
      if (error !== null) return done(error, null);
      const isHttp2 = (socket as TLSSocket).alpnProtocol === 'h2';
      done(null, isHttp2 ? socket : (new CanonicalConnection(socket) as Duplex as Socket));
    });
}

class CanonicalConnection extends Duplex {
  readonly #socket: Socket;
  /** Undefined between requests. */
  #parser: ResponseParser | undefined;
  #isChunked = false;
  #hasRequested = false;

  constructor(socket: Socket) {
    super();
    this.#socket = socket;
    // A server such as netcat responds before it has the request.
    socket.pause();
    socket.on('data', (bytes: Buffer) => this.#onData(bytes)).once('end', () => this.#onEnd());
    socket.on('error', (error: NodeJS.ErrnoException) => {
      // A server that closes without reading the whole request resets the connection.
      if (error.code === 'ECONNRESET' && (this.#parser?.endsAtClose ?? true)) this.#onEnd();
      else this.destroy(error);
    });
  }

  ref(): void {
    this.#socket.ref();
  }

  unref(): void {
    this.#socket.unref();
  }

  override _writev(writes: readonly { readonly chunk: Buffer }[], done: () => void): void {
    const bytes = Buffer.concat(writes.map(({ chunk }) => chunk));
    this.#parser ??= this.#newParser(bytes.toString('latin1', 0, LONGEST_METHOD).split(' ', 1)[0] ?? '');
    // The socket's own event reports a failure.
    this.#socket.write(bytes, () => done());
    if (!this.#hasRequested) this.#socket.resume();
    this.#hasRequested = true;
  }

  override _final(done: () => void): void {
    this.#socket.end(() => done());
  }

  override _read(): void {
    if (this.#hasRequested) this.#socket.resume();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket.destroy();
    done(error);
  }

  #newParser(method: string): ResponseParser {
    const onHead = ({ status, headers, contentLength }: ResponseHead): void => {
      if (status < 200) return;
      const fields = headers.filter((_, i) => headers[i - (i % 2)] !== 'transfer-encoding');
      this.#isChunked = !parser.isDone && contentLength === undefined;
      if (this.#isChunked) fields.push('transfer-encoding', 'chunked');
      else if (contentLength !== undefined && (method === 'HEAD' || (status !== 204 && status !== 304)))
        fields.push('content-length', String(contentLength));
      if (!parser.keepAlive || parser.endsAtClose) fields.push('connection', 'close');
      this.#emit(formatHead(`HTTP/1.1 ${status} `, fields));
    };
    const onData = (chunk: Buffer): void => {
      if (this.#isChunked) this.#emit(`${chunk.length.toString(16)}\r\n`);
      this.#emit(chunk);
      if (this.#isChunked) this.#emit('\r\n');
    };
    const parser = new ResponseParser(method, { onHead, onData }, { headBytesMax: HEAD_BYTES_MAX, isLenient: true });
    return parser;
  }

  #onData(bytes: Buffer): void {
    const parser = this.#parser;
    if (parser === undefined) return this.#onEnd();
    if (parser.upgrade !== undefined) return this.#emit(bytes);
    try {
      const rest = bytes.subarray(parser.execute(bytes));
      if (parser.isDone) this.#onResponse(parser, rest);
    } catch (error) {
      this.destroy(new Error(`malformed HTTP response: ${(error as Error).message}`, { cause: error }));
    }
  }

  #onResponse({ upgrade }: ResponseParser, rest: Buffer): void {
    if (upgrade !== undefined) {
      this.#emit(formatHead(`HTTP/1.1 101 ${upgrade.reason}`, upgrade.headers));
      this.#emit(rest);
      return;
    }
    if (this.#isChunked) this.#emit('0\r\n\r\n');
    this.#parser = undefined;
    // Further bytes must never be taken for the response to another request.
    if (rest.length > 0) this.#onEnd();
  }

  #onEnd(): void {
    if (this.#parser?.endsAtClose === true) this.#emit('0\r\n\r\n');
    if (this.#parser?.upgrade === undefined) this.#socket.destroy();
    this.push(null);
  }

  #emit(bytes: Buffer | string): void {
    if (!this.push(bytes, 'latin1')) this.#socket.pause();
  }
}
