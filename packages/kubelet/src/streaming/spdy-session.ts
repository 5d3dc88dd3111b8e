import { PassThrough, type Readable, type Writable } from 'node:stream';
import { drained } from '@naru/component';
import { SpdyHeaders } from './spdy-headers.ts';

const frameTypes = { synStream: 1, synReply: 2, rstStream: 3, ping: 6, goAway: 7 } as const;
const statuses = { protocolError: 1, refusedStream: 3 } as const;
const FLAG_FIN = 1;
const VERSION = 3;
const HEADER_BYTES = 8;
/** A larger frame ends the session. kubectl's frames are at most 32 KiB. */
const FRAME_BYTES_MAX = 1024 * 1024;
/** The limit on a stream's compressed headers. kubectl's are about 100 bytes. */
const HEADERS_BYTES_MAX = 16 * 1024;
/** A stream whose decompressed headers are longer is refused, since it would retain them. */
const HEADERS_LENGTH_MAX = 2048;
/** The maximum number of concurrent streams; more are refused. A forwarded connection takes two. */
export const STREAMS_MAX = 2 * 8192;
/** The replies that may wait for a peer that does not read, before the session stops reading too. */
const UNSENT_REPLIES_MAX = STREAMS_MAX;

interface SpdySessionOptions {
  /** Sends bytes to the peer. Returns a promise if the caller should wait for the buffer to drain. */
  readonly send: (bytes: Buffer) => Promise<void> | undefined;
  /** Called when the peer opens a stream. */
  readonly onStream: (stream: SpdyStream) => void;
  /** Default: STREAMS_MAX. */
  readonly streamsMax?: number | undefined;
}

/** One bidirectional stream of a SPDY session. */
export class SpdyStream {
  readonly id: number;
  readonly headers: ReadonlyMap<string, string>;
  /** In object mode, a read does not copy the waiting chunks into one. The writable side still limits their bytes. */
  readonly #incoming = new PassThrough({ readableObjectMode: true, readableHighWaterMark: 1 });
  readonly #reset = new AbortController();
  readonly #send: SpdySessionOptions['send'];
  readonly #onClosed: () => void;
  #ended = false;
  #isHalfClosed = false;

  constructor(
    id: number,
    headers: ReadonlyMap<string, string>,
    session: { readonly send: SpdySessionOptions['send']; readonly onClosed: () => void },
  ) {
    this.id = id;
    this.headers = headers;
    this.#send = session.send;
    this.#onClosed = session.onClosed;
  }

  /**
   * The peer's data, which is buffered until it is read. It ends when the peer half-closes or resets the stream. A full buffer
   * pauses the whole session, so every stream must be read or resumed.
   */
  get incoming(): Readable {
    return this.#incoming;
  }

  /** Aborts when the peer resets the stream, or the session ends while the stream is open. */
  get resetSignal(): AbortSignal {
    return this.#reset.signal;
  }

  /** Whether the peer has ended its data in order, rather than by a reset or a lost connection. */
  get isHalfClosed(): boolean {
    return this.#isHalfClosed;
  }

  /** Writes the peer's data to `destination` and ends it. Data is discarded once `destination` has closed. */
  async copyTo(destination: Writable): Promise<void> {
    for await (const chunk of this.#incoming as AsyncIterable<Buffer>)
      if (destination.writable && !destination.write(chunk)) await drained(destination, this.resetSignal);
    destination.end();
  }

  write(chunk: Buffer): Promise<void> | undefined {
    if (this.#ended) return undefined;
    void this.#send(dataHead(this.id, chunk.length, 0));
    return this.#send(chunk);
  }

  end(): void {
    if (this.#ended) return;
    this.#ended = true;
    void this.#send(dataHead(this.id, 0, FLAG_FIN));
    if (this.#isHalfClosed) this.#onClosed();
  }

  /** Called by the session for each incoming data frame. Waits while the buffer is full, unless `disconnected` has aborted. */
  async receive(chunk: Buffer, isLast: boolean, disconnected: AbortSignal): Promise<void> {
    if (this.#incoming.writableEnded) return;
    const isFull = chunk.length > 0 && !this.#incoming.write(chunk);
    if (!isLast) {
      if (isFull && !this.#incoming.destroyed) await drained(this.#incoming, disconnected);
      return;
    }
    this.#isHalfClosed = true;
    this.#incoming.end();
    if (this.#ended) this.#onClosed();
  }

  /** Called by the session on RST_STREAM and at disposal. */
  reset(): void {
    this.#ended = true;
    this.#incoming.end();
    this.#reset.abort();
    this.#onClosed();
  }
}

/**
 * The subset of SPDY/3.1 that client-go and container runtimes use: no flow control and no priorities. Frames are processed in
 * order, so a slow reader of one stream blocks the session.
 */
export class SpdySession implements Disposable {
  readonly #options: SpdySessionOptions;
  readonly #headers = new SpdyHeaders();
  readonly #streams = new Map<number, SpdyStream>();
  readonly #disconnected = new AbortController();
  /** Resolves when all bytes received so far have been processed. */
  #processed: Promise<unknown> = Promise.resolve();
  #rest: Buffer = Buffer.alloc(0);
  /** The id of the next stream that this side opens. Client-initiated streams have odd ids. */
  #nextId = 1;
  #unsentReplies = 0;

  constructor(options: SpdySessionOptions) {
    this.#options = options;
  }

  /** Opens a stream as a client. Header names must be lowercase. Calls must not overlap. Rejects if the session has ended. */
  async open(headers: ReadonlyMap<string, string>): Promise<SpdyStream> {
    if (this.#disconnected.signal.aborted) throw new Error('SPDY: the connection has closed');
    const id = this.#nextId;
    this.#nextId += 2;
    const { send } = this.#options;
    const stream = new SpdyStream(id, headers, { send, onClosed: () => this.#streams.delete(id) });
    this.#streams.set(id, stream);
    const block = await this.#headers.encode(headers);
    // SYN_STREAM: stream id, associated stream id (none), priority and slot, headers.
    void send(controlFrame(frameTypes.synStream, Buffer.concat([integers(id, 0), Buffer.alloc(2), block])));
    return stream;
  }

  /** Processes bytes from the peer. Rejects on a protocol error, as do all later calls. */
  async receive(bytes: Buffer): Promise<void> {
    this.#processed = this.#processed.then(async () => await this.#process(bytes));
    await this.#processed;
  }

  /** Ends the session after its connection has closed. Frames that were already received still reach their streams. */
  disconnect(): void {
    this.#disconnected.abort();
    const dispose = (): void => this[Symbol.dispose]();
    this.#processed.then(dispose, dispose);
  }

  [Symbol.dispose](): void {
    this.#disconnected.abort();
    for (const stream of this.#streams.values()) stream.reset();
    this.#headers[Symbol.dispose]();
  }

  async #process(bytes: Buffer): Promise<void> {
    // Only the frame that spans two reads is copied.
    const missing =
      this.#rest.length < HEADER_BYTES ? 0 : HEADER_BYTES + this.#rest.readUIntBE(5, 3) - this.#rest.length;
    if (missing > 0) await this.#processFrames(bytes.subarray(0, missing));
    await this.#processFrames(bytes.subarray(missing));
  }

  async #processFrames(bytes: Buffer): Promise<void> {
    if (bytes.length === 0) return;
    let rest = this.#rest.length === 0 ? bytes : Buffer.concat([this.#rest, bytes]);
    while (rest.length >= HEADER_BYTES) {
      const length = rest.readUIntBE(5, 3);
      if (length > FRAME_BYTES_MAX) throw new Error(`SPDY: frame too large (${length} bytes)`);
      if (rest.length < HEADER_BYTES + length) break;
      const frame = rest.subarray(0, HEADER_BYTES + length);
      rest = rest.subarray(HEADER_BYTES + length);
      await this.#onFrame(frame, frame.subarray(HEADER_BYTES), ((frame[4] ?? 0) & FLAG_FIN) !== 0);
    }
    this.#rest = rest;
  }

  async #onFrame(frame: Buffer, payload: Buffer, isLast: boolean): Promise<void> {
    if (((frame[0] ?? 0) & 0x80) === 0) {
      await this.#streams.get(frame.readUInt32BE(0))?.receive(payload, isLast, this.#disconnected.signal);
      return;
    }
    if ((frame.readUInt16BE(0) & 0x7fff) !== VERSION) throw new Error('SPDY: unsupported version, must be 3');
    switch (frame.readUInt16BE(2)) {
      case frameTypes.synStream:
        await this.#onSynStream(payload, isLast);
        return;
      case frameTypes.rstStream:
        this.#streams.get(payload.readUInt32BE(0))?.reset();
        return;
      case frameTypes.ping:
        await this.#reply(controlFrame(frameTypes.ping, payload.subarray(0, 4)));
        return;
      default:
      // SETTINGS, WINDOW_UPDATE, GOAWAY and SYN_REPLY frames are ignored.
    }
  }

  async #onSynStream(payload: Buffer, isLast: boolean): Promise<void> {
    const id = payload.readUInt32BE(0);
    const block = payload.subarray(10);
    if (block.length > HEADERS_BYTES_MAX) throw new Error(`SPDY: header block too large (${block.length} bytes)`);
    // Decode even if the stream is refused, since header blocks share one zlib stream.
    const headers = await this.#headers.decode(block);
    const { send, onStream, streamsMax = STREAMS_MAX } = this.#options;
    const isTooLong = [...headers].join().length > HEADERS_LENGTH_MAX;
    if (this.#streams.has(id) || this.#streams.size >= streamsMax || isTooLong) {
      const status = this.#streams.has(id) ? statuses.protocolError : statuses.refusedStream;
      await this.#reply(controlFrame(frameTypes.rstStream, integers(id, status)));
      return;
    }
    const stream = new SpdyStream(id, headers, { send, onClosed: () => this.#streams.delete(id) });
    this.#streams.set(id, stream);
    const reply = await this.#headers.encode(new Map());
    await this.#reply(controlFrame(frameTypes.synReply, Buffer.concat([integers(id), reply])));
    onStream(stream);
    if (isLast) await stream.receive(Buffer.alloc(0), true, this.#disconnected.signal);
  }

  async #reply(frame: Buffer): Promise<void> {
    const sent = this.#options.send(frame)?.finally(() => this.#unsentReplies--);
    if (sent !== undefined && ++this.#unsentReplies > UNSENT_REPLIES_MAX) await sent;
  }
}

function integers(...values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [i, value] of values.entries()) bytes.writeUInt32BE(value, 4 * i);
  return bytes;
}

function controlFrame(type: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(HEADER_BYTES);
  head.writeUInt16BE(0x8000 | VERSION, 0);
  head.writeUInt16BE(type, 2);
  head.writeUIntBE(payload.length, 5, 3);
  return Buffer.concat([head, payload]);
}

function dataHead(id: number, length: number, flags: number): Buffer {
  const head = Buffer.allocUnsafe(HEADER_BYTES);
  head.writeUInt32BE(id, 0);
  head[4] = flags;
  head.writeUIntBE(length, 5, 3);
  return head;
}
