import { FRAME_BYTES_MAX, type ErrorCode } from './frames.ts';
import type { Header } from './hpack-decoder.ts';

/** Callbacks for a stream's events. They must not throw. */
export interface StreamListener {
  /** Receives request data, as a view that may be retained. Call the stream's `consumed` once it has been processed. */
  data(chunk: Buffer): void;
  /** Called when the client half-closes the stream. */
  ended(): void;
  /** Called when the send queue has drained. */
  sent(): void;
  /** Called exactly once when the stream closes, for any reason. No callback follows it. */
  closed(): void;
}

/** The connection operations that a stream uses. */
export interface StreamConnection {
  /** The connection's send window in bytes, or 0 while the socket is backed up. */
  readonly sendable: number;
  sendData(stream: number, parts: readonly Uint8Array[], length: number): void;
  sendHeaders(stream: number, block: Buffer, endStream: boolean): void;
  /** Ends a response that has no trailers. */
  sendEnd(stream: number): void;
  sendReset(stream: number, code: ErrorCode): void;
  sendWindowUpdate(stream: number, bytes: number): void;
  /** Releases consumed bytes to the connection's receive window. */
  consumed(bytes: number): void;
  /** Registers a stream whose queued data is blocked, to be resumed when the connection can send again. */
  blocked(stream: Http2Stream): void;
  closed(stream: Http2Stream): void;
}

/** One request and its response (RFC 9113, section 5). */
export class Http2Stream {
  readonly id: number;
  /** The request's fields as they were sent, including the pseudo-header fields. They have not been validated. */
  readonly fields: readonly Header[];
  /** False if the request ended with its headers. */
  readonly hasBody: boolean;
  readonly #connection: StreamConnection;
  readonly #receiveWindowBytes: number;
  #listener: StreamListener | undefined;
  /** The send window. It can become negative when the client lowers SETTINGS_INITIAL_WINDOW_SIZE. */
  #sendWindow: number;
  readonly #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #writtenBytes = 0;
  #receivedBytes = 0;
  #isEnding = false;
  #trailers: Buffer | undefined;
  /** Received bytes that have not been consumed yet. */
  #unconsumed = 0;
  /** Consumed bytes that have not been returned to the client in a WINDOW_UPDATE yet. */
  #uncredited = 0;
  #remoteEnded = false;
  #localEnded = false;
  #closed = false;

  constructor(
    connection: StreamConnection,
    options: {
      readonly id: number;
      readonly fields: readonly Header[];
      readonly hasBody: boolean;
      readonly sendWindowBytes: number;
      readonly receiveWindowBytes: number;
    },
  ) {
    this.#connection = connection;
    this.id = options.id;
    this.fields = options.fields;
    this.hasBody = options.hasBody;
    this.#sendWindow = options.sendWindowBytes;
    this.#receiveWindowBytes = options.receiveWindowBytes;
  }

  set listener(listener: StreamListener) {
    this.#listener = listener;
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  get remoteEnded(): boolean {
    return this.#remoteEnded;
  }

  /** Whether the whole response has been sent. */
  get localEnded(): boolean {
    return this.#localEnded;
  }

  /** Response bytes that are queued behind flow control. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** Response bytes that flow control has let pass. */
  get sentBytes(): number {
    return this.#writtenBytes - this.#queuedBytes;
  }

  get receivedBytes(): number {
    return this.#receivedBytes;
  }

  /** Sends the response headers. With `endStream`, they are the whole response. */
  sendHeaders(block: Buffer, options: { readonly endStream: boolean }): void {
    if (this.#closed || this.#localEnded) return;
    this.#connection.sendHeaders(this.id, block, options.endStream);
    if (options.endStream) this.#endLocal();
  }

  /** Sends or queues response data. The caller must not modify the buffers afterward. */
  write(parts: readonly Uint8Array[]): void {
    if (this.#closed || this.#localEnded || this.#isEnding) return;
    let length = 0;
    for (const part of parts) length += part.length;
    if (length === 0) return;
    this.#writtenBytes += length;
    if (
      this.#queuedBytes === 0 &&
      length <= FRAME_BYTES_MAX &&
      length <= this.#sendWindow &&
      length <= this.#connection.sendable
    ) {
      this.#sendWindow -= length;
      this.#connection.sendData(this.id, parts, length);
      return;
    }
    for (const part of parts) if (part.length > 0) this.#queue.push(part);
    this.#queuedBytes += length;
    this.pump();
  }

  /** Ends the response after all queued data. */
  end(trailers?: Buffer): void {
    if (this.#closed || this.#localEnded || this.#isEnding) return;
    this.#isEnding = true;
    this.#trailers = trailers;
    this.pump();
  }

  /** Aborts the stream with RST_STREAM. */
  reset(code: ErrorCode): void {
    if (this.#closed) return;
    this.#connection.sendReset(this.id, code);
    this.close();
  }

  /** Marks received bytes as processed, which reopens the receive window by that amount. */
  consumed(bytes: number): void {
    if (this.#closed) return;
    this.#unconsumed -= bytes;
    this.#connection.consumed(bytes);
    if (this.#remoteEnded) return;
    this.#uncredited += bytes;
    if (this.#uncredited < this.#receiveWindowBytes / 4) return;
    this.#connection.sendWindowUpdate(this.id, this.#uncredited);
    this.#uncredited = 0;
  }

  /** Sends as much queued data as flow control allows. The connection calls it when a blocked stream may resume. */
  pump(): void {
    const hadQueue = this.#queuedBytes > 0;
    while (this.#queuedBytes > 0) {
      const length = Math.min(this.#queuedBytes, this.#sendWindow, this.#connection.sendable, FRAME_BYTES_MAX);
      if (length <= 0) {
        this.#connection.blocked(this);
        return;
      }
      this.#sendWindow -= length;
      this.#connection.sendData(this.id, this.#take(length), length);
    }
    if (this.#isEnding) {
      if (this.#trailers === undefined) this.#connection.sendEnd(this.id);
      else this.#connection.sendHeaders(this.id, this.#trailers, true);
      this.#endLocal();
    } else if (hadQueue) this.#listener?.sent();
  }

  #take(bytes: number): readonly Uint8Array[] {
    const taken: Uint8Array[] = [];
    let rest = bytes;
    let whole = 0;
    for (const part of this.#queue) {
      if (rest === 0) break;
      if (part.length > rest) {
        taken.push(part.subarray(0, rest));
        this.#queue[whole] = part.subarray(rest);
        rest = 0;
        break;
      }
      taken.push(part);
      rest -= part.length;
      whole++;
    }
    this.#queue.splice(0, whole);
    this.#queuedBytes -= bytes;
    return taken;
  }

  /** Adjusts the send window after WINDOW_UPDATE or SETTINGS. @returns false if the window overflows */
  addWindow(bytes: number): boolean {
    this.#sendWindow += bytes;
    if (this.#sendWindow > 0x7fff_ffff) return false;
    if (bytes > 0) this.pump();
    return true;
  }

  /** Delivers request data to the listener. @returns false if the client exceeded the receive window */
  receive(chunk: Buffer): boolean {
    this.#receivedBytes += chunk.length;
    this.#unconsumed += chunk.length;
    if (this.#unconsumed + this.#uncredited > this.#receiveWindowBytes) return false;
    this.#listener?.data(chunk);
    return true;
  }

  /** Accounts for padding, which counts toward flow control but is not delivered. */
  receivePadding(bytes: number): void {
    this.#unconsumed += bytes;
    this.consumed(bytes);
  }

  receiveEnd(): void {
    if (this.#remoteEnded || this.#closed) return;
    this.#remoteEnded = true;
    this.#listener?.ended();
  }

  #endLocal(): void {
    this.#localEnded = true;
    // The response is complete, so tell the client to stop sending its request (RFC 9113, 8.1).
    if (this.hasBody && !this.#remoteEnded) this.#connection.sendReset(this.id, 'NO_ERROR');
    this.close();
  }

  /** Closes the stream, discarding queued data and releasing its share of the connection's receive window. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#queue.length = 0;
    this.#queuedBytes = 0;
    if (this.#unconsumed > 0) this.#connection.consumed(this.#unconsumed);
    this.#connection.closed(this);
    this.#listener?.closed();
  }
}
