/**
 * An incremental parser for one HTTP/1.1 response (RFC 9112). Ambiguous framing is an error, unless the parser is lenient.
 *
 *     response = *( 1xx-head ) head [ body ]
 *     head     = "HTTP/1." DIGIT SP 3DIGIT [ SP reason ] EOL *( field EOL ) EOL
 *     body     = Content-Length bytes / bytes until the connection closes / chunked
 *     chunked  = *( 1*HEXDIG [ ";" extensions ] EOL bytes EOL ) "0" EOL *( field EOL ) EOL
 *     EOL      = [ CR ] LF
 */
import { isFieldValue, isToken, listMembers, trimSpace, type FieldList } from './fields.ts';

export interface ResponseHead {
  readonly status: number;
  /** Undefined for HTTP/2. */
  readonly reason: string | undefined;
  /** Headers with lowercase names, without Content-Length. */
  readonly headers: FieldList;
  readonly contentLength: number | undefined;
}

interface Handler {
  /** Also called for informational responses. */
  onHead(head: ResponseHead): void;
  onData(chunk: Buffer): void;
}

export interface ParserOptions {
  /** The size limit of the status line and headers, and of the trailers. */
  readonly headBytesMax: number;
  /**
   * Whether to read a malformed head as Go's client does. Its connection is then not kept alive, so that no other response can
   * be affected.
   */
  readonly isLenient?: boolean;
}

const LINE_FEED = 0x0a;
const statusLine = /^HTTP\/1\.\d [1-9]\d\d(?: |$)/u;
const lenientStatusLine = /^HTTP\/(\d\.\d) +([1-9]\d\d)(?: |$)/u;
const chunkSizeLine = /^0*[\da-fA-F]{1,12}[ \t]*(?:;|$)/u;
const decimal = /^\d{1,15}$/u;

type State =
  | 'status'
  | 'headers'
  | 'sized'
  | 'until-close'
  | 'chunk-size'
  | 'chunk'
  | 'chunk-end'
  | 'trailers'
  | 'done';

export class ResponseParser {
  /** Whether the connection may carry another request. */
  keepAlive = false;
  /** The timeout of the Keep-Alive header. */
  keepAliveMs: number | undefined;
  /** The head of a 101 response. Parsing stops after it. */
  upgrade: ResponseHead | undefined;
  readonly #handler: Handler;
  readonly #method: string;
  readonly #options: ParserOptions;
  /** Whether only a lenient parser accepts the response. */
  #isMalformed = false;
  #state: State = 'status';
  #statusLine = '';
  #fields: string[] = [];
  /** The start of a line whose end has not arrived. */
  #line = '';
  /** Bytes of the current head, chunk header or trailer section. */
  #sectionBytes = 0;
  /** Bytes left of the current body or chunk. */
  #remaining = 0;

  constructor(method: string, handler: Handler, options: ParserOptions) {
    this.#options = options;
    this.#method = method;
    this.#handler = handler;
  }

  get isDone(): boolean {
    return this.#state === 'done';
  }

  /** Whether the end of the connection would complete the response. */
  get endsAtClose(): boolean {
    return this.#state === 'until-close';
  }

  /** Valid once the response is complete. */
  get trailers(): FieldList {
    return this.#fields;
  }

  /** Returns the number of bytes that belong to the response. @throws Error if the response is invalid. */
  execute(bytes: Buffer): number {
    let at = 0;
    while (at < bytes.length && this.#state !== 'done') {
      const isBody = this.#state === 'sized' || this.#state === 'chunk' || this.#state === 'until-close';
      at = isBody ? this.#readBody(bytes, at) : this.#readLine(bytes, at);
    }
    return at;
  }

  #readBody(bytes: Buffer, start: number): number {
    const end = Math.min(bytes.length, start + this.#remaining);
    this.#remaining -= end - start;
    if (this.#remaining === 0) this.#enter(this.#state === 'chunk' ? 'chunk-end' : 'done');
    this.#handler.onData(bytes.subarray(start, end));
    return end;
  }

  #readLine(bytes: Buffer, start: number): number {
    const found = bytes.indexOf(LINE_FEED, start);
    const end = found === -1 ? bytes.length : found;
    this.#sectionBytes += end - start + 1;
    if (this.#sectionBytes > this.#options.headBytesMax) throw new Error('response headers are too large');
    const line = this.#line + bytes.toString('latin1', start, end);
    if (found === -1) {
      this.#sectionBytes--;
      this.#line = line;
      return end;
    }
    this.#line = '';
    this.#onLine(line.endsWith('\r') ? line.slice(0, -1) : line);
    return end + 1;
  }

  #onLine(line: string): void {
    if (this.#state === 'status') this.#onStatusLine(line);
    else if (!isFieldValue(line)) throw new Error('control character in the response');
    else if (this.#state === 'chunk-size') {
      if (!chunkSizeLine.test(line)) throw new Error('invalid chunk size');
      this.#remaining = Number.parseInt(line, 16);
      this.#enter(this.#remaining === 0 ? 'trailers' : 'chunk');
    } else if (this.#state === 'chunk-end') {
      if (line !== '') throw new Error('chunk is longer than its size');
      this.#enter('chunk-size');
    } else if (line !== '') this.#onField(line);
    else if (this.#state === 'headers') this.#onHead();
    else this.#enter('done');
  }

  /** @throws Error unless the parser is lenient */
  #tolerate(problem: string): void {
    if (this.#options.isLenient !== true) throw new Error(problem);
    this.#isMalformed = true;
  }

  #onStatusLine(line: string): void {
    // Some servers send an empty line after a body.
    if (line === '') return;
    this.#state = 'headers';
    this.#statusLine = line;
    if (statusLine.test(line) && isFieldValue(line)) return;
    const [, version = '', status] = lenientStatusLine.exec(line) ?? [];
    if (status === undefined) throw new Error('invalid status line');
    this.#tolerate('invalid status line');
    this.#statusLine = `HTTP/1.${version < '1.1' ? 0 : 1} ${status}`;
  }

  #onField(line: string): void {
    const fields = this.#fields;
    // A proxy replaces line folding with a space (5.2), and removes spaces before the colon (5.1).
    if (line.startsWith(' ') || line.startsWith('\t')) {
      if (fields.length === 0) throw new Error('invalid header line');
      const [before = '', more] = [fields.pop(), trimSpace(line)];
      fields.push(before === '' || more === '' ? before + more : `${before} ${more}`);
      return;
    }
    const colon = line.indexOf(':');
    let name = colon === -1 ? '' : line.slice(0, colon);
    if (this.#options.isLenient !== true) name = trimSpace(name);
    if (!isToken(name)) {
      if (!isToken(name.replaceAll(' ', ''))) throw new Error('invalid header name');
      this.#tolerate('invalid header name');
    }
    fields.push(name.toLowerCase(), trimSpace(line.slice(colon + 1)));
  }

  #onHead(): void {
    const status = Number(this.#statusLine.slice(9, 12));
    const { headers, contentLength, isChunked } = this.#takeHeaders();
    const isLast = this.#method === 'HEAD' || status === 204 || status === 304 || contentLength === 0;
    const head = { status, reason: this.#statusLine.slice(13), headers, contentLength };
    if (status === 101) {
      this.upgrade = head;
      this.#enter('done');
      return;
    }
    if (status < 200) this.#enter('status');
    else if (isLast) this.#enter('done');
    else if (isChunked) this.#enter('chunk-size');
    else {
      this.#remaining = contentLength ?? Infinity;
      this.#enter(contentLength === undefined ? 'until-close' : 'sized');
    }
    // A body that is announced but not allowed may still arrive, and must not be taken for the next response.
    if (status === 204 && (isChunked || (contentLength ?? 0) > 0)) this.keepAlive = false;
    this.#handler.onHead(head);
  }

  /** Interprets the headers that frame the body and manage the connection. */
  #takeHeaders(): { headers: FieldList; contentLength: number | undefined; isChunked: boolean } {
    const fields = this.#fields;
    this.#fields = [];
    const headers: string[] = [];
    let contentLength: number | undefined;
    let isChunked = false;
    let isPersistent = this.#statusLine[7] !== '0';
    let isClosing = false;
    for (let i = 0; i < fields.length; i += 2) {
      const name = fields[i] ?? '';
      const value = fields[i + 1] ?? '';
      if (name === 'content-length') {
        if (!decimal.test(value) || (contentLength ?? Number(value)) !== Number(value))
          throw new Error('invalid Content-Length');
        contentLength = Number(value);
        continue;
      }
      // For Go, a name with a space is that of an unknown header.
      if (this.#isMalformed && !isToken(name)) continue;
      if (name === 'transfer-encoding' && this.#options.isLenient === true && this.#statusLine[7] === '0') {
        this.#isMalformed = true;
        continue;
      }
      if (name === 'transfer-encoding') {
        if (isChunked || value.toLowerCase() !== 'chunked') throw new Error('unsupported Transfer-Encoding');
        isChunked = true;
      } else if (name === 'connection') {
        const options = listMembers(value);
        isClosing ||= options.includes('close');
        isPersistent ||= options.includes('keep-alive');
      } else if (name === 'keep-alive') {
        const seconds = /\btimeout=(\d+)/iu.exec(value)?.[1];
        if (seconds !== undefined) this.keepAliveMs = Number(seconds) * 1000;
      }
      headers.push(name, value);
    }
    if (isChunked && contentLength !== undefined) {
      this.#tolerate('both Transfer-Encoding and Content-Length');
      contentLength = undefined;
    }
    this.keepAlive = isPersistent && !isClosing && !this.#isMalformed;
    return { headers, contentLength, isChunked };
  }

  #enter(state: State): void {
    this.#state = state;
    this.#sectionBytes = 0;
  }
}
